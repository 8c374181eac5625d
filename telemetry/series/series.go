package series

import (
	"bytes"
	"iter"
	"slices"
	"unicode"
	"unicode/utf8"
	"unsafe"

	"github.com/zeebo/xxh3"

	"github.com/sluice-iot/sluice/telemetry"
)

// Rule says what the labels of a series mean.
type Rule struct {
	DeviceLabels []string // the first one that a series has is its device
	Device       string   // the device of a series that has none of them; any text
	// Attributes are labels that describe the device. They become attributes of it and are not
	// in the names of sensors, so they must not be what tells two series of one device apart.
	Attributes []string
	// Unmatched, if not nil, receives the names and values of each series that has labels, but none of DeviceLabels.
	// They are valid during the call.
	Unmatched func(labels iter.Seq2[[]byte, []byte])
}

// Namer names one series at a time: Begin, Label for each label, then the questions. A text that it
// returns holds until the next question.
type Namer struct {
	rule     Rule
	fallback string // Rule.Device as an id

	text    []byte // metric, then names and values of labels
	metric  int    // where it ends in text
	labels  []label
	settled bool // labels are sorted, and what follows is theirs
	id      int  // position of the label that names the device, -1 for none
	prefix  []byte
	suffix  []byte // {label=value,...}, empty without labels
	sensor  []byte

	full      []byte // the name before it was shortened, or empty
	described bool   // see Describe

	device string // of the latest series that had one, whose label said from
	from   []byte
}

// label is the place of a label in Namer.text.
type label struct{ begin, value, end int }

// NewNamer returns a Namer for a rule.
func NewNamer(rule Rule) *Namer {
	return &Namer{rule: rule, fallback: deviceID(rule.Device)}
}

// Begin starts a series of a metric or measurement. The Namer keeps no argument of any method.
func (n *Namer) Begin(metric []byte) {
	n.text = append(n.text[:0], metric...)
	n.metric = len(metric)
	n.labels = n.labels[:0]
	n.settled, n.described = false, false
}

// Label adds a label; the order does not matter. One without a value is none.
func (n *Namer) Label(name, value []byte) {
	if len(value) == 0 {
		return
	}
	begin := len(n.text)
	n.text = append(append(n.text, name...), value...)
	n.labels = append(n.labels, label{begin, begin + len(name), len(n.text)})
}

func (n *Namer) name(l label) []byte  { return n.text[l.begin:l.value] }
func (n *Namer) value(l label) []byte { return n.text[l.value:l.end] }

// Repeated returns the name of a label that the series has twice, "" for none.
func (n *Namer) Repeated() string {
	n.settle()
	for i := 1; i < len(n.labels); i++ {
		if bytes.Equal(n.name(n.labels[i-1]), n.name(n.labels[i])) {
			return string(n.name(n.labels[i]))
		}
	}
	return ""
}

// Device is the id of the device.
func (n *Namer) Device() string {
	n.settle()
	if n.id < 0 {
		return n.fallback
	}
	if v := n.value(n.labels[n.id]); n.device == "" || !bytes.Equal(v, n.from) {
		n.from = append(n.from[:0], v...)
		n.device = deviceID(string(v))
	}
	return n.device
}

// Attributes adds those of the series to the message at hand.
func (n *Namer) Attributes(b *telemetry.Builder) {
	for _, l := range n.labels {
		if n.isAttribute(l) {
			b.Attribute(string(n.name(l)), string(n.value(l)))
		}
	}
}

func (n *Namer) isAttribute(l label) bool {
	return len(n.rule.Attributes) > 0 && slices.Contains(n.rule.Attributes, string(n.name(l)))
}

// Sensor is the name of the sensor for a field of the series, nil where a series is but one number.
func (n *Namer) Sensor(field []byte) string {
	n.settle()
	n.sensor = append(n.sensor[:0], n.prefix...)
	s := n.sensor
	// Behind a dot in the measurement, its last part would read as a field.
	if field != nil && (string(field) != "value" || bytes.IndexByte(n.prefix, '.') >= 0) {
		s = escape(append(s, '.'), field, '.')
	}
	s = append(s, n.suffix...)
	if n.full = n.full[:0]; len(s) > telemetry.NameBytesMax {
		n.full = append(n.full, s...)
		s = shorten(s, telemetry.NameBytesMax)
	}
	n.sensor = s
	return unsafe.String(unsafe.SliceData(s), len(s))
}

// settle finds what all questions about a series need.
func (n *Namer) settle() {
	if n.settled {
		return
	}
	n.settled = true
	slices.SortStableFunc(n.labels, func(a, b label) int { return bytes.Compare(n.name(a), n.name(b)) })
	n.id = -1
	best := len(n.rule.DeviceLabels)
	for i, l := range n.labels {
		for rank, name := range n.rule.DeviceLabels[:best] {
			if string(n.name(l)) == name {
				best, n.id = rank, i
				break
			}
		}
	}
	if n.id < 0 && len(n.labels) > 0 && n.rule.Unmatched != nil {
		n.rule.Unmatched(n.eachLabel)
	}
	n.prefix = escape(n.prefix[:0], n.text[:n.metric], '{')
	n.suffix = n.suffix[:0]
	for i, l := range n.labels {
		if i == n.id || n.isAttribute(l) {
			continue
		}
		between := byte(',')
		if len(n.suffix) == 0 {
			between = '{'
		}
		n.suffix = append(escape(append(n.suffix, between), n.name(l), '='), '=')
		n.suffix = escape(n.suffix, n.value(l), ',')
	}
	if len(n.suffix) > 0 {
		n.suffix = append(n.suffix, '}')
	}
}

func (n *Namer) eachLabel(yield func(name, value []byte) bool) {
	for _, l := range n.labels {
		if !yield(n.name(l), n.value(l)) {
			return
		}
	}
}

// deviceID is telemetry.DeviceIDOf for names of any length.
func deviceID(name string) string {
	id := telemetry.DeviceIDOf(name)
	if len(id) > telemetry.DeviceIDBytesMax {
		id = string(shorten([]byte(id), telemetry.DeviceIDBytesMax))
	}
	return id
}

// hashDigits end a shortened name.
const hashDigits = 16

// shorten cuts a name to at most most bytes, with a hash of the whole at the end.
func shorten(name []byte, most int) []byte {
	hash := xxh3.Hash(name)
	end := most - hashDigits - len("~")
	for !utf8.RuneStart(name[end]) {
		end--
	}
	name = append(name[:end], '~')
	for shift := 60; shift >= 0; shift -= 4 {
		name = append(name, "0123456789abcdef"[hash>>shift&15])
	}
	return name
}

// escape appends text with everything as ~ and two hexadecimal digits that no name may have or that
// would be taken for something else: special, { where a field ends, and a ~ before such digits.
func escape(dst, text []byte, special byte) []byte {
	from := 0
	for i := 0; i < len(text); {
		c := text[i]
		if c > ' ' && c < '{' && c != special || c == ' ' {
			i++
			continue
		}
		size, bad := 1, true
		switch {
		case c == special, c < ' ', c == 0x7f:
		case c == '~':
			bad = i+2 < len(text) && upperHex(text[i+1]) && upperHex(text[i+2])
		case c == '{':
			bad = special == '.'
		case c >= utf8.RuneSelf:
			var r rune
			r, size = utf8.DecodeRune(text[i:])
			bad = r == utf8.RuneError && size == 1 || unicode.IsControl(r)
		default:
			bad = false
		}
		if bad {
			dst = append(dst, text[from:i]...)
			for _, b := range text[i : i+size] {
				dst = append(dst, '~', upperHexDigits[b>>4], upperHexDigits[b&15])
			}
			from = i + size
		}
		i += size
	}
	return append(dst, text[from:]...)
}

const upperHexDigits = "0123456789ABCDEF"

func upperHex(c byte) bool { return c-'0' <= 9 || c-'A' <= 5 }
