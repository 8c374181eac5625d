package readings

import (
	"github.com/sluice-iot/sluice/shard/device"
	"github.com/sluice-iot/sluice/telemetry/block"
)

// Declarations describe the sensors of a shard.
type Declarations interface {
	// Empty reports whether nothing is declared.
	Empty() bool
	// IsErrorCode reports whether a number stands for the absence of a value.
	IsErrorCode(series *device.Series, x float64) bool
	// IgnoresNull reports whether null only means that a message lacks the sensor.
	IgnoresNull(dev uint32, sensor string) bool
	// HasDataTypes reports whether DataType can return one.
	HasDataTypes() bool
	// DataType returns "" for a sensor that declares none.
	DataType(dev uint32, sensor string) DataType
}

// isAbsent reports whether a sensor of the block records the absence of a value.
func (s *State) isAbsent(sensor uint32) bool {
	return s.scratch.marked(sensor) && s.scratch.keys[sensor].IsAbsent() && !replaysWithoutAbsences(s.level)
}

// endValue reports whether an absence ends the latest value of a sensor. Only then is it stored, so a sensor that is always null
// has no rows.
func (s *State) endValue(dev uint32, sensor string, e *block.Entry) bool {
	if s.Declarations != nil && s.Declarations.IgnoresNull(dev, sensor) {
		return false
	}
	text := s.States.Latest(dev, sensor)
	if !replaysWithoutLateAbsences(s.level) && e.Time < s.Newest(dev) && !e.NoTime {
		return s.endLate(dev, sensor, e)
	}
	if n := s.devices.FindSeries(dev, sensor); n != device.None {
		if series := s.devices.Series.Peek(n); text == nil || series.Known && series.Time > text.Time {
			return s.endNumber(n, e.Time)
		}
	}
	if text == nil || text.Interrupted() || e.Time <= text.Time {
		return false
	}
	s.States.Interrupt(dev, sensor, e.Time)
	return true
}

// endLate handles an absence that newer messages have overtaken. The shard cannot tell whether it follows a good reading, so it
// is stored unless the sensor has never had a value. An import may still bring that value.
func (s *State) endLate(dev uint32, sensor string, e *block.Entry) bool {
	known := e.Quiet
	if n := s.devices.FindSeries(dev, sensor); n != device.None && s.devices.Series.Peek(n).Known {
		if e.Time == s.devices.Series.Peek(n).Time {
			return false
		}
		s.endNumber(n, e.Time)
		known = true
	}
	if text := s.States.Latest(dev, sensor); text != nil {
		if e.Time > text.Time && !text.Interrupted() {
			s.States.Interrupt(dev, sensor, e.Time)
		}
		return e.Time != text.Time
	}
	return known
}

// endNumber ignores an absence at the time of the latest reading, because several messages can share one timestamp.
func (s *State) endNumber(n uint32, time int64) bool {
	series := s.devices.Series.Peek(n)
	if !series.Known || series.Absent() || series.Derived() || time <= series.Time {
		return false
	}
	s.devices.Series.At(n).MarkAbsent()
	return true
}

// isErrorCode reports whether a reading is kept from the latest value, the detectors and the rules.
func (s *State) isErrorCode(n uint32, x float64) bool {
	return n != device.None && s.Declarations.IsErrorCode(s.devices.Series.Peek(n), x)
}
