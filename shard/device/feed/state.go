package feed

import (
	"errors"
	"fmt"
	"maps"
	"math"
	"regexp"
	"slices"
	"sync"

	"github.com/sluice-iot/sluice/internal/lib/feature"
	"github.com/sluice-iot/sluice/internal/lib/format"
	"github.com/sluice-iot/sluice/internal/lib/wire"
	"github.com/sluice-iot/sluice/shard/device"
)

// Kind is the number of the component.
const Kind device.Kind = 30

// ConsumersMax bounds the consumers of a cluster. Every leader measures the lag of each.
const ConsumersMax = 100

// Latest is the index in Create or Seek that stands for the entry of the request.
const Latest = math.MaxUint64

// The requests. The numbers are in the log.
const (
	opCreate = 1
	opDelete = 2
	opCommit = 3
	opSeek   = 4
)

// ErrEpoch rejects a position from before the consumer was created or repositioned.
var ErrEpoch = errors.New("the cursor belongs to another consumer, or the consumer has been repositioned or recreated")

var validName = regexp.MustCompile(`^[A-Za-z0-9][A-Za-z0-9_.:-]{0,127}$`)

// CheckName returns a device.ErrInvalid unless name is valid for a consumer.
func CheckName(name string) error {
	if !validName.MatchString(name) {
		return fmt.Errorf("invalid consumer name %.140q: use 1 to 128 letters, digits and the characters _.:-, beginning with a letter or digit: %w", name, device.ErrInvalid)
	}
	return nil
}

func request(op byte, name string, p Position) []byte {
	return p.Append(wire.AppendString(append(device.Request(Kind, feature.Analytics), op), name))
}

func start(op byte, name string, index uint64) []byte {
	if index == Latest {
		return wire.AppendBool(request(op, name, Position{}), true)
	}
	return wire.AppendBool(request(op, name, Position{Index: index}), false)
}

// Create is the request that adds a consumer, positioned after an entry. It does not change an existing one.
func Create(name string, index uint64) []byte { return start(opCreate, name, index) }

// Seek is the request that positions a consumer after an entry and begins a new epoch.
func Seek(name string, index uint64) []byte { return start(opSeek, name, index) }

// Delete is the request that removes a consumer.
func Delete(name string) []byte { return request(opDelete, name, Position{}) }

// Commit is the request that moves a consumer forward. An earlier position changes nothing.
func Commit(name string, p Position) []byte {
	p.Timeline = 0
	return request(opCommit, name, p)
}

// State implements device.Component.
type State struct {
	// Since is the entry from which on the shard has had consumers, or 0 if it has none. Flushes that end at or after it have an
	// entry index.
	Since     uint64
	Consumers map[string]Position
}

// New returns a state without consumers.
func New() *State { return &State{Consumers: map[string]Position{}} }

// Clone returns a copy.
func (s *State) Clone() State { return State{Since: s.Since, Consumers: maps.Clone(s.Consumers)} }

// Apply implements device.Component.
func (s *State) Apply(at device.At, request []byte) ([]byte, error) {
	r := wire.NewReader(request)
	op, name, p := r.Byte(), r.String(), ReadPosition(r)
	if (op == opCreate || op == opSeek) && r.Bool() {
		p.Index = at.Index
	}
	if r.Err() != nil || op < opCreate || op > opSeek || p.Last() > at.Index {
		return nil, fmt.Errorf("decode feed request: %w", device.ErrInvalid)
	}
	committed, exists := s.Consumers[name]
	switch {
	case op == opCreate && exists:
	case op == opCreate:
		return nil, s.create(name, Position{Index: p.Index, Epoch: at.Index})
	case !exists:
		return nil, fmt.Errorf("consumer %q: %w", name, device.ErrNotFound)
	case op == opDelete:
		if delete(s.Consumers, name); len(s.Consumers) == 0 {
			s.Since = 0
		}
	case op == opSeek:
		s.Consumers[name] = Position{Index: p.Index, Epoch: at.Index}
	case p.Epoch != committed.Epoch:
		return nil, ErrEpoch
	case committed.Before(p):
		s.Consumers[name] = p
	}
	return nil, nil
}

func (s *State) create(name string, p Position) error {
	if err := CheckName(name); err != nil {
		return err
	}
	if len(s.Consumers) >= ConsumersMax {
		return fmt.Errorf("the limit of %d consumers is reached: delete one first: %w", ConsumersMax, device.ErrInvalid)
	}
	s.add(name, p)
	return nil
}

func (s *State) add(name string, p Position) {
	if s.Consumers[name] = p; s.Since == 0 {
		s.Since = p.Epoch
	}
}

// Query implements device.Component.
func (*State) Query(sync.Locker, []byte) ([]byte, error) { return nil, format.Unknown("feed query") }

// Due implements device.Component.
func (*State) Due(int64, int64) bool { return false }

// Tick implements device.Component.
func (*State) Tick(device.At, int64) {}

// Take implements device.Taker. Positions stay with their log, like the rows. In a new shard, consumers begin at the switch.
func (s *State) Take(from device.Component, m *device.Move) {
	other := from.(*State)
	switch {
	case m.Own:
		*s = other.Clone()
	case m.Common:
		for name := range other.Consumers {
			if _, ok := s.Consumers[name]; !ok {
				s.add(name, Position{Index: m.Index, Epoch: m.Index})
			}
		}
	}
}

// Empty implements device.Sparse.
func (s *State) Empty() bool { return len(s.Consumers) == 0 }

// View implements device.Component.
func (s *State) View(sync.Locker, uint32) (device.View, uint64) {
	b := wire.AppendUint(wire.AppendUint(nil, s.Since), uint64(len(s.Consumers)))
	for _, name := range slices.Sorted(maps.Keys(s.Consumers)) {
		b = s.Consumers[name].Append(wire.AppendString(b, name))
	}
	return view(b), 1
}

// Restore implements device.Component.
func (s *State) Restore(_ uint64, r device.Reader) error {
	return r.Section("consumers", func(in *wire.Reader) error {
		s.Since = in.Uint()
		for range in.Count(5) {
			name := in.String()
			s.Consumers[name] = ReadPosition(in)
		}
		return nil
	})
}

type view []byte

// Write implements device.View.
func (v view) Write(w device.Writer) error { return w.Section(v) }

// Release implements device.View.
func (view) Release() {}
