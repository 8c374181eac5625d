package machine

import (
	"errors"
	"fmt"
	"maps"
	"slices"

	"github.com/cespare/xxhash/v2"

	"github.com/sluice-iot/sluice/internal/lib/feature"
	"github.com/sluice-iot/sluice/internal/lib/wire"
	"github.com/sluice-iot/sluice/shard/device"
	"github.com/sluice-iot/sluice/telemetry"
)

// When the number of shards changes, each is sealed, gets a parcel from each shard that has something for it, and then
// either switches to the new number or is opened as it was. All of this is in its log. internal/control/reshard/DESIGN.md has the whole.

// Handover is the kind of the component that does that.
const Handover device.Kind = 24

// ErrSealed answers an entry that comes while the shard is sealed. Nothing has changed, and it may come again.
var ErrSealed = errors.New("the number of shards is changing")

// Resize is one attempt to change the number of shards.
type Resize struct {
	Attempt  uint64 // greater than that of every earlier one
	From, To uint32
}

// The requests. The numbers are in the log.
const (
	opSeal    = 1
	opDeliver = 2
	opSwitch  = 3
	opOpen    = 4
	opErase   = 5
	opAdopt   = 6
)

func (z Resize) append(b []byte) []byte {
	return wire.AppendUint(wire.AppendUint(wire.AppendUint(b, z.Attempt), uint64(z.From)), uint64(z.To))
}

func readResize(r *wire.Reader) Resize { return Resize{r.Uint(), uint32(r.Uint()), uint32(r.Uint())} }

func (z Resize) valid() bool { return z.Attempt > 0 && z.From > 0 && z.To > 0 }

func (z Resize) request(op byte) []byte {
	return z.append(append(device.Request(Handover, feature.Operations), op))
}

// Seal is the request after which the state of the devices does not change. It is refused while rows wait for the store.
func (z Resize) Seal() []byte { return z.request(opSeal) }

// Deliver is the request that brings a piece of the parcel of another shard. The response is a uint: where the next piece begins.
func (z Resize) Deliver(source telemetry.ShardID, p Piece) []byte {
	return p.append(wire.AppendUint(z.request(opDeliver), uint64(source)))
}

// Switch is the request to let go of what has left and to take in the parcels. earlier are all numbers of shards that there have been.
func (z Resize) Switch(earlier []uint32) []byte { return appendCounts(z.request(opSwitch), earlier) }

// Open is the request to give the attempt up.
func (z Resize) Open() []byte { return z.request(opOpen) }

// Erase is the request for an earlier shard of a device that is being deleted with its data: it has rows of it.
func Erase(id string) []byte {
	return wire.AppendString(append(device.Request(Handover, feature.Operations), opErase), id)
}

// Adopt is the request that tells a shard which has been through no change, because `cluster recover` has begun it anew, how
// many shards there are and have been.
func Adopt(count uint32, earlier []uint32) []byte {
	return appendCounts(append(device.Request(Handover, feature.Operations), opAdopt), append([]uint32{count}, earlier...))
}

// EarlierShards lists the shards that a key has been in under earlier numbers of them, but for the one that it is in.
func EarlierShards(key string, count uint32, earlier []uint32) (out []telemetry.ShardID) {
	for _, n := range earlier {
		if id := telemetry.ShardOf(key, n); id != telemetry.ShardOf(key, count) && !slices.Contains(out, id) {
			out = append(out, id)
		}
	}
	return out
}

// handover is what a shard knows of changes of their number.
type handover struct {
	ended   uint64   // the latest attempt that is over here
	count   uint32   // of shards, 0 before the first change
	earlier []uint32 // counts
	ahead   uint64   // see device.At
	newest  int64    // no device that has left has a row here that was received later
	adopted int64    // likewise, for the rows from before the shard was begun anew
	eras    []era    // one for each change; only appended to

	sealed   Resize // zero while the shard is open
	sealedAt uint64 // index of that entry
	inbox    map[telemetry.ShardID]parcel

	outbox map[telemetry.ShardID]parcel // that are being read on this replica; no part of the state
}

// era is what held for the entries behind an index. A store may ask for those long after the next change.
type era struct {
	behind, ahead uint64
	count         uint32
}

// eraOf is that of an entry, zero before the first change.
func (h *handover) eraOf(index uint64) era {
	for _, e := range slices.Backward(h.eras) {
		if e.behind < index {
			return e
		}
	}
	return era{}
}

// use sets the numbers of shards for the entries behind an index.
func (h *handover) use(index uint64, count uint32, earlier []uint32) {
	h.count, h.earlier, h.eras = count, earlier, append(h.eras, era{index, h.ahead, count})
}

// parcel is a packed state with what goes from one shard to another. data is only appended to.
type parcel struct {
	size, sum uint64 // of the whole; xxhash64
	data      []byte
}

func (p parcel) whole() bool { return uint64(len(p.data)) == p.size }

func (h *handover) isSealed() bool { return h.sealed.Attempt != 0 }

// passesSeal reports whether an entry is applied in a sealed shard: those that change nothing of its devices.
func passesSeal(kind EntryKind) bool {
	return kind == EntryFlush || kind == EntryFlushed || kind == EntryFeature || kind == EntryTimeline || kind == EntryForks || kind == handoverEntry
}

// handoverEntry is what Kind makes of a request to the component.
var handoverEntry = Kind(device.Request(Handover, 0))

// applyHandover applies a request of the component, which may replace the whole state. Each is harmless to repeat, also
// after later ones.
func (m *Machine) applyHandover(at device.At, request []byte) ([]byte, error) {
	r := wire.NewReader(request)
	op := r.Byte()
	if op == opErase {
		return nil, m.erase(at, r.String())
	}
	if op == opAdopt {
		return nil, m.adopt(at, r)
	}
	z := readResize(r)
	var source telemetry.ShardID
	var piece Piece
	var earlier []uint32
	switch op {
	case opDeliver:
		source, piece = telemetry.ShardID(r.Uint()), readPiece(r)
	case opSwitch:
		earlier = readCounts(r)
	}
	h := m.handover
	switch {
	case r.Err() != nil || !z.valid() || op < opSeal || op > opOpen:
		return nil, fmt.Errorf("decode resize request %d: %w", op, device.ErrInvalid)
	case op == opDeliver:
		return h.deliver(z, source, piece)
	case z.Attempt <= h.ended || z.Attempt < h.sealed.Attempt:
		if op == opSeal {
			return nil, errNotSealed
		}
		return nil, nil
	case op == opSeal:
		return nil, m.seal(z)
	case op == opSwitch:
		return nil, m.switchOver(z, earlier)
	}
	h.end(z)
	return nil, nil
}

func (h *handover) end(z Resize) {
	h.ended, h.sealed, h.sealedAt, h.inbox, h.outbox = z.Attempt, Resize{}, 0, nil, nil
}

func (m *Machine) seal(z Resize) error {
	h, p := m.handover, &m.pending
	if h.sealed == z {
		return nil
	}
	if rows := p.rows[telemetry.LaneLive] + p.rows[telemetry.LaneLate] + p.gapRows; rows > 0 && !m.sealPending {
		return fmt.Errorf("%d rows of shard %d are not in the store: %w", rows, m.shard, device.ErrInvalid)
	}
	m.raiseForResize()
	h.sealed, h.sealedAt, h.inbox, h.outbox = z, m.index, nil, nil
	return nil
}

// deliver adds a piece to a parcel. One that is whole stays as it is; another one of the same source, which a leader with
// another compressor has made, replaces one that is not.
func (h *handover) deliver(z Resize, source telemetry.ShardID, piece Piece) ([]byte, error) {
	if h.sealed != z {
		return nil, errNotSealed
	}
	p, ok := h.inbox[source]
	if ok && p.whole() {
		return wire.AppendUint(nil, piece.Size), nil
	}
	if p.size != piece.Size || p.sum != piece.Sum {
		p = parcel{size: piece.Size, sum: piece.Sum}
	}
	if piece.Offset == uint64(len(p.data)) {
		p.data = append(p.data, piece.Data...)
	}
	if n := uint64(len(p.data)); n > p.size || p.whole() && xxhash.Sum64(p.data) != p.sum {
		return nil, fmt.Errorf("the handover data from shard %d is corrupt: %w", source, device.ErrInvalid)
	}
	if h.inbox == nil {
		h.inbox = map[telemetry.ShardID]parcel{}
	}
	h.inbox[source] = p
	return wire.AppendUint(nil, uint64(len(p.data))), nil
}

var errNotSealed = fmt.Errorf("the shard is not sealed for this resize: %w", device.ErrInvalid)

// switchOver puts a new state in the place of the present one, of what stays and what has come. A shard that is not sealed
// has been through `cluster recover` since it was, and has to go on with what it has.
func (m *Machine) switchOver(z Resize, earlier []uint32) error {
	m.raiseForResize()
	old, id := m.state, m.shard
	fresh := old.blank(m.cfg)
	home := func(key string) bool { return telemetry.ShardOf(key, z.To) == id }
	fresh.take(old, device.Move{
		Has:  func(key string) bool { return home(key) == (telemetry.ShardOf(key, z.From) == id) }, // neither leaves nor arrives
		Home: home, Own: true, Common: uint32(id) < z.To,
	})
	h := *old.handover
	h.newest = old.devices.Newest
	for _, source := range slices.Sorted(maps.Keys(h.inbox)) {
		arrived, err := m.unpack(id, h.inbox[source].data)
		if err != nil {
			return fmt.Errorf("handover data from shard %d: %w", source, err)
		}
		all := func(string) bool { return true }
		fresh.take(arrived, device.Move{Has: all, Home: all, Common: true, Index: old.index})
		if arrived.index > old.index+h.ahead {
			h.ahead = arrived.index - old.index
		}
	}
	h.use(old.index, z.To, earlier)
	h.end(z)
	*fresh.handover = h
	fresh.once.forgotten = old.index // what was routed before comes too late
	fresh.pending, fresh.parking = old.pending, old.parking
	fresh.reclaim.numberedPuts = old.reclaim.numberedPuts
	if fresh.pending.newest() < old.index { // always, except in EndResize
		fresh.pending.add(&Block{index: old.index, term: old.term}) // for the changes that have come
	}
	m.state = fresh
	return nil
}

// blank is a state without anything, at the same entry and level.
func (s *state) blank(cfg Config) *state {
	b := newState(&cfg)
	b.index, b.term = s.index, s.term
	b.raise(s.level)
	return b
}

// take has every component take its part of another state.
func (s *state) take(from *state, m device.Move) {
	s.now = max(s.now, from.now)
	responses := from.once.responses
	if !m.Own {
		responses = responses[len(responses)-m.Latest(len(responses), onceMax):]
	}
	for _, r := range responses {
		r.index = m.Changed(r.index)
		s.once.add(r)
	}
	for i := range s.components {
		s.components[i].Take(from.components[i].State, &m)
	}
}

// adopt changes nothing in a shard that knows the number, or is about to.
func (m *Machine) adopt(at device.At, r *wire.Reader) error {
	counts := readCounts(r)
	if r.Err() != nil || len(counts) < 2 {
		return fmt.Errorf("decode shard counts: %w", device.ErrInvalid)
	}
	if h := m.handover; h.count == 0 && !h.isSealed() {
		m.raiseForResize()
		h.use(at.Index, counts[0], counts[1:])
		h.adopted = at.Now
	}
	return nil
}

// KnowsLayout reports whether the shard has switched to a number of shards, or adopted one.
func (m *Machine) KnowsLayout() bool {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.handover.count > 0
}

// erase deletes what the shard still has of a device that has left it. The bound needs no clock, so it takes no row of
// a device that is registered again.
func (m *Machine) erase(at device.At, id string) error {
	h := m.handover
	switch {
	case h.isSealed(), h.count == 0: // its leader is about to propose Adopt
		return ErrSealed
	case !telemetry.ValidDeviceID(id) || telemetry.ShardOf(id, h.count) == m.shard:
		return fmt.Errorf("%q is not a device that has left shard %d: %w", id, m.shard, device.ErrInvalid)
	}
	d := telemetry.Deletion{Device: id, Index: at.Index, At: at.Now, Received: min(max(h.newest, h.adopted, m.readings.Tombstones.Uncovered(id)), at.Now+aheadMax)}
	if old := m.devices.Deleted.Of(id); old != nil {
		d.Received, d.Measured = max(d.Received, old.Received), old.Measured
	}
	m.devices.Deleted.Put(d)
	m.forget(at, id, true)
	m.pending.add(&Block{index: m.index, term: m.term}) // as for any deletion
	return nil
}

// Layout is the number of shards as this one has switched to it, and the attempt that has ended last; 0 before any.
// The lock is held, as in [Machine.Sessions].
func (m *Machine) Layout() (count uint32, attempt uint64) { return m.handover.count, m.handover.ended }

// Earlier lists the other shards that may have rows of a device of this one; none for a device of another shard.
func (m *Machine) Earlier(id string) []telemetry.ShardID {
	m.mu.Lock()
	count, earlier := m.handover.count, m.handover.earlier
	m.mu.Unlock()
	if count == 0 || telemetry.ShardOf(id, count) != m.cfg.Shard {
		return nil
	}
	return EarlierShards(id, count, earlier)
}

// Take implements device.Taker.
func (d devices) Take(from device.Component, m *device.Move) {
	d.devices.Take(from.(devices).devices, m)
}

func appendCounts(b []byte, counts []uint32) []byte {
	b = wire.AppendUint(b, uint64(len(counts)))
	for _, n := range counts {
		b = wire.AppendUint(b, uint64(n))
	}
	return b
}

func readCounts(r *wire.Reader) (counts []uint32) {
	for range r.Count(1) {
		n := uint32(r.Uint())
		if n == 0 {
			r.Fail()
		}
		counts = append(counts, n)
	}
	return counts
}
