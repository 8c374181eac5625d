package attributes

import (
	"encoding/json"
	"fmt"
	"slices"
	"strings"
	"sync"
	"unsafe"

	"github.com/sluice-iot/sluice/internal/lib/prefetch"
	"github.com/sluice-iot/sluice/internal/lib/wire"
	"github.com/sluice-iot/sluice/shard/device"
	"github.com/sluice-iot/sluice/telemetry"
)

// Kind is the number of the component.
const Kind device.Kind = 8

// most bounds what a device may have described; keys beyond it are
// ignored, as the parser's own bound per message is the same.
const most = telemetry.AttributesMax

// Attributes are a device's attributes with the index of the entry that changed
// them last; no two states of them share a revision.
type Attributes struct {
	Revision   uint64
	Attributes []telemetry.Attribute // sorted by key
}

// State has the attributes of a shard's devices.
type State struct {
	// Sample gets the first value that a device reports of an attribute in each period of its time, before that is the present one.
	Sample func(at device.At, dev, key uint32, time int64, value string)
	// OnChange is called after an attribute of a device was set, changed or removed. It may be nil.
	OnChange func(dev, key uint32)
	// OnRegroup is called after the groups of a known device have changed. It may be nil.
	OnRegroup func(at device.At, dev uint32, from, to string)
	// OnMembership is OnRegroup with the time of the request, also for a device that the put creates. It may be nil.
	OnMembership func(at device.At, id, from, to string, received int64)

	devices *device.Registry
	lists   device.Column[list] // by device
	block   dictionary
	values  interned
	changed []uint32 // by the put that was just applied, see TakePut
	stored  bool
	ignored bool // see Ignored
}

type list struct {
	of       []attribute   // sorted by key
	revision uint64        // raft index of the latest change, 0 before the first
	past     packedHistory // empty until an attribute changes
}

type attribute struct {
	key    uint32 // number of the name
	churn  churn
	origin origin
	value  string
	time   int64 // for which it is known to have the value; 0 if that is not known
	since  int64 // when it got the value
}

// New returns the component before the first attribute.
func New(devices *device.Registry) *State {
	s := &State{devices: devices, Sample: func(device.At, uint32, uint32, int64, string) {}}
	devices.PerDevice(&s.lists)
	return s
}

// Of lists the attributes of a device.
func (s *State) Of(dev uint32) []telemetry.Attribute {
	return s.Append(make([]telemetry.Attribute, 0, s.Len(dev)), dev)
}

// Revision is the serial number of the entry that last changed an attribute of a device.
func (s *State) Revision(dev uint32) uint64 { return s.lists.Peek(dev).revision }

// Len counts the attributes of a device.
func (s *State) Len(dev uint32) int { return len(s.lists.Peek(dev).of) }

// Append appends the attributes of a device to out.
func (s *State) Append(out []telemetry.Attribute, dev uint32) []telemetry.Attribute {
	for _, a := range s.lists.Peek(dev).of {
		out = append(out, telemetry.Attribute{Key: s.devices.Name(a.key), Value: a.value})
	}
	return out
}

// Value is that of one attribute of a device.
func (s *State) Value(dev uint32, key string) (string, bool) {
	of := s.lists.Peek(dev).of
	i, ok := slices.BinarySearchFunc(of, key, func(a attribute, key string) int { return strings.Compare(s.devices.Name(a.key), key) })
	if !ok {
		return "", false
	}
	return of[i].value, true
}

// Each calls visit for the attributes of a device: the number of the name, the value, and the time for which that is known.
func (s *State) Each(dev uint32, visit func(key uint32, value string, time int64)) {
	for _, a := range s.lists.Peek(dev).of {
		visit(a.key, a.value, a.time)
	}
}

// Reported says whether some attribute of a device has come with a message.
func (s *State) Reported(dev uint32) bool {
	return slices.ContainsFunc(s.lists.Peek(dev).of, func(a attribute) bool { return a.time > 0 })
}

// Prefetch asks for the memory of what is kept of a device, PrefetchList for that of its attributes.
func (s *State) Prefetch(dev uint32) { device.Prefetch(s.lists.Peek(dev)) }

// prefetchedAttributes fill five cache lines; the hardware sees the pattern of more.
const prefetchedAttributes = 8

// PrefetchList comes some time after Prefetch.
func (s *State) PrefetchList(dev uint32) { s.lists.Peek(dev).prefetch() }

func (l *list) prefetch() {
	if len(l.of) > 0 {
		prefetch.Lines(unsafe.Pointer(&l.of[0]), uintptr(min(len(l.of), prefetchedAttributes))*unsafe.Sizeof(l.of[0]))
	}
	if l.past != nil { // a change reads its header and its end
		device.Prefetch(&l.past[0])
		prefetch.Lines(unsafe.Pointer(&l.past[max(0, len(l.past)-tailBuffer/2)]), tailBuffer)
	}
}

// find finds an attribute, nil if the device has none of the key. hint is where
// to look: a device names its attributes in the same order again and again.
func (l *list) find(hint int, key uint32) *attribute {
	if hint < len(l.of) && l.of[hint].key == key {
		return &l.of[hint]
	}
	for i := range l.of {
		if l.of[i].key == key {
			return &l.of[i]
		}
	}
	return nil
}

// set changes one attribute at an index, unless the device has too many; value must
// not be reused by the caller.
func (l *list) set(index uint64, key uint32, names []string, value string, at int64, room bool) (changed bool) {
	i, ok := slices.BinarySearchFunc(l.of, key, func(a attribute, k uint32) int {
		return strings.Compare(names[a.key], names[k])
	})
	switch {
	case ok:
		l.of[i].value, l.of[i].time = value, at
	case room:
		l.of = slices.Insert(l.of, i, attribute{key: key, value: value, time: at})
	default:
		return false
	}
	l.revision = index
	return true
}

// Query returns the [Attributes] of a device as JSON; the request is its id, or a [FleetRequest].
func (s *State) Query(lock sync.Locker, id []byte) ([]byte, error) {
	if len(id) > 0 && id[0] == fleetRequest {
		return s.fleet(lock, id[1:])
	}
	lock.Lock()
	dev, ok := s.devices.Find(string(id))
	if !ok {
		lock.Unlock()
		return nil, fmt.Errorf("device %q: %w", id, device.ErrNotFound)
	}
	a := Attributes{Revision: s.lists.Peek(dev).revision, Attributes: s.Of(dev)}
	lock.Unlock()
	return json.Marshal(a)
}

// Due implements device.Component: attributes do not wait for anything.
func (s *State) Due(int64, int64) bool { return false }

// Tick implements device.Component.
func (s *State) Tick(device.At, int64) {}

// PutBack takes the times of a device back to now.
func (s *State) PutBack(dev uint32, now int64) {
	if !slices.ContainsFunc(s.lists.Peek(dev).of, func(a attribute) bool { return max(a.time, a.since) > now }) {
		return
	}
	l := s.lists.At(dev)
	if s.lists.Shared() {
		l.of = slices.Clone(l.of)
	}
	for i := range l.of {
		l.of[i].time = min(l.of[i].time, now)
		l.of[i].since = min(l.of[i].since, now)
	}
	l.past = l.past.putBack(now)
}

// View implements device.Component.
func (s *State) View(_ sync.Locker, level uint32) (device.View, uint64) {
	version := uint64(VersionHistory)
	if replaysWithoutHistory(level) {
		version = earlierVersion(level)
	}
	return &view{s, s.lists.View(), version}, version
}

type view struct {
	s       *State
	lists   device.ColumnView[list]
	version uint64
}

// Release implements device.View.
func (v *view) Release() { v.s.lists.Release() }

// listsAhead is the distance at which a view prefetches attributes.
const listsAhead = 4

// Write implements device.View.
func (v *view) Write(w device.Writer) error {
	return w.Records(v.lists.Len(), func(b []byte, dev uint32) []byte {
		v.lists.Prefetch(dev)
		if next := dev + listsAhead; next < v.lists.Len() {
			v.lists.At(next).prefetch()
		}
		l := v.lists.At(dev)
		b = wire.AppendUint(wire.AppendUint(b, l.revision), uint64(len(l.of)))
		for _, a := range l.of {
			b = wire.AppendString(wire.AppendUint(b, uint64(a.key)), a.value)
			b = wire.AppendInt(b, a.time)
		}
		if v.version >= versionChurn {
			for _, a := range l.of {
				b = append(b, byte(a.churn))
			}
		}
		if v.version >= VersionHistory {
			b = l.appendHistory(b)
		}
		return b
	}, v.lists.Pass)
}

// Restore implements device.Component.
func (s *State) Restore(version uint64, r device.Reader) error {
	return r.BorrowedRecords("attributes", s.lists.Len(), func(in *wire.Reader, dev uint32) error {
		if err := s.ReadDevice(in, dev, in.Uint(), true); err != nil || version < versionChurn {
			return err
		}
		of := s.lists.At(dev).of
		for i := range of {
			of[i].churn = min(churn(in.Byte()), churnMax)
		}
		if version >= VersionHistory {
			s.lists.At(dev).readHistory(in)
		}
		return in.Err()
	})
}

// ReadDevice reads the attributes of a device with their revision; timed says that they have times.
func (s *State) ReadDevice(in *wire.Reader, dev uint32, revision uint64, timed bool) error {
	l := s.lists.At(dev)
	l.revision = revision
	count := in.Count(2)
	l.of = slices.Grow(l.of, count)
	for range count {
		a := attribute{key: uint32(in.Uint()), value: s.values.of(borrowString(in))}
		if timed {
			a.time = in.Int()
		}
		if int64(a.key) >= int64(len(s.devices.Names())) {
			return fmt.Errorf("attributes of %q: %w", s.devices.Devices.Peek(dev).ID, wire.ErrShort)
		}
		l.of = append(l.of, a)
	}
	return in.Err()
}
