package state

import (
	"slices"
	"strconv"
	"strings"
)

// kind is what a value is; the numbers are part of the formats.
type kind byte

const (
	null   kind = iota // in a patch it removes; in a document it is only inside of arrays
	scalar             // a text, a number or a Boolean
	array              // a leaf as far as merging goes: replaced and compared whole
	object
)

// value is JSON with the stamps of its leaves. It does not change once it is made, so documents share what they have in common.
type value struct {
	kind    kind
	text    string   // of a scalar: its JSON
	members []member // of an object, by key; of an array, in their order and without keys
	stamp   *stamp   // of a leaf of a document
}

type member struct {
	key string // as in JSON, without the quotes
	*value
}

// stamp says when a leaf was written, and by whom.
type stamp struct {
	at     int64 // seconds
	writer string
}

// find returns the member of an object with a key, nil for none and for a value that is no object.
func (v *value) find(key string) *value {
	if v == nil || v.kind != object {
		return nil
	}
	if i, ok := slices.BinarySearchFunc(v.members, key, func(m member, key string) int { return strings.Compare(m.key, key) }); ok {
		return v.members[i].value
	}
	return nil
}

// merge is what a patch makes of old, which may be nil; nil if nothing is left. An object goes with its last member: nobody
// would report an empty one, and it would stay in the delta for ever.
func merge(old, patch *value, by *stamp) *value {
	switch {
	case patch.kind == null:
		return nil
	case patch.kind != object:
		leaf := *patch
		leaf.stamp = by
		return &leaf
	}
	var rest []member
	if old != nil && old.kind == object {
		rest = old.members
	}
	out := &value{kind: object, members: make([]member, 0, len(rest)+len(patch.members))}
	for _, p := range patch.members {
		for len(rest) > 0 && rest[0].key < p.key {
			out.members, rest = append(out.members, rest[0]), rest[1:]
		}
		var was *value
		if len(rest) > 0 && rest[0].key == p.key {
			was, rest = rest[0].value, rest[1:]
		}
		if v := merge(was, p.value, by); v != nil {
			out.members = append(out.members, member{p.key, v})
		}
	}
	if out.members = append(out.members, rest...); len(out.members) == 0 && len(patch.members) > 0 {
		return nil
	}
	return out
}

// difference is the part of desired that reported lacks or has otherwise, nil for none. Both may be nil.
func difference(desired, reported *value) *value {
	switch {
	case desired == nil:
		return nil
	case reported == nil:
		return desired
	case desired.kind != object || reported.kind != object:
		if equal(desired, reported) {
			return nil
		}
		return desired
	}
	var out []member
	for _, m := range desired.members {
		if d := difference(m.value, reported.find(m.key)); d != nil {
			out = append(out, member{m.key, d})
		}
	}
	if out == nil {
		return nil
	}
	return &value{kind: object, members: out}
}

func equal(a, b *value) bool {
	if a.kind != b.kind {
		return false
	}
	if a.text != b.text {
		return a.isNumber() && b.isNumber() && normal(a.text) == normal(b.text)
	}
	return slices.EqualFunc(a.members, b.members, func(x, y member) bool { return x.key == y.key && equal(x.value, y.value) })
}

func (v *value) isNumber() bool {
	return v.kind == scalar && (v.text[0] == '-' || v.text[0] >= '0' && v.text[0] <= '9')
}

// normal is the one way to write a number, without rounding it: a device that is asked for 21 may report 21.0 or 2.1e1.
func normal(number string) string {
	digits, power, _ := strings.Cut(strings.ToLower(number), "e")
	exponent, err := strconv.ParseInt(power, 10, 32)
	if power != "" && err != nil {
		return number
	}
	digits, negative := strings.CutPrefix(digits, "-")
	whole, fraction, _ := strings.Cut(digits, ".")
	all := strings.TrimLeft(whole+fraction, "0")
	if digits = strings.TrimRight(all, "0"); digits == "" {
		return "0"
	}
	if exponent += int64(len(all) - len(digits) - len(fraction)); negative {
		digits = "-" + digits
	}
	return digits + "e" + strconv.FormatInt(exponent, 10)
}

// size is the length of the JSON of v without white space.
func (v *value) size() int {
	switch v.kind {
	case null:
		return len("null")
	case scalar:
		return len(v.text)
	}
	n := max(2, 1+len(v.members)) // brackets and commas
	for _, m := range v.members {
		if n += m.size(); v.kind == object {
			n += len(m.key) + len(`"":`)
		}
	}
	return n
}

// appendJSON writes v, with leaf writing what is no object or array. A leaf without a stamp has that of what it is in.
func (v *value) appendJSON(b []byte, in *stamp, leaf func([]byte, *value, *stamp) []byte) []byte {
	if v.stamp != nil {
		in = v.stamp
	}
	if v.kind < array {
		return leaf(b, v, in)
	}
	brackets := "{}"
	if v.kind == array {
		brackets = "[]"
	}
	b = append(b, brackets[0])
	for i, m := range v.members {
		if i > 0 {
			b = append(b, ',')
		}
		if v.kind == object {
			b = append(append(append(b, '"'), m.key...), `":`...)
		}
		b = m.appendJSON(b, in, leaf)
	}
	return append(b, brackets[1])
}

func asState(b []byte, v *value, _ *stamp) []byte {
	if v.kind == null {
		return append(b, "null"...)
	}
	return append(b, v.text...)
}

func asMetadata(b []byte, _ *value, s *stamp) []byte {
	return append(strconv.AppendInt(append(b, `{"timestamp":`...), s.at, 10), '}')
}

func asWriters(b []byte, _ *value, s *stamp) []byte {
	b = strconv.AppendInt(append(b, `{"timestamp":`...), s.at, 10)
	return append(append(append(b, `,"writer":`...), quote(s.writer)...), '}')
}

// sections makes an object of those of the members that are there.
func sections(members ...member) *value {
	return &value{kind: object, members: slices.DeleteFunc(members, func(m member) bool { return m.value == nil })}
}
