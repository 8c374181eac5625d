package device

import (
	"errors"
	"fmt"

	"github.com/sluice-iot/sluice/api/v1/apitype"
	"github.com/sluice-iot/sluice/internal/lib/wire"
	"github.com/sluice-iot/sluice/internal/protocol/fence"
)

var (
	// ErrNotFound answers a question about something that the shard does not know.
	ErrNotFound = apitype.ErrNotFound
	// ErrInvalid answers a request that is the caller's mistake.
	ErrInvalid = apitype.ErrInvalid
	// ErrForgotten answers a request that may have been applied once, too long ago to tell.
	ErrForgotten = errors.New("cannot determine whether the request was already applied")
)

// Kind is the number of a component, in requests, in the log and in snapshots. A number never gets
// another meaning: shard/machine lists them.
type Kind byte

// Namespace is the tenant of everything until tenants exist.
const Namespace = 0

// requestBits are set in the first byte of a request. Other entries of the log have one of them,
// blocks of telemetry none.
const requestBits = 0xC0

// ID tells a request from every other one: the same ID has one effect and one response, however
// often it reaches the log.
type ID [16]byte

// Request begins a request to a component, which the log will bring to it; the body follows. level is
// the feature level at which every node understands it: it is not proposed before.
func Request(kind Kind, level byte) []byte { return []byte{requestBits | byte(kind), level, 0} }

// Once gives a request an ID. base is an index of the log that was applied before it is first proposed:
// how far back the shard has to remember IDs. An error is not remembered: nothing has changed, and the next
// request with the ID is tried anew.
func Once(request []byte, id ID, base uint64) []byte {
	b := make([]byte, 0, len(request)+len(id)+10)
	b = wire.AppendUint(wire.AppendString(append(b, request[:2]...), id[:]), base)
	return append(b, request[3:]...)
}

// fencedMark takes the place of a request's ID, and announces a stamp before that ID.
const fencedMark = "\x01"

// Fenced adds the stamp of a connection's node to a request. It follows Once.
func Fenced(request []byte, stamp fence.Stamp) []byte {
	b := make([]byte, 0, len(request)+64)
	b = wire.AppendString(append(b, request[:2]...), fencedMark)
	return append(stamp.Append(b), request[2:]...)
}

// IsRequest reports whether an entry, or what is to become one, is a request.
func IsRequest(data []byte) bool { return len(data) > 2 && data[0]&requestBits == requestBits }

// RequestLevel is the feature level that a request needs.
func RequestLevel(request []byte) uint32 { return uint32(request[1]) }

// Stamp makes an entry of the log of a request, with the clock of the leader in microseconds.
func Stamp(request []byte, now int64) []byte {
	b := make([]byte, 0, len(request)+11)
	b = wire.AppendUint(append(b, request[:2]...), Namespace)
	return append(wire.AppendInt(b, now), request[2:]...)
}

// Entry is a request as the log has it.
type Entry struct {
	Kind  Kind
	Level uint32
	Now   int64 // clock of the leader, microseconds
	ID    ID    // zero: it is harmless to apply it twice
	Base  uint64
	Body  []byte
	Fence *fence.Stamp // nil unless a connection has caused the request
}

// ReadEntry takes an entry apart that Stamp has made.
func ReadEntry(data []byte) (e Entry, err error) {
	e.Kind, e.Level = Kind(data[0]&^requestBits), uint32(data[1])
	r := wire.NewReader(data[2:])
	ns := r.Uint()
	e.Now = r.Int()
	id := r.Blob()
	if string(id) == fencedMark {
		e.Fence = new(fence.DecodeStamp(r))
		id = r.Blob()
	}
	if len(id) == len(e.ID) {
		copy(e.ID[:], id)
		e.Base = r.Uint()
	} else if len(id) > 0 {
		return e, fmt.Errorf("request id has %d bytes, want %d", len(id), len(e.ID))
	}
	switch {
	case r.Err() != nil:
		return e, fmt.Errorf("decode request header: %w", r.Err())
	case ns != Namespace:
		return e, fmt.Errorf("request is for namespace %d, which this node does not serve", ns)
	}
	e.Body = r.Rest()
	return e, nil
}

// At is where a request stands in the log of its shard. It is the same on every replica, unlike
// anything else that a component could ask for the time.
type At struct {
	Index uint64
	Now   int64  // clock of the shard, microseconds
	Level uint32 // feature level that every replica has reached
	Ahead uint64 // of Index, see Serial
}

// Serial numbers the entry among all that have concerned the devices of the shard, also in shards that they were in before.
// It is the index, unless the number of shards has changed.
func (a At) Serial() uint64 { return a.Index + a.Ahead }
