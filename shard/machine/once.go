package machine

import (
	"github.com/sluice-iot/sluice/internal/lib/wire"
	"github.com/sluice-iot/sluice/shard/device"
)

const (
	// onceMax is how many responses a shard remembers. A request is proposed again
	// for at most the few seconds that its client waits, so that this forgets one
	// too early above several hundred of them per second and shard; such a request is
	// answered with device.ErrForgotten.
	onceMax = 4096
	// onceBytesMax bounds their bytes.
	onceBytesMax = 1 << 20
)

// once remembers the responses to the latest requests with an ID, so that one that is proposed
// again (its leader died before it could answer) gets its first response.
//
// A request that is forgotten must not be applied a second time either. It has a base below
// the index at which it is applied. So a request that is not remembered may have been applied
// only if base < forgotten.
type once struct {
	responses []response // oldest first
	bytes     int
	forgotten uint64 // index of the newest one that is gone
}

type response struct {
	id    device.ID
	index uint64 // of the entry that was answered
	body  []byte
}

// find returns the response to a request that was applied before.
func (o *once) find(id device.ID) ([]byte, bool) {
	for i := range o.responses { // cheaper than an index for all shards
		if o.responses[i].id == id {
			return o.responses[i].body, true
		}
	}
	return nil, false
}

func (o *once) add(r response) {
	o.responses = append(o.responses, r)
	o.bytes += len(r.body)
	for len(o.responses) > onceMax || o.bytes > onceBytesMax {
		old := &o.responses[0]
		o.forgotten = old.index
		o.bytes -= len(old.body)
		*old = response{}
		o.responses = o.responses[1:]
	}
}

func (o *once) append(b []byte) []byte {
	b = wire.AppendUint(wire.AppendUint(b, o.forgotten), uint64(len(o.responses)))
	for i := range o.responses {
		r := &o.responses[i]
		b = wire.AppendString(wire.AppendUint(append(b, r.id[:]...), r.index), r.body)
	}
	return b
}

// decode reads what append wrote, with body reading a response.
func (o *once) decode(r *wire.Reader, body func() []byte) {
	forgotten := r.Uint()
	for range r.Count(18) {
		var x response
		copy(x.id[:], r.Bytes(len(x.id)))
		x.index = r.Uint()
		x.body = append([]byte(nil), body()...)
		o.add(x)
	}
	o.forgotten = max(o.forgotten, forgotten)
}
