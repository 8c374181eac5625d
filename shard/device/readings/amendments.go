package readings

import (
	"encoding/binary"
	"errors"
	"math"
	"slices"

	"github.com/sluice-iot/sluice/internal/lib/wire"
	"github.com/sluice-iot/sluice/telemetry"
	"github.com/sluice-iot/sluice/telemetry/block"
)

// Amendments are the last marks of a block, and record where its rows differ from the log. They keep the rows independent of the
// state at the time of the flush, which differs between replicas. Like a Change, each has a number in place of the score:
//
//   - markOther: the text of this reading is stored as telemetry.OtherState.
//   - markReceived, three in a row: a message, and the high and low half of the receive time of its rows.
//   - markReplaced, several in a row: a reading, a length, and that many bytes with the readings that replace it.
type Amendments []Mark

var errAmendment = errors.New("invalid amendment")

func (a *Amendments) add(flag byte, numbers ...uint32) {
	for _, n := range numbers {
		*a = append(*a, Mark{Score: math.Float32frombits(n), flags: markDrop | flag})
	}
}

func (a Amendments) number(i int) uint32 { return math.Float32bits(a[i].Score) }

// CutAmendments separates the amendments from the other marks of a block.
func CutAmendments(marks []Mark) ([]Mark, Amendments) {
	n := len(marks)
	for n > 0 && marks[n-1].flags&(markOther|markReceived|markReplaced) != 0 {
		n--
	}
	return marks[:n], marks[n:]
}

// replace records the readings that take the place of reading n. All but the first must be marked ones.
func (a *Amendments) replace(n uint32, list []telemetry.Reading) {
	var b []byte
	for _, r := range list {
		b = wire.AppendInt(append(wire.AppendString(b, r.Sensor), byte(r.Value.Kind), r.Value.Scale), r.Value.Mantissa)
	}
	a.add(markReplaced, n, uint32(len(b)))
	for word := range slices.Chunk(b, 4) {
		var padded [4]byte
		copy(padded[:], word)
		a.add(markReplaced, binary.LittleEndian.Uint32(padded[:]))
	}
}

// cutReplacement reverses replace, and adds the names of the readings to the block.
func (a Amendments) cutReplacement(b *block.Block) (list []block.Reading, rest Amendments, _ error) {
	size := int(a.number(1))
	end := 2 + (size+3)/4
	if size == 0 || end > len(a) {
		return nil, nil, errAmendment
	}
	data := make([]byte, 0, size+3)
	for i := 2; i < end; i++ {
		data = binary.LittleEndian.AppendUint32(data, a.number(i))
	}
	r := wire.NewReader(data[:size])
	for r.Len() > 0 && r.Err() == nil {
		b.Sensors = append(b.Sensors, r.String())
		value := telemetry.Value{Kind: telemetry.Kind(r.Byte()), Scale: r.Byte(), Mantissa: r.Int()}
		list = append(list, block.Reading{Value: value, Sensor: uint32(len(b.Sensors) - 1)})
	}
	return list, a[end:], r.Err()
}

// Apply changes a decoded block, and returns the marks of its readings. Its sensors may no longer be distinct.
func (a Amendments) Apply(b *block.Block, marks []Mark) ([]Mark, error) {
	var added map[uint32][]block.Reading // by the reading that they follow
	for len(a) > 0 {
		switch n := uint64(a.number(0)); {
		case a[0].flags&markOther != 0 && n < uint64(len(b.Readings)):
			k := telemetry.ParseKey(b.Sensors[b.Readings[n].Sensor])
			k.Text = telemetry.OtherState
			b.Readings[n].Sensor = uint32(len(b.Sensors))
			b.Sensors, a = append(b.Sensors, k.String()), a[1:]
		case a[0].flags&markReceived != 0 && n < uint64(len(b.Messages)) && len(a) >= 3:
			b.Messages[n].Received = int64(a.number(1))<<32 | int64(a.number(2))
			a = a[3:]
		case a[0].flags&markReplaced != 0 && n < uint64(len(b.Readings)) && len(a) >= 3:
			list, rest, err := a.cutReplacement(b)
			if err != nil {
				return nil, err
			}
			b.Readings[n] = list[0]
			a = rest
			if len(list) > 1 {
				if added == nil {
					added = map[uint32][]block.Reading{}
				}
				added[uint32(n)] = list[1:]
			}
		default:
			return nil, errAmendment
		}
	}
	if added == nil {
		return marks, nil
	}
	return insertReadings(b, marks, added), nil
}

// insertReadings leaves the given marks unchanged.
func insertReadings(b *block.Block, marks []Mark, added map[uint32][]block.Reading) (out []Mark) {
	var readings []block.Reading
	for i := range b.Messages {
		e := &b.Messages[i]
		from := uint32(len(readings))
		for n := e.Readings.From; n < e.Readings.To; n++ {
			readings = append(append(readings, b.Readings[n]), added[n]...)
			out = append(out, marks[n])
			for range added[n] {
				quality := marks[n].Quality&^telemetry.QualityWarmup | telemetry.QualityMarked
				out = append(out, Mark{Quality: quality, flags: marks[n].flags, Lane: marks[n].Lane})
			}
		}
		e.Readings = block.Range{From: from, To: uint32(len(readings))}
	}
	b.Readings = readings
	return out
}
