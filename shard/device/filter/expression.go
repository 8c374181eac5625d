package filter

import (
	"cmp"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/sluice-iot/sluice/telemetry"
)

// Bounds of an expression: it is evaluated for every device of every shard.
const (
	textBytesMax  = 4 << 10
	conditionsMax = 64
	depthMax      = 16
)

// Device is what an expression asks about one device.
type Device interface {
	ID() string
	Seen() (first, last int64)                    // receive times, microseconds
	Attribute(key string) (string, bool)          // false: it has none
	Worst() (severity float64, open bool)         // of its open anomalies
	State() string                                // one of States
	Measure(m Measure, now int64) (float64, bool) // false: it is not known
}

// Expression selects devices.
type Expression struct {
	root node
	uses
}

// Matches reports whether a device is selected.
func (e *Expression) Matches(d Device) bool { return e.root.matches(d) }

// Error says where an expression is not understood.
type Error struct {
	At   int // byte, from 1
	Text string
}

func (e *Error) Error() string { return fmt.Sprintf("where, character %d: %s", e.At, e.Text) }

// node is a part of an expression.
type node interface{ matches(Device) bool }

type (
	anyOf      []node
	allOf      []node
	not        struct{ of node }
	anomalous  struct{}
	exists     struct{ key string }
	comparison struct {
		of     field
		op     string // one of = != < <= > >=
		values []value
	}
	like struct {
		of     field
		pieces []string // between the stars
	}
)

// field is what is compared: a text or a number.
type field struct {
	kind    fieldKind
	key     string // of an attribute
	list    bool   // the attribute is an operator's, of which each item counts
	measure Measure
	now     int64 // microseconds, for a measure
}

type fieldKind int

const (
	fieldID fieldKind = iota
	fieldAttribute
	fieldFirstSeen
	fieldLastSeen
	fieldSeverity
	fieldState
	fieldMeasure
)

// value is a literal: a text, or a number (times are numbers of microseconds).
type value struct {
	text     string
	number   float64
	numeric  bool
	relative bool // a time before now
}

func (n anyOf) matches(d Device) bool {
	return slices.ContainsFunc(n, func(c node) bool { return c.matches(d) })
}

func (n allOf) matches(d Device) bool {
	return !slices.ContainsFunc(n, func(c node) bool { return !c.matches(d) })
}

func (n not) matches(d Device) bool { return !n.of.matches(d) }

func (anomalous) matches(d Device) bool {
	_, open := d.Worst()
	return open
}

func (n exists) matches(d Device) bool {
	_, ok := d.Attribute(n.key)
	return ok
}

func (n *comparison) matches(d Device) bool {
	for i := range n.values {
		if n.one(d, &n.values[i]) {
			return true
		}
	}
	return false
}

func (n *comparison) one(d Device, v *value) bool {
	if !n.of.list {
		return n.holds(n.of.compare(d, v))
	}
	text, ok := n.of.text(d)
	switch {
	case !ok:
		return n.holds(0, false)
	case n.op == "!=": // no item is equal
		return !someItem(text, func(item string) bool { c, ok := compareText(item, v); return ok && c == 0 })
	}
	return someItem(text, func(item string) bool { return n.holds(compareText(item, v)) })
}

// someItem reports whether something holds for an operator's attribute as a whole, or for one of its items.
func someItem(text string, holds func(string) bool) bool {
	for item := range telemetry.Items(text) {
		if holds(item) {
			return true
		}
	}
	return holds(text)
}

// holds judges the order of a field and a value.
func (n *comparison) holds(c int, ok bool) bool {
	if !ok {
		return n.op == "!="
	}
	switch n.op {
	case "=":
		return c == 0
	case "!=":
		return c != 0
	case "<":
		return c < 0
	case "<=":
		return c <= 0
	case ">":
		return c > 0
	default:
		return c >= 0
	}
}

// compare orders a device's field and a value; not ok when there is nothing to
// compare.
func (f *field) compare(d Device, v *value) (int, bool) {
	var have float64
	switch f.kind {
	case fieldFirstSeen, fieldLastSeen:
		first, last := d.Seen()
		if have = float64(first); f.kind == fieldLastSeen {
			have = float64(last)
		}
		if at, ok := d.(*DeviceAt); ok && v.relative {
			have -= float64(at.Now)
		}
	case fieldSeverity:
		have, _ = d.Worst()
	case fieldMeasure:
		var ok bool
		if have, ok = d.Measure(f.measure, f.now); !ok {
			return 0, false
		}
	default:
		text, ok := f.text(d)
		if !ok {
			return 0, false
		}
		return compareText(text, v)
	}
	return cmp.Compare(have, v.number), true
}

func compareText(text string, v *value) (int, bool) {
	if !v.numeric {
		return strings.Compare(text, v.text), true
	}
	have, err := strconv.ParseFloat(text, 64)
	return cmp.Compare(have, v.number), err == nil && have == have
}

func (f *field) text(d Device) (string, bool) {
	switch f.kind {
	case fieldID:
		return d.ID(), true
	case fieldState:
		return d.State(), true
	}
	return d.Attribute(f.key)
}

func (n *like) matches(d Device) bool {
	s, ok := n.of.text(d)
	if ok && n.of.list {
		return someItem(s, n.fits)
	}
	return ok && n.fits(s)
}

// Like reports whether a text matches a pattern, in which * stands for any text.
func Like(pattern, text string) bool { return (&like{pieces: strings.Split(pattern, "*")}).fits(text) }

func (n *like) fits(s string) bool {
	first, last := n.pieces[0], n.pieces[len(n.pieces)-1]
	if len(n.pieces) == 1 {
		return s == first
	}
	if !strings.HasPrefix(s, first) {
		return false
	}
	s = s[len(first):]
	for _, p := range n.pieces[1 : len(n.pieces)-1] {
		i := strings.Index(s, p) // the first place is as good as any later one
		if i < 0 {
			return false
		}
		s = s[i+len(p):]
	}
	return strings.HasSuffix(s, last)
}
