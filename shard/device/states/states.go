package states

import (
	"slices"
	"strings"

	"github.com/cespare/xxhash/v2"

	"github.com/sluice-iot/sluice/shard/device"
	"github.com/sluice-iot/sluice/telemetry"
)

// SensorsMax bounds the text sensors of a device, at about SensorBytes each. Texts of further sensors are stored, but have no
// latest value.
const SensorsMax = telemetry.SensorsMax

// SensorBytes estimates the memory of a text sensor with a few texts.
const SensorBytes = 256

// Sensor is a sensor that has reported a text.
type Sensor struct {
	Name     string
	Text     string // the latest good one by event time, if Known
	Time     int64
	Quality  telemetry.Quality
	Known    bool
	Overflow bool // a text was stored as telemetry.OtherState because of telemetry.StatesMax, below feature level 22

	first, last int64    // inclusive bounds of the times of its stored texts
	hashes      []uint32 // of its first distinct texts; append-only, so views can share it
}

// HasChanged reports whether the sensor has reported more than one distinct text.
func (x *Sensor) HasChanged() bool { return len(x.hashes) > 1 }

// Interrupted reports whether a text that did not become the latest one, such as the absence of a value, has followed it.
func (x *Sensor) Interrupted() bool { return x.last > x.Time }

// sensors are those of one device, sorted by name.
type sensors struct {
	list       []Sensor
	generation uint64 // a view may be reading the list, unless this equals State.generation
}

// State has the text sensors of a shard.
type State struct {
	devices    *device.Registry
	byDevice   device.Column[*sensors] // grows on demand
	used       int                     // devices with text sensors
	generation uint64                  // number of views taken
	unlimited  bool                    // sensors may have any number of distinct texts
}

// Raise is told when the shard reaches a feature level.
func (s *State) Raise(level uint32) { s.unlimited = !replaysWithoutUnlimitedTexts(level) }

// Overflows reports whether new texts of a sensor are stored as telemetry.OtherState.
func (s *State) Overflows(x *Sensor) bool { return x.Overflow && !s.unlimited }

// New returns an empty component.
func New(devices *device.Registry) *State { return &State{devices: devices} }

// Of returns the text sensors of a device, sorted by name. The slice is read-only, and valid until the next change.
func (s *State) Of(dev uint32) []Sensor {
	if dev >= s.byDevice.Len() {
		return nil
	}
	if d := *s.byDevice.Peek(dev); d != nil {
		return d.list
	}
	return nil
}

func (s *State) find(dev uint32, name string) (int, bool) {
	return slices.BinarySearchFunc(s.Of(dev), name, func(x Sensor, name string) int { return strings.Compare(x.Name, name) })
}

// Grows reports whether a text would add a sensor to a device.
func (s *State) Grows(dev uint32, sensor string) bool {
	_, known := s.find(dev, sensor)
	return !known && len(s.Of(dev)) < SensorsMax
}

// Latest returns a sensor that has a latest text, or nil. It is read-only, and valid until the next change.
func (s *State) Latest(dev uint32, name string) *Sensor {
	if i, ok := s.find(dev, name); ok && s.Of(dev)[i].Known {
		return &s.Of(dev)[i]
	}
	return nil
}

// set replaces the sensors of a device with a list that no view shares.
func (s *State) set(dev uint32, list []Sensor) {
	if s.Of(dev) != nil {
		s.byDevice.Clear(dev)
		s.used--
	}
	if len(list) > 0 {
		for s.byDevice.Len() <= dev {
			s.byDevice.Add()
		}
		*s.byDevice.At(dev) = &sensors{list, s.generation}
		s.used++
	}
}

// writable is Of for a caller that changes the list.
func (s *State) writable(dev uint32) []Sensor {
	if list := s.Of(dev); list != nil && s.byDevice.Shared() && (*s.byDevice.Peek(dev)).generation != s.generation {
		s.set(dev, slices.Clone(list))
	}
	return s.Of(dev)
}

// Observe records a text reading. It returns false if the text must be stored as telemetry.OtherState. The key is not retained.
func (s *State) Observe(dev uint32, key telemetry.Key, time int64, quality telemetry.Quality) bool {
	i, ok := s.find(dev, key.Sensor)
	if !ok {
		if len(s.Of(dev)) >= SensorsMax {
			return true
		}
		s.devices.Budget.Charge(SensorBytes)
		s.set(dev, slices.Insert(s.writable(dev), i, Sensor{Name: strings.Clone(key.Sensor), first: time, last: time}))
	}
	x := &s.writable(dev)[i]
	x.first, x.last = min(x.first, time), max(x.last, time)
	admitted := true
	if s.unlimited {
		x.noteChange(key.Text)
	} else if admitted = x.admit(key.Text); !admitted {
		x.Overflow, key.Text = true, telemetry.OtherState
	}
	if quality&(telemetry.QualityBad|telemetry.QualityFuture) == 0 && (!x.Known || time >= x.Time) {
		x.Known, x.Time, x.Quality = true, time, quality
		if x.Text != key.Text {
			x.Text = strings.Clone(key.Text)
		}
	}
	return admitted
}

// Interrupt records that a sensor with a latest text has had no value since a time.
func (s *State) Interrupt(dev uint32, sensor string, time int64) {
	if i, ok := s.find(dev, sensor); ok {
		s.writable(dev)[i].last = time
	}
}

// noteChange keeps the two hashes that HasChanged needs, and frees those that an earlier feature level has counted.
func (x *Sensor) noteChange(text string) {
	const hashesMax = 2
	x.Overflow = false
	if len(x.hashes) < hashesMax {
		x.admit(text)
	} else if len(x.hashes) > hashesMax {
		x.hashes = slices.Clone(x.hashes[:hashesMax])
	}
}

// admit counts a text, and reports whether it is within the limit.
func (x *Sensor) admit(text string) bool {
	if x.Known && text == x.Text || text == telemetry.OtherState {
		return true
	}
	hash := uint32(xxhash.Sum64String(text))
	if slices.Contains(x.hashes, hash) {
		return true
	}
	if len(x.hashes) >= telemetry.StatesMax {
		return false
	}
	x.hashes = append(x.hashes, hash)
	return true
}

// DeleteRange applies a deletion, and reports whether it covered the latest text. A sensor that has no texts left is removed.
func (s *State) DeleteRange(dev uint32, d *telemetry.RangeDeletion) (latest bool) {
	i, ok := s.find(dev, d.Sensor)
	if !ok {
		return false
	}
	covered := func(time int64) bool { return d.From <= time && time < d.To }
	list := s.writable(dev)
	x := &list[i]
	if latest = x.Known && covered(x.Time); latest {
		x.Known, x.Text, x.Time, x.Quality = false, "", 0, 0
	}
	switch {
	case covered(x.first) && covered(x.last):
		s.set(dev, slices.Delete(list, i, i+1))
	case covered(x.first):
		x.first = d.To
	case covered(x.last):
		x.last = d.From - 1
	}
	return latest
}

// PutBackDevice sets the time of latest texts to now if ahead reports that it came from a wrong clock. See device.Clocked.
func (s *State) PutBackDevice(dev uint32, now int64, ahead func(time int64, quality telemetry.Quality) bool) {
	for i, x := range s.Of(dev) {
		if x.Known && ahead(x.Time, x.Quality) {
			s.writable(dev)[i].Time = now
		}
	}
}
