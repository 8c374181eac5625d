package state

import (
	"fmt"
	"net/http"
	"strings"
	"sync"

	"github.com/sluice-iot/sluice/internal/lib/wire"
	"github.com/sluice-iot/sluice/shard/device"
)

// Kind is the number of the component.
const Kind device.Kind = 13

// Bounds that decide what is applied, and so are no configuration.
const (
	// NamedMax is how many named shadows a thing may have. Deleted ones make room.
	NamedMax = 1000
	// shadowsMax of a shard, deleted ones included, take 250 MB of memory.
	shadowsMax = 1 << 21
	// indexBytes is the memory of one shadow. Its document is on disk.
	indexBytes = 128
	// One reminder reads and sends no more than this, or one shadow: it holds the lock of the shard, and a replica keeps 8 MiB of notices.
	remindReadMax, remindSendMax = 4 << 20, 2 << 20
)

// State is the shadows of one shard.
type State struct {
	Budget *device.Budget // may be nil
	// Changed is called after a shadow of a thing was updated or deleted. It may be nil.
	Changed func(thing string)
	// WithheldBefore returns a time, or 0. Desired values that were written before it are not published. It may be nil.
	WithheldBefore func() int64

	records *records
	notify  device.Notify
}

// New returns a state without shadows. dir is for files without a name; with "" everything stays in memory.
func New(dir string, notify device.Notify) *State {
	return &State{records: newRecords(dir), notify: notify}
}

// Apply implements device.Component. A request that is rejected has a response like any other.
func (s *State) Apply(at device.At, body []byte) ([]byte, error) {
	r, err := decodeRequest(body)
	if err != nil {
		return nil, fmt.Errorf("decode shadow request: %w: %w", err, device.ErrInvalid)
	}
	o := outcome{rejected: r.rejected, at: at.Now}
	switch {
	case o.rejected != nil:
	case r.op == remind:
		o.rejected = s.remind(at, r)
	default:
		d, err := s.load(r.id.key())
		if err != nil {
			return nil, err
		}
		o = s.apply(at, r, d)
	}
	if o.rejected != nil && r.published {
		s.publish(at, r, "/rejected", o.rejected.message(at.Now, r.token))
	}
	return o.encode(), nil
}

// load reads a shadow for an entry of the log. A replica that cannot read its own file must not go on, since the others can;
// its next start makes the file anew.
func (s *State) load(key string) (*document, error) {
	record, err := s.records.get(key)
	if err != nil {
		panic(err)
	} else if record == nil {
		return nothing(), nil
	}
	return decodeDocument(record)
}

func (s *State) publish(at device.At, r *request, end string, payload []byte) {
	s.notify(at, device.Notice{Topic: r.id.Topic() + "/" + r.op.String() + end, Payload: payload})
}

func (s *State) apply(at device.At, r *request, d *document) outcome {
	if first, ok := d.repeated(r, at.Now); ok {
		o := outcome{version: first.version, at: first.at, repeat: true}
		s.publish(at, r, "/accepted", r.accepted(o))
		return o
	}
	o := outcome{version: d.version, at: at.Now}
	switch {
	case d.deleted && r.op != Update:
		o.rejected = r.id.notFound()
	case r.conditional && r.version != d.version && !(d.deleted && r.version == 0):
		o.rejected = &Error{http.StatusConflict, "Version conflict"}
	case r.op == Get:
		s.publish(at, r, "/accepted", d.told(s.withheldBefore()).whole(at.Now, r.token, asMetadata))
	case r.op == Delete:
		s.store(at, r, &document{deleted: true, version: d.version, state: sections(), applied: d.applied})
		s.publish(at, r, "/accepted", r.accepted(o))
	default:
		return s.update(at, r, d)
	}
	return o
}

func (s *State) update(at device.At, r *request, old *document) outcome {
	written := &stamp{s.writeSecond(at.Now), r.writer}
	d := &document{version: old.version + 1, state: old.patched(r.patch, written), applied: old.applied}
	if size := d.state.size(); size > r.bytesMax && size > old.state.size() { // one from before the limit was lowered may shrink
		return outcome{rejected: tooLarge(size, r.bytesMax), version: old.version, at: at.Now}
	}
	if old.version == 0 {
		if full := s.makeRoom(r.id); full != nil {
			return outcome{rejected: full, at: at.Now}
		}
	}
	s.store(at, r, d)
	o := outcome{version: d.version, at: at.Now}
	told := d.told(s.withheldBefore())
	if delta := told.delta(); delta != nil { // first: older SDKs drop a delta whose version they have seen
		s.publish(at, r, "/delta", deltaMessage(delta, d.version, at.Now, r.token))
	}
	s.publish(at, r, "/accepted", r.accepted(o))
	s.publish(at, r, "/documents", documentsMessage(old.told(s.withheldBefore()), told, at.Now, r.token))
	return o
}

func tooLarge(size, most int) *Error {
	return &Error{http.StatusRequestEntityTooLarge, fmt.Sprintf("The payload exceeds the maximum size allowed. Size is %d, max allowed: %d", size, most)}
}

func (s *State) store(at device.At, r *request, d *document) {
	d.remember(r.identity, at.Now)
	s.records.put(r.id.key(), d.encode())
	if s.Changed != nil {
		s.Changed(r.id.Thing)
	}
}

// makeRoom says why there can be no further shadow, if letting go of a deleted one of its thing does not help.
func (s *State) makeRoom(id ID) *Error {
	named, spare := 0, ""
	if id.Name != "" {
		s.named(id.Thing, "", func(_ string, e entry) bool {
			if named++; e.flags&flagDeleted != 0 {
				spare = e.key
			}
			return true
		})
	}
	switch {
	case named >= NamedMax && spare == "":
		return badRequest(fmt.Sprintf("Too many named shadows: a thing may have %d", NamedMax))
	case named >= NamedMax:
		s.records.remove(spare)
	case s.records.index.Len() >= shadowsMax:
		return &Error{http.StatusTooManyRequests, fmt.Sprintf("Too many shadows: the shard of this thing has %d, delete devices that are gone", shadowsMax)}
	case !s.Budget.AllowsFor(id.Thing):
		return &Error{http.StatusTooManyRequests, "No new shadows: " + device.ErrNoMemory.Error()}
	}
	s.Budget.Charge(indexBytes)
	return nil
}

// Bytes estimates the memory of all shadows.
func (s *State) Bytes() int { return s.records.index.Len() * indexBytes }

// named calls visit for the named shadows of a thing behind a name, deleted ones included, until it returns false.
func (s *State) named(thing, after string, visit func(name string, e entry) bool) {
	prefix := thing + "/"
	s.records.index.AscendGreaterOrEqual(entry{key: prefix + after + "\x00"}, func(e entry) bool {
		name, ok := strings.CutPrefix(e.key, prefix)
		return ok && visit(name, e)
	})
}

// differing lists those that have a delta: of one shadow, or of all named ones of its thing.
func (s *State) differing(id ID, all bool) (out []ID) {
	if all {
		s.named(id.Thing, "", func(name string, e entry) bool {
			if e.flags&flagDiffers != 0 {
				out = append(out, ID{id.Thing, name})
			}
			return true
		})
	} else if e, _ := s.records.index.Get(entry{key: id.key()}); e.flags&flagDiffers != 0 {
		out = append(out, id)
	}
	return out
}

// remind sends deltas in the order of the names. Where it has to stop, it says so to the client and to its caller.
func (s *State) remind(at device.At, r *request) *Error {
	ids, read, sent := s.differing(r.id, r.all), 0, 0
	for i, id := range ids {
		d, err := s.load(id.key())
		if err != nil {
			continue
		}
		delta := d.told(s.withheldBefore()).delta()
		if delta == nil {
			continue
		}
		payload := deltaMessage(delta, d.version, at.Now, "")
		if read, sent = read+d.state.size(), sent+len(payload); i > 0 && (read > remindReadMax || sent > remindSendMax) {
			cut := &Error{http.StatusRequestEntityTooLarge,
				fmt.Sprintf("Too many deltas for one subscription: get the %d shadows from '%s' on, or subscribe to them by name", len(ids)-i, id.Name)}
			s.notify(at, device.Notice{Topic: id.Topic() + "/update/rejected", Payload: cut.message(at.Now, ""), To: r.writer})
			return cut
		}
		s.notify(at, device.Notice{Topic: id.Topic() + "/update/delta", Payload: payload, To: r.writer})
	}
	return nil
}

// The questions; the numbers are part of the format between nodes.
const (
	askRecord  = 1
	askNames   = 2
	askDiffers = 3
)

func question(what byte, id ID, n uint64) []byte {
	return wire.AppendUint(wire.AppendString(wire.AppendString([]byte{what}, id.Thing), id.Name), n)
}

// Query implements device.Component.
func (s *State) Query(lock sync.Locker, body []byte) ([]byte, error) {
	in := wire.NewReader(body)
	what, id, n := in.Byte(), ID{in.String(), in.String()}, in.Uint()
	if in.Err() != nil || what < askRecord || what > askDiffers {
		return nil, fmt.Errorf("shadow query %d: %w", what, device.ErrInvalid)
	}
	lock.Lock()
	defer lock.Unlock()
	switch what {
	case askRecord:
		return s.records.get(id.key())
	case askDiffers:
		return wire.AppendBool(nil, len(s.differing(id, n > 0)) > 0), nil
	}
	var out []byte
	s.named(id.Thing, id.Name, func(name string, e entry) bool {
		if n > 0 && e.flags&flagDeleted == 0 {
			out, n = wire.AppendString(out, name), n-1
		}
		return n > 0
	})
	return out, nil
}

// Has reports whether anything is kept of a thing.
func (s *State) Has(thing string) (has bool) {
	s.named(thing, "", func(string, entry) bool {
		has = true
		return false
	})
	return has || s.records.index.Has(entry{key: ID{Thing: thing}.key()})
}

// Forget implements device.Forgetter: nothing is left of the shadows of a device, not even their versions.
func (s *State) Forget(_ device.At, id string, _ bool) {
	keys := []string{ID{Thing: id}.key()}
	s.named(id, "", func(_ string, e entry) bool {
		keys = append(keys, e.key)
		return true
	})
	for _, key := range keys {
		s.records.remove(key)
	}
}

// Due implements device.Component: nothing of a shadow happens by itself.
func (s *State) Due(_, _ int64) bool { return false }

// Tick implements device.Component.
func (s *State) Tick(device.At, int64) {}

// Empty implements device.Sparse.
func (s *State) Empty() bool { return s.records.index.Len() == 0 }

// View implements device.Component.
func (s *State) View(sync.Locker, uint32) (device.View, uint64) { return s.records.view(), 1 }

// Restore implements device.Component.
func (s *State) Restore(_ uint64, r device.Reader) error { return s.records.restore(r) }

// Take implements device.Taker. It reads as load does.
func (s *State) Take(from device.Component, m *device.Move) {
	from.(*State).records.index.Ascend(func(e entry) bool {
		if thing, _, _ := strings.Cut(e.key, "/"); m.Has(thing) {
			_, record, err := e.in.frame(e.at, e.size)
			if err != nil {
				panic(err)
			}
			s.records.append(e.key, record)
		}
		return true
	})
}
