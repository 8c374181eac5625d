package fullnames

import (
	"strings"

	"github.com/sluice-iot/sluice/shard/device"
	"github.com/sluice-iot/sluice/telemetry"
	"github.com/sluice-iot/sluice/telemetry/block"
	"github.com/sluice-iot/sluice/telemetry/series"
)

const (
	// deviceBytesMax allows about 15,000 series of a Kubernetes node. The 256 devices of a section must fit into
	// device.SectionBytesMax.
	deviceBytesMax = 8 << 20
	// entryBytes is the memory of a name, without its text.
	entryBytes = 64
)

// State has the full names of a shard.
type State struct {
	devices  *device.Registry
	byDevice device.Column[list] // grows on demand
	known    map[key]struct{}
	bytes    int
}

// list only grows, so views and queries can share its memory.
type list struct {
	names []string
	bytes int
}

type key struct {
	device uint32
	hash   uint64
}

// New returns an empty component.
func New(devices *device.Registry) *State { return &State{devices: devices, known: map[key]struct{}{}} }

func (s *State) listOf(dev uint32) list {
	if dev >= s.byDevice.Len() {
		return list{}
	}
	return *s.byDevice.Peek(dev)
}

// Of returns the full names of a device. The slice never changes.
func (s *State) Of(dev uint32) []string { return s.listOf(dev).names }

// Bytes returns the estimated memory.
func (s *State) Bytes() int { return s.bytes }

// Observe records the full names that a message has or implies.
func (s *State) Observe(dev uint32, e *block.Entry, b *block.Block) {
	example := ""
	for _, a := range b.AttributesOf(e) {
		if telemetry.IsFullName(b.Keys[a.Key]) {
			example = b.Values[a.Value]
			s.admit(dev, example)
		}
	}
	if example == "" {
		return
	}
	for _, r := range b.ReadingsOf(e) { // the fields of a point have the same labels
		if hash, ok := series.ShortenedHash(b.Sensors[r.Sensor]); ok && !s.has(dev, hash) {
			if name := series.WithLabelsOf(b.Sensors[r.Sensor], example); series.Hash(name) == hash {
				s.admit(dev, name)
			}
		}
	}
}

func (s *State) has(dev uint32, hash uint64) bool {
	_, ok := s.known[key{dev, hash}]
	return ok
}

func (s *State) admit(dev uint32, name string) {
	if !s.has(dev, series.Hash(name)) && s.listOf(dev).bytes < deviceBytesMax && s.devices.Budget.Allows(device.FleetGrowth) {
		s.devices.Budget.Charge(entryBytes + len(name))
		s.add(dev, strings.Clone(name))
	}
}

func (s *State) add(dev uint32, name string) {
	for s.byDevice.Len() <= dev {
		s.byDevice.Add()
	}
	l := s.byDevice.At(dev)
	l.names = append(l.names, name)
	l.bytes += entryBytes + len(name)
	s.bytes += entryBytes + len(name)
	s.known[key{dev, series.Hash(name)}] = struct{}{}
}

func (s *State) clear(dev uint32) {
	l := s.listOf(dev)
	for _, name := range l.names {
		delete(s.known, key{dev, series.Hash(name)})
	}
	if l.bytes > 0 {
		s.bytes -= l.bytes
		s.byDevice.Clear(dev)
	}
}
