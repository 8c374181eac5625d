package bridged

import (
	"cmp"
	"slices"

	"github.com/sluice-iot/sluice/internal/protocol/bridge"
	"github.com/sluice-iot/sluice/shard/device"
	"github.com/sluice-iot/sluice/telemetry"
)

const (
	// topicsMax allows a topic for each sensor of a large device. Beyond it, the least recent one is forgotten.
	topicsMax  = telemetry.SensorsMax
	topicBytes = 32
)

type topic struct {
	hash uint64
	bridge.History
}

// State has the bridged topics of a shard.
type State struct {
	devices  *device.Registry
	byDevice device.Column[[]topic] // grows on demand; each list is sorted by hash
	topics   int
}

// New returns an empty component.
func New(devices *device.Registry) *State { return &State{devices: devices} }

func (s *State) of(dev uint32) []topic {
	if dev >= s.byDevice.Len() {
		return nil
	}
	return *s.byDevice.Peek(dev)
}

func (s *State) set(dev uint32, list []topic) {
	if len(list)+len(s.of(dev)) == 0 {
		return
	}
	s.topics += len(list) - len(s.of(dev))
	for dev >= s.byDevice.Len() {
		s.byDevice.Add()
	}
	*s.byDevice.At(dev) = list
}

func find(list []topic, hash uint64) (int, bool) {
	return slices.BinarySearchFunc(list, hash, func(t topic, hash uint64) int { return cmp.Compare(t.hash, hash) })
}

// History returns the zero value for an unknown topic.
func (s *State) History(dev uint32, hash uint64) bridge.History {
	if i, ok := find(s.of(dev), hash); ok {
		return s.of(dev)[i].History
	}
	return bridge.History{}
}

// Record makes m the latest message of its topic.
func (s *State) Record(dev uint32, m *telemetry.Bridged, received int64) {
	list := s.of(dev)
	i, known := find(list, m.Topic)
	if !known && !s.devices.Budget.Allows(device.FleetGrowth) {
		return
	}
	if s.byDevice.Shared() {
		list = slices.Clone(list)
	}
	if !known {
		list = slices.Insert(list, i, topic{hash: m.Topic})
	}
	list[i].Record(m, received)
	if len(list) > topicsMax {
		oldest := slices.MinFunc(list, func(a, b topic) int { return cmp.Compare(a.Received, b.Received) })
		list = slices.DeleteFunc(list, func(t topic) bool { return t == oldest })
	} else if !known {
		s.devices.Budget.Charge(topicBytes)
	}
	s.set(dev, list)
}
