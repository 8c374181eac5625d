package readings

import (
	"github.com/sluice-iot/sluice/shard/device"
	"github.com/sluice-iot/sluice/telemetry"
	"github.com/sluice-iot/sluice/telemetry/block"
)

// BridgedKind is the number of the component State.Bridged. It takes no requests.
const BridgedKind device.Kind = 50

// echoAgeMin keeps the messages of one burst from counting as echoes of each other, in microseconds.
const echoAgeMin = 1_000_000

// replayed reports whether a bridge has sent a retained message again, and records the message if it is new.
func (s *State) replayed(dev uint32, m *telemetry.Bridged, e *block.Entry, b *block.Block) bool {
	history := s.Bridged.History(dev, m.Topic)
	equal, different := s.compareWithLatest(dev, history.Received, e, b)
	if history.IsReplay(m, e.Received, different > 0) {
		return true
	}
	s.Bridged.Record(dev, m, e.Received)
	// A bridge in both directions also replays the messages that it got from this cluster.
	return m.Phase != telemetry.BridgeLive && equal > 0 && equal == len(b.ReadingsOf(e))
}

// compareWithLatest compares the readings of a message with those latest values that are newer than since.
func (s *State) compareWithLatest(dev uint32, since int64, e *block.Entry, b *block.Block) (equal, different int) {
	for _, r := range b.ReadingsOf(e) {
		time, same := s.latestOf(dev, b.Sensors[r.Sensor], r.Value)
		switch {
		case time <= since:
		case !same:
			different++
		case time <= e.Received-echoAgeMin:
			equal++
		}
	}
	return equal, different
}

// latestOf returns the time of a sensor's latest value, or 0, and whether a reading has the same value.
func (s *State) latestOf(dev uint32, sensor string, value telemetry.Value) (time int64, same bool) {
	if key := telemetry.ParseKey(sensor); key.IsText {
		if latest := s.States.Latest(dev, key.Sensor); latest != nil {
			return latest.Time, latest.Text == key.Text
		}
	} else if n := s.devices.FindSeries(dev, sensor); n != device.None {
		if latest := s.devices.Series.Peek(n); latest.Known {
			return latest.Time, latest.Value == value.Float64()
		}
	}
	return 0, false
}
