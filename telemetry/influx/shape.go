package influx

import (
	"bytes"
	"slices"

	"github.com/sluice-iot/sluice/telemetry"
	"github.com/sluice-iot/sluice/telemetry/series"
)

// Lines beyond these limits are not plain.
const (
	keyBytesMax    = 1024 // keeps tags within the limits of attributes
	shapeFieldsMax = 256  // bounds the search for an unexpected field
)

// cachedMax bounds the shapes and fields that a Reader remembers, to about a megabyte with usual names.
const cachedMax = 8192

// nameBytes are the bytes that need no escape anywhere in a line.
var nameBytes = func() (plain [256]bool) {
	for c := '!'; c <= '~'; c++ {
		plain[c] = c != ',' && c != '=' && c != '\\'
	}
	return plain
}()

func nameEnd(text []byte, i int) int {
	for i < len(text) && nameBytes[text[i]] {
		i++
	}
	return i
}

// seriesKey is the measurement and the tags of a plain line.
type seriesKey struct {
	text        []byte
	measurement int // its length
	tags        []tag
}

// tag locates a tag in seriesKey.text.
type tag struct{ name, value, end int }

// split reads the key at the beginning of a line, and reports whether it is plain.
func (k *seriesKey) split(line []byte) bool {
	end := nameEnd(line, 0)
	k.measurement, k.tags = end, k.tags[:0]
	for end < len(line) && line[end] == ',' {
		name, equals := end+1, nameEnd(line, end+1)
		if equals == name || equals == len(line) || line[equals] != '=' {
			return false
		}
		if end = nameEnd(line, equals+1); end == equals+1 {
			return false
		}
		k.tags = append(k.tags, tag{name, equals + 1, end})
	}
	k.text = line[:end]
	return k.measurement > 0 && line[0] != '#' && end <= keyBytesMax && end < len(line) && line[end] == ' '
}

func (k *seriesKey) name(i int) []byte { return k.text[k.tags[i].name : k.tags[i].value-1] }

func (k *seriesKey) begin(n *series.Namer) {
	n.Begin(k.text[:k.measurement])
	for i, t := range k.tags {
		n.Label(k.name(i), k.text[t.value:t.end])
	}
}

// shape is shared by the lines whose keys differ only in the device and in the values of attributes, and which therefore
// have the same sensors.
type shape struct {
	device     int   // position among the tags; -1 if none names the device
	attributes []int // positions, in the order of their names
	fields     []shapeField
	line       int // counts the lines
}

type shapeField struct {
	token  string // the name and the equals sign
	sensor string
	line   int // the latest that had this field
}

func (f *shapeField) begins(text []byte) bool {
	return len(text) >= len(f.token) && string(text[:len(f.token)]) == f.token
}

// describe sets the attributes of a message, and its device if a tag names it.
func (s *shape) describe(k *seriesKey, m *telemetry.Message) bool {
	text := string(k.text) // one allocation for all
	for _, i := range s.attributes {
		t := k.tags[i]
		m.Attributes = append(m.Attributes, telemetry.Attribute{Key: text[t.name : t.value-1], Value: text[t.value:t.end]})
	}
	if s.device >= 0 {
		t := k.tags[s.device]
		m.Device = telemetry.DeviceIDOf(text[t.value:t.end])
	}
	return len(m.Device) <= telemetry.DeviceIDBytesMax
}

// shapes caches the sensor names of one body.
type shapes struct {
	rule      series.Rule
	namer     *series.Namer
	known     map[string]*shape // by signature; nil for a key that is not plain
	cached    int
	signature []byte // a key without the values of the device and of attributes
	named     bool   // namer has the current key
}

func newShapes(rule series.Rule) shapes {
	rule.Unmatched = nil
	return shapes{rule: rule, namer: series.NewNamer(rule), known: map[string]*shape{}}
}

// of returns the shape of a key, or nil if its lines are not plain.
func (c *shapes) of(k *seriesKey) *shape {
	device, labels := -1, c.rule.DeviceLabels
	for i := 0; i < len(k.tags) && len(labels) > 0; i++ {
		if rank := indexOf(labels, k.name(i)); rank >= 0 {
			device, labels = i, labels[:rank]
		}
	}
	signature := c.signature[:0]
	signature = append(signature, k.text[:k.measurement]...)
	for i, t := range k.tags {
		if i == device || indexOf(c.rule.Attributes, k.name(i)) >= 0 {
			t.end = t.value
		}
		signature = append(signature, k.text[t.name-1:t.end]...)
	}
	c.signature, c.named = signature, false
	if c.cached >= cachedMax {
		clear(c.known)
		c.cached = 0
	}
	s, ok := c.known[string(signature)]
	if !ok {
		s = c.newShape(k, device)
		c.known[string(signature)] = s
		c.cached++
	}
	return s
}

func indexOf(names []string, name []byte) int {
	for i := range names {
		if names[i] == string(name) {
			return i
		}
	}
	return -1
}

func (c *shapes) namerOf(k *seriesKey) *series.Namer {
	if !c.named {
		k.begin(c.namer)
		c.named = true
	}
	return c.namer
}

func (c *shapes) newShape(k *seriesKey, device int) *shape {
	if n := c.namerOf(k); n.Repeated() != "" || !telemetry.ValidDeviceID(n.Device()) {
		return nil
	}
	s := &shape{device: device}
	for i := range k.tags {
		switch name := k.name(i); {
		case string(name) == series.QualityField || len(name) > telemetry.NameBytesMax:
			return nil
		case indexOf(c.rule.Attributes, name) >= 0:
			s.attributes = append(s.attributes, i)
		}
	}
	slices.SortFunc(s.attributes, func(a, b int) int { return bytes.Compare(k.name(a), k.name(b)) })
	return s
}

// field returns the position in s of the field with which text begins, and adds the field if it is new.
func (c *shapes) field(s *shape, k *seriesKey, text []byte) (position int, plain bool) {
	end := nameEnd(text, 0)
	if end == 0 || end == len(text) || text[end] != '=' {
		return 0, false
	}
	for i := range s.fields {
		if s.fields[i].token == string(text[:end+1]) {
			return i, true
		}
	}
	sensor := c.namerOf(k).Sensor(text[:end])
	if _, shortened := series.ShortenedHash(sensor); shortened || len(s.fields) == shapeFieldsMax || string(text[:end]) == series.QualityField {
		return 0, false
	}
	both := string(text[:end+1]) + sensor // a copy, because the namer reuses its memory
	s.fields = append(s.fields, shapeField{token: both[:end+1], sensor: both[end+1:]})
	c.cached++
	return len(s.fields) - 1, true
}
