package feed

import (
	"encoding/base64"
	"encoding/binary"
	"fmt"
	"hash/crc32"
	"maps"
	"slices"

	"github.com/sluice-iot/sluice/internal/lib/wire"
	"github.com/sluice-iot/sluice/shard/device"
	"github.com/sluice-iot/sluice/shard/device/feed"
	"github.com/sluice-iot/sluice/telemetry"
)

const cursorVersion = 1

// Cursor is a position in the feed of one consumer. For shards that it does not list, and so as the zero value, it stands for
// the committed position. It is immutable.
type Cursor struct {
	positions map[telemetry.ShardID]feed.Position
	first     telemetry.ShardID // that the next read begins with
}

// String encodes the cursor for URLs.
func (c Cursor) String() string {
	b := wire.AppendUint(wire.AppendUint([]byte{cursorVersion}, uint64(c.first)), uint64(len(c.positions)))
	for _, id := range slices.Sorted(maps.Keys(c.positions)) {
		b = c.positions[id].Append(wire.AppendUint(b, uint64(id)))
	}
	return base64.RawURLEncoding.EncodeToString(binary.LittleEndian.AppendUint32(b, crc32.ChecksumIEEE(b)))
}

// ParseCursor reverses Cursor.String. The empty string is the zero cursor. The error is a device.ErrInvalid.
func ParseCursor(s string) (Cursor, error) {
	if s == "" {
		return Cursor{}, nil
	}
	invalid := fmt.Errorf("invalid cursor %.40q: use the cursor of a previous read unchanged: %w", s, device.ErrInvalid)
	b, err := base64.RawURLEncoding.DecodeString(s)
	n := len(b) - crc32.Size
	if err != nil || n < 1 || b[0] != cursorVersion || crc32.ChecksumIEEE(b[:n]) != binary.LittleEndian.Uint32(b[n:]) {
		return Cursor{}, invalid
	}
	r := wire.NewReader(b[1:n])
	c := Cursor{first: telemetry.ShardID(r.Uint()), positions: map[telemetry.ShardID]feed.Position{}}
	for range r.Count(5) {
		id := telemetry.ShardID(r.Uint())
		c.positions[id] = feed.ReadPosition(r)
	}
	if r.Err() != nil || r.Len() > 0 {
		return Cursor{}, invalid
	}
	return c, nil
}

// Index returns the log index up to which a shard is read, or 0 if the cursor does not list it.
func (c Cursor) Index(id telemetry.ShardID) uint64 { return c.positions[id].Index }
