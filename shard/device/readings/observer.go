package readings

import (
	"github.com/sluice-iot/sluice/shard/device"
	"github.com/sluice-iot/sluice/telemetry"
	"github.com/sluice-iot/sluice/telemetry/block"
)

// An Observer is another component that follows the latest good values of devices. It hears nothing of duplicates, of
// readings older than the latest one, or of readings from the future.
type Observer interface {
	// Observes is called once per block. If it returns false, Number, Text and Message are not called for that block.
	Observes() bool
	// Number is called before x replaces the latest value of a series.
	Number(series *device.Series, x float64)
	// Text is called after a sensor has received its latest text.
	Text(sensor string)
	// Reads reports whether the observer has a use for a sensor.
	Reads(sensor string) bool
	// Ended is called for a sensor that has ceased to exist, possibly again. If it returns true, Message is called.
	Ended(dev uint32, e *block.Entry, sensor string) bool
	// Message ends a message for which Number or Text was called.
	Message(at device.At, dev uint32, e *block.Entry)
	// Reset is called when the latest values of a device change without a message.
	Reset(dev uint32)
	// Skipped must not retain the strings of the reading. If it returns true, Message is called.
	Skipped(dev uint32, e *block.Entry, reading Skipped) bool
	// EndSkipped ends a message for which Skipped was called.
	EndSkipped(at device.At, dev uint32)
	// Prefetch requests the memory of a device that lies behind 0, 1 or 2 pointers. It changes nothing.
	Prefetch(dev uint32, depth int)
}

// Skipped is a new reading that does not become the latest value of its sensor: it is older than that, from the future, not
// good, or beyond a limit of series or texts.
type Skipped struct {
	telemetry.Key
	Number float64
	Future bool
}

// skip passes reading n of a block to the Observer, and returns its result.
func (s *State) skip(dev uint32, e *block.Entry, b *block.Block, n uint32, mark *Mark) bool {
	if !s.scratch.observed {
		return false
	}
	key := telemetry.ParseKey(b.Sensors[b.Readings[n].Sensor])
	taken := s.Observer.Skipped(dev, e, Skipped{key, s.scratch.numbers[n], mark.Quality&telemetry.QualityFuture != 0})
	s.scratch.skipped, s.scratch.told = s.Observer, s.scratch.told || taken
	return taken
}

// endObserved ends a message for the Observer.
func (s *State) endObserved(at device.At, dev uint32, e *block.Entry) {
	if s.scratch.told {
		s.Observer.Message(at, dev, e)
	}
	if s.scratch.skipped != nil {
		s.scratch.skipped.EndSkipped(at, dev)
	}
	s.scratch.told, s.scratch.skipped = false, nil
}

// outdated reports whether a series has no room for a reading, or a newer one.
func (s *State) outdated(n uint32, time int64) bool {
	return n == device.None || s.devices.Series.Peek(n).Known && time < s.devices.Series.Peek(n).Time
}

func (s *State) prefetchObserver(dev uint32, depth int) {
	if s.scratch.observed {
		s.Observer.Prefetch(dev, depth)
	}
}
