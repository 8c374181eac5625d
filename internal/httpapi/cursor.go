package httpapi

import (
	"encoding/base64"
	"encoding/binary"
	"fmt"

	"github.com/cespare/xxhash/v2"
)

// The layout is described in FORMAT.md.
const (
	cursorVersion = 1

	CursorReading  = 1
	CursorDevice   = 2
	cursorPosition = 3
	CursorBucket   = 4
	CursorDevices  = 5
	CursorCalendar = 6
	CursorClient   = 7
	CursorRetained = 8
	CursorStates   = 16
	CursorDerived  = 24

	cursorSumBytes = 4
)

// EncodeCursor frames a payload; scope is what the list is about (the device of
// readings), so that a cursor does not wander to another list.
func EncodeCursor(kind byte, scope string, payload []byte) string {
	b := append([]byte{cursorVersion, kind}, payload...)
	b = binary.LittleEndian.AppendUint32(b, cursorSum(b, scope))
	return base64.RawURLEncoding.EncodeToString(b)
}

// DecodeCursor reverses EncodeCursor for the same kind and scope.
func DecodeCursor(kind byte, scope, s string) ([]byte, error) {
	b, err := base64.RawURLEncoding.Strict().DecodeString(s)
	if err != nil || len(b) < 2+cursorSumBytes || b[0] < cursorVersion || b[1] != kind {
		return nil, InvalidCursor(s)
	}
	body, sum := b[:len(b)-cursorSumBytes], b[len(b)-cursorSumBytes:]
	if binary.LittleEndian.Uint32(sum) != cursorSum(body, scope) {
		return nil, InvalidCursor(s)
	}
	if b[0] > cursorVersion {
		return nil, fmt.Errorf("cursor %q was issued by a newer release: use a node running that release, or omit the cursor to start over", s)
	}
	return body[2:], nil
}

func cursorSum(b []byte, scope string) uint32 {
	d := xxhash.New()
	_, _ = d.Write(b)
	_, _ = d.WriteString(scope)
	return uint32(d.Sum64())
}

// InvalidCursor returns the error for a cursor that cannot be used.
func InvalidCursor(s string) error {
	return fmt.Errorf("invalid cursor %q for this list: pass the value of next unchanged, or omit it to start over", s)
}

// EncodeDeviceCursor returns the cursor that follows a device.
func EncodeDeviceCursor(id string) string { return EncodeCursor(CursorDevice, "", []byte(id)) }

// DecodeDeviceCursor reverses EncodeDeviceCursor.
func DecodeDeviceCursor(s string) (string, error) {
	b, err := DecodeCursor(CursorDevice, "", s)
	return string(b), err
}

// EncodePosition returns the cursor of a position.
func EncodePosition(p Position) string {
	return EncodeCursor(cursorPosition, "", append(binary.AppendVarint(nil, p.Time), p.ID...))
}

// DecodePosition reverses EncodePosition.
func DecodePosition(s string) (Position, error) {
	b, err := DecodeCursor(cursorPosition, "", s)
	if err != nil {
		return Position{}, err
	}
	t, n := binary.Varint(b)
	if n <= 0 {
		return Position{}, InvalidCursor(s)
	}
	return Position{Time: t, ID: string(b[n:])}, nil
}

// Position is a place in a list ordered newest first: by time, then by id, both
// descending. Anomalies are ordered by Opened, quarantine by Received.
type Position struct {
	Time int64 // microseconds
	ID   string
}

// Before reports whether p comes earlier than q in a list, newest first.
func (p Position) Before(q Position) bool {
	return p.Time > q.Time || p.Time == q.Time && p.ID > q.ID
}
