package sensor

import (
	"maps"
	"slices"
	"strings"
	"sync"

	"github.com/sluice-iot/sluice/internal/lib/feature"
	"github.com/sluice-iot/sluice/internal/lib/wire"
	"github.com/sluice-iot/sluice/shard/device"
	"github.com/sluice-iot/sluice/shard/device/filter"
	"github.com/sluice-iot/sluice/shard/device/readings"
	"github.com/sluice-iot/sluice/shard/device/states"
)

// Component is the number of State in a shard.
const Component device.Kind = 47

// namesCached bounds the cache of names that are not in the registry.
const namesCached = 4096

// State has the declarations of a shard or an edge agent. It keeps nothing per device.
type State struct {
	devices *device.Registry
	states  *states.State
	subject func(dev uint32) filter.Device
	texts   map[string]string // never changed, only replaced

	// OnChange, unless nil, is called after the declarations have changed.
	OnChange func()
	// Meanings, unless nil, apply to the sensors that no setting declares.
	Meanings *earlierMeanings

	// The rest is derived.
	ordered    []*compiled
	attributes []string   // that selectors use
	typed      bool       // see HasDataTypes
	metadata   []string   // see FromMetadata
	planned    bool       // some declaration has the type Planned
	byNumber   []*summary // by the registry's number of a name
	byName     map[string][]*compiled
}

type compiled struct {
	setting
	selector *filter.Expression // nil selects all devices
}

var undeclared compiled

// compile skips invalid documents, which the cluster status names.
func compile(texts map[string]string) (list []*compiled) {
	all, _ := decodeAll(texts)
	for _, d := range byPrecedence(all) {
		c := &compiled{setting: d}
		if d.Devices != "" {
			c.selector, _ = filter.ParseSelector(d.Devices) // Validate has parsed it
		}
		list = append(list, c)
	}
	return list
}

// NewState returns the component without declarations. The result of subject is valid until its next call.
func NewState(devices *device.Registry, texts *states.State, subject func(dev uint32) filter.Device) *State {
	return &State{devices: devices, states: texts, subject: subject}
}

// Documents returns the documents by name. The caller must not change the map.
func (s *State) Documents() map[string]string { return s.texts }

// Replace takes ownership of the documents.
func (s *State) Replace(texts map[string]string) {
	s.texts = texts
	s.ordered = compile(texts)
	s.attributes = Attributes(texts)
	s.planned = slices.ContainsFunc(s.ordered, func(d *compiled) bool { return d.Type == Planned })
	s.metadata = nil
	s.typed = false
	for _, d := range s.ordered {
		s.typed = s.typed || d.DataType != ""
		if d.FromMetadata {
			s.metadata = append(s.metadata, d.Sensor)
		}
	}
	s.byNumber = nil
	s.byName = map[string][]*compiled{}
	if s.OnChange != nil {
		s.OnChange()
	}
}

// FromMetadata returns the metadata keys whose numbers are readings. The slice is never changed.
func (s *State) FromMetadata() []string { return s.metadata }

// HasPlanned reports whether any sensor is declared as planned. The State may be nil.
func (s *State) HasPlanned() bool { return s != nil && s.planned }

// SelectsBy reports whether an attribute decides which declaration applies. The State may be nil.
func (s *State) SelectsBy(attribute string) bool {
	return s != nil && slices.Contains(s.attributes, attribute)
}

func (s *State) matching(name string) (list []*compiled) {
	for _, d := range s.ordered {
		if d.Matches(name) {
			list = append(list, d)
		}
	}
	return list
}

func (s *State) first(dev uint32, candidates []*compiled) *compiled {
	for _, d := range candidates {
		if d.selector == nil || dev != device.None && d.selector.Matches(s.subject(dev)) {
			return d
		}
	}
	return &undeclared
}

func (s *State) ofName(dev uint32, name string) *compiled {
	if s == nil || s.Empty() {
		return &undeclared
	}
	candidates, ok := s.byName[name]
	if !ok {
		if len(s.byName) >= namesCached {
			clear(s.byName)
		}
		candidates = s.matching(name)
		s.byName[strings.Clone(name)] = candidates
	}
	return s.first(dev, candidates)
}

// Of returns the declaration of a series, which is empty if there is none. The State may be nil.
func (s *State) Of(dev uint32, name string) *Declaration { return &s.ofName(dev, name).Declaration }

// OfAbsent is Of for a device that is not in the registry.
func (s *State) OfAbsent(subject filter.Device, name string) *Declaration {
	for _, d := range s.matching(name) {
		if d.selector == nil || d.selector.Matches(subject) {
			return &d.Declaration
		}
	}
	return &undeclared.Declaration
}

// IgnoresNull implements readings.Declarations.
func (s *State) IgnoresNull(dev uint32, sensor string) bool {
	d := s.ofName(dev, sensor)
	if d == &undeclared || strings.HasPrefix(d.name, defaultPrefix) {
		return s.replaysWithoutNull()
	}
	return d.IgnoreNull
}

// HasDataTypes implements readings.Declarations.
func (s *State) HasDataTypes() bool { return s.typed }

// DataType implements readings.Declarations.
func (s *State) DataType(dev uint32, sensor string) readings.DataType {
	return s.ofName(dev, sensor).DataType
}

// Request replaces the declarations of a shard.
func Request(texts map[string]string) []byte {
	return appendDocuments(device.Request(Component, feature.Version11), texts)
}

func appendDocuments(b []byte, texts map[string]string) []byte {
	b = wire.AppendUint(b, uint64(len(texts)))
	for _, name := range slices.Sorted(maps.Keys(texts)) {
		b = wire.AppendString(b, name)
		b = wire.AppendString(b, texts[name])
	}
	return b
}

func (s *State) read(in *wire.Reader) error {
	texts := map[string]string{}
	for range in.Count(2) {
		name := in.String()
		texts[name] = in.String()
	}
	if in.Err() == nil {
		s.Replace(texts)
	}
	return in.Err()
}

// Apply implements device.Component.
func (s *State) Apply(_ device.At, request []byte) ([]byte, error) {
	return nil, s.read(wire.NewReader(request))
}

// Due implements device.Component.
func (s *State) Due(int64, int64) bool { return false }

// Tick implements device.Component.
func (s *State) Tick(device.At, int64) {}

// Empty implements device.Sparse.
func (s *State) Empty() bool { return len(s.texts) == 0 }

// Take implements device.Taker. Declarations travel with the devices, so a new shard judges its first reading.
func (s *State) Take(from device.Component, _ *device.Move) {
	if s.Empty() {
		s.Replace(from.(*State).texts)
	}
}

// MarkNames implements device.NameHolder. The component only caches by number.
func (s *State) MarkNames([]bool) {}

// RenumberNames implements device.NameHolder.
func (s *State) RenumberNames([]uint32) { s.byNumber = nil }

type view map[string]string

func (v view) Write(w device.Writer) error { return w.Section(appendDocuments(nil, v)) }

func (view) Release() {}

// View implements device.Component.
func (s *State) View(sync.Locker, uint32) (device.View, uint64) { return view(s.texts), 1 }

// Restore implements device.Component.
func (s *State) Restore(_ uint64, r device.Reader) error { return r.Section("sensors", s.read) }
