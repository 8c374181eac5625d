package health

import (
	"slices"
	"strconv"
	"strings"

	"github.com/sluice-iot/sluice/shard/device/filter"
	"github.com/sluice-iot/sluice/telemetry"
)

// Part is what has a level and a trend.
type Part int

// The parts.
const (
	Battery Part = iota
	Signal
	parts
)

// PartOf is the part that a measure other than the rate is about.
func PartOf(m filter.Measure) Part {
	if m == filter.Signal || m == filter.SignalTrend {
		return Signal
	}
	return Battery
}

// sensorNames are those of Zigbee2MQTT, Tasmota, ESPHome, LoRaWAN decoders and cellular modems, as plain gives them. Of two that a device
// has, the earlier one counts. All replicas have to sample alike: another list needs another feature level.
var sensorNames = [parts][]string{
	Battery: {"battery", "batterylevel", "batterypercent", "batterypercentage", "batt", "bat", "batteryvoltage", "batv", "vbat"},
	Signal:  {"signal", "rssi", "signalstrength", "wifisignal", "rsrp", "linkquality", "lqi"},
}

// plain is the last level of a name, in lower case and without _ - and space.
func plain(name string) string {
	return strings.Map(func(r rune) rune {
		switch {
		case r == '_' || r == '-' || r == ' ':
			return -1
		case r >= 'A' && r <= 'Z':
			return r + 'a' - 'A'
		}
		return r
	}, name[strings.LastIndexAny(name, "./")+1:])
}

// Rank returns the part that a sensor or attribute measures. The lowest rank counts; it is 0 for any other name.
func Rank(name string) (part Part, rank int) {
	short := plain(name)
	for p := range sensorNames {
		if i := slices.Index(sensorNames[p], short); i >= 0 && !strings.HasPrefix(name, telemetry.FleetPrefix) {
			return Part(p), i + 1
		}
	}
	return 0, 0
}

// meaning is what a name stands for.
type meaning struct {
	part uint8
	rank uint8 // in sensorNames, from 1; 0: it is another sensor
}

func (m meaning) of(p Part) bool { return m.rank != 0 && Part(m.part) == p }

func (s *State) meaningOf(sensor uint32) meaning {
	for int(sensor) >= len(s.meanings) {
		part, rank := Rank(s.devices.Name(uint32(len(s.meanings))))
		s.meanings = append(s.meanings, meaning{uint8(part), uint8(rank)})
	}
	return s.meanings[sensor]
}

// source is what measures a part of a device, with what it has said last.
type source struct {
	name  uint32
	rank  int // the lowest counts, and any sensor before an attribute; noSource without one
	known bool
	time  int64
	value float64
}

const (
	ofAttribute = 1 << 8
	noSource    = 2 << 8
)

func (s *State) sourceOf(dev uint32, p Part) source {
	best := source{rank: noSource}
	for n := range s.devices.EachSeries(dev) {
		x := s.devices.Series.Peek(n)
		if m := s.meaningOf(x.Sensor); m.of(p) && int(m.rank) < best.rank {
			best = source{x.Sensor, int(m.rank), x.Known, x.Time, x.Value}
		}
	}
	if best.rank != noSource {
		return best
	}
	s.attributes.Each(dev, func(key uint32, value string, time int64) {
		if m := s.meaningOf(key); m.of(p) && ofAttribute+int(m.rank) < best.rank {
			if x, ok := number(value); ok {
				best = source{key, ofAttribute + int(m.rank), true, time, x}
			}
		}
	})
	return best
}

// number reads an attribute such as -61, "-61 dBm" or "87%".
func number(value string) (float64, bool) {
	x, err := strconv.ParseFloat(strings.TrimRight(value, " %dBmV"), 64)
	return x, err == nil && x-x == 0
}

// MarkNames implements device.NameHolder. The component only caches by number.
func (s *State) MarkNames([]bool) {}

// RenumberNames implements device.NameHolder.
func (s *State) RenumberNames([]uint32) { s.meanings = nil }
