package readings

import (
	"strings"

	"github.com/cespare/xxhash/v2"

	"github.com/sluice-iot/sluice/shard/device"
	"github.com/sluice-iot/sluice/telemetry"
	"github.com/sluice-iot/sluice/telemetry/block"
)

// key is a parsed entry of a block's sensor dictionary. It is zero for a good number.
type key struct {
	telemetry.Key
	quality  telemetry.Quality
	textHash int64
}

// textHashBits fit a float64 exactly. Only texts of the same device, sensor and time are compared.
const textHashBits = 48

// classify hashes and parses the sensor dictionary of a block.
func (m *scratch) classify(names []string) {
	m.salts, m.keys = m.salts[:0], m.keys[:0]
	m.hinted = false
	for i, name := range names {
		if telemetry.IsMarked(name) {
			if len(m.keys) == 0 {
				m.keys = refill(m.keys, len(names), key{})
			}
			k := telemetry.ParseKey(name)
			m.keys[i] = key{k, k.Quality(), int64(xxhash.Sum64String(k.Text) >> (64 - textHashBits))}
			m.hinted = m.hinted || k.IsHint()
			name = name[:len(name)-len(k.Text)]
		}
		m.salts = append(m.salts, xxhash.Sum64String(name))
	}
}

func (m *scratch) marked(sensor uint32) bool {
	return int(sensor) < len(m.keys) && m.keys[sensor].quality != 0
}

// readingOf converts a reading for the window. A text becomes a value of its sensor's column: a column per text would use up
// the shapes that all devices of the shard share.
func (m *scratch) readingOf(r *block.Reading) reading {
	if m.marked(r.Sensor) && m.keys[r.Sensor].IsText {
		return reading{column{salt: m.salts[r.Sensor]}, m.keys[r.Sensor].textHash}
	}
	return readingOf(m.salts[r.Sensor], r.Value)
}

// applyMarked applies reading n of a block, which is a text or not good.
func (s *State) applyMarked(dev uint32, e *block.Entry, n uint32, b *block.Block, mark *Mark) {
	k := &s.scratch.keys[b.Readings[n].Sensor]
	mark.Quality |= k.quality
	if s.isAbsent(b.Readings[n].Sensor) {
		return
	}
	replaced := k.IsText && !s.States.Observe(dev, k.Key, e.Time, mark.Quality)
	if replaced {
		s.scratch.amendments.add(markOther, n)
		s.scratch.loss = &Loss{Sensor: strings.Clone(k.Sensor)}
	}
	if !s.scratch.observed {
		return
	}
	latest := s.States.Latest(dev, k.Sensor)
	moved := mark.Quality&(telemetry.QualityBad|telemetry.QualityFuture) == 0 && latest != nil && latest.Time == e.Time
	if (replaced || !moved) && s.skip(dev, e, b, n, mark) {
		return
	}
	if moved {
		s.scratch.told = true
		s.Observer.Text(k.Sensor)
	}
}

// replace gives reading n of the current block another key and value, and adds further marked readings to its rows.
func (s *State) replace(b *block.Block, n uint32, list ...telemetry.Reading) {
	m := &s.scratch
	if len(m.keys) == 0 {
		m.keys = refill(m.keys, len(b.Sensors), key{})
	}
	var k key
	if parsed := telemetry.ParseKey(list[0].Sensor); parsed.Quality() != 0 {
		k = key{Key: parsed, quality: parsed.Quality()}
	}
	b.Readings[n] = block.Reading{Value: list[0].Value, Sensor: uint32(len(b.Sensors))}
	b.Sensors = append(b.Sensors, list[0].Sensor)
	m.keys = append(m.keys, k)
	m.sensors = append(m.sensors, device.None)
	m.numbers[n] = list[0].Value.Float64()
	m.amendments.replace(n, list)
}

// markedValue is the value of a text or an absence.
var markedValue = telemetry.Value{Kind: telemetry.KindInt64, Mantissa: 1}

// cutHints takes the spellings from the end of a message, so that the window never sees them. A node may learn of the feature
// level before the shard, which then ignores all hints.
func (s *State) cutHints(level uint32, e *block.Entry, b *block.Block, p *Applied) {
	end := e.Readings.To
	for ; e.Readings.To > e.Readings.From; e.Readings.To-- {
		k := &s.scratch.keys[b.Readings[e.Readings.To-1].Sensor]
		if k.Status != telemetry.HintSpelling && (!k.IsHint() || !replaysWithoutHints(level)) {
			break
		}
		p.Marks[e.Readings.To-1] = Dropped
	}
	s.scratch.spellings = b.Readings[e.Readings.To:end]
}
