package telemetry

import (
	"bytes"
	"math/bits"
	"slices"
	"strings"
)

// Only the shard of a device knows its series, so only the shard can tell which values a shorter list ends, and whether "off"
// belongs to a series of texts. From feature level 23, a node passes the evidence as hints: readings under reserved keys, which
// are never stored.

// The statuses of the keys of hints.
const (
	// HintList has the length of a list whose elements are named by their positions.
	HintList Status = "list"
	// HintKeyedList has the length of a list whose elements are named by a field.
	HintKeyedList Status = "keyed"
	// HintEnd says that the sensor and all sensors below it have ended.
	HintEnd Status = "end"
	// HintSpelling tells which readings of the message were strings. It has no sensor, and follows all other readings.
	HintSpelling Status = "spelling"
)

// LengthSuffix makes the name under which rules read the length of a list.
const LengthSuffix = ".length"

// Extent says which of the values below a name still exist.
type Extent struct {
	Name   string
	Hint   Status
	Length int // of a list
}

// MappedExtent is an Extent of one message of a mapped payload.
type MappedExtent struct {
	Extent
	Message int // its position in Publish.Payload
}

// Spelling is the string from which a reading was converted.
type Spelling struct {
	Sensor string
	// Form is the string, in which canonicalMark replaces the usual digits of the value. The strings of a sensor then share one form.
	Form string
}

const canonicalMark = "\x01"

// addSpelling follows the conversion of a string. names may be nil.
func (m *Message) addSpelling(sensor string, v Value, text []byte, names *intern) {
	var buf [wordingBytesMax + len(canonicalMark)]byte
	form := bytes.TrimSpace(text)
	if rest, usual := bytes.CutPrefix(form, v.AppendJSON(buf[:0])); usual {
		form = append(append(buf[:0], canonicalMark...), rest...)
	}
	s := Spelling{Sensor: sensor, Form: canonicalMark}
	switch {
	case string(form) == canonicalMark:
	case names != nil:
		s.Form = names.string(form)
	default:
		s.Form = string(form)
	}
	m.Spellings = append(m.Spellings, s)
}

// spellingBits of the value of a HintSpelling select readings. The bits above them count groups of that many readings.
const spellingBits = 48

const spellingPrefix = statusSeparator + string(HintSpelling) + textSeparator

// AddHints appends the Extents and Spellings of a message to its readings, which must be complete.
func (m *Message) AddHints() {
	values := len(m.Readings)
	add := func(key string, n int64) {
		if len(m.Readings) < SensorsMax {
			m.Readings = append(m.Readings, Reading{key, Value{Kind: KindInt64, Mantissa: n}})
		}
	}
	for _, x := range m.Extents {
		add(x.Name+statusSeparator+string(x.Hint), int64(x.Length))
	}
	first, next := len(m.Readings), 0
	for _, s := range m.Spellings {
		i := slices.IndexFunc(m.Readings[next:values], func(r Reading) bool { return r.Sensor == s.Sensor })
		if i < 0 { // its quality is not good
			continue
		}
		next += i
		group, bit := int64(next/spellingBits), int64(1)<<(next%spellingBits)
		shared := slices.IndexFunc(m.Readings[first:], func(r Reading) bool {
			return r.Sensor[len(spellingPrefix):] == s.Form && r.Value.Mantissa>>spellingBits == group
		})
		switch {
		case shared >= 0:
			m.Readings[first+shared].Value.Mantissa |= bit
		case s.Form == canonicalMark: // the usual case needs no allocation
			add(spellingPrefix+canonicalMark, group<<spellingBits|bit)
		default:
			add(spellingPrefix+s.Form, group<<spellingBits|bit)
		}
	}
}

// SpelledPositions yields the positions in its message of the readings that the value of a HintSpelling selects.
func SpelledPositions(hint Value) func(yield func(int) bool) {
	return func(yield func(int) bool) {
		first := int(uint64(hint.Mantissa)>>spellingBits) * spellingBits
		for rest := uint64(hint.Mantissa) & (1<<spellingBits - 1); rest != 0; rest &= rest - 1 {
			if !yield(first + bits.TrailingZeros64(rest)) {
				return
			}
		}
	}
}

// Spelled returns the string that a value was made of. The empty form gives its usual digits.
func Spelled(form string, v Value) string {
	if rest, usual := strings.CutPrefix(form, canonicalMark); usual || form == "" {
		return string(v.AppendJSON(nil)) + rest
	}
	return form
}

// NumberIn reads a text of a sensor that is known to be numeric, so leading zeros and a plus sign mark no identifier.
func NumberIn(text string) (Value, bool) {
	unsigned := strings.TrimLeft(text, "+-")
	if significant := strings.TrimLeft(unsigned, "0"); len(text)-len(unsigned) <= 1 && digits(bytesOf(unsigned), 0) > 0 {
		if digits(bytesOf(significant), 0) == 0 {
			significant = "0" + significant
		}
		text = strings.TrimPrefix(text[:len(text)-len(unsigned)], "+") + significant
	}
	v, _, means := readWording(bytesOf(text))
	return v, means == meansReading
}

// IsHint reports whether a key is that of a hint.
func (k Key) IsHint() bool {
	return k.Status == HintList || k.Status == HintKeyedList || k.Status == HintEnd || k.Status == HintSpelling
}

// CountValues returns the number of readings without the hints.
func (m *Message) CountValues() int {
	n := len(m.Readings)
	for n > 0 && len(m.Extents)+len(m.Spellings) > 0 && ParseKey(m.Readings[n-1].Sensor).IsHint() {
		n--
	}
	return n
}
