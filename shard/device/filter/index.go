package filter

import (
	"slices"

	"github.com/sluice-iot/sluice/telemetry"
)

// Index finds the selectors that match a device. Those that require the ID, a group or an attribute to equal a text are found by
// a lookup, so their number does not affect the cost. The zero value is empty.
type Index struct {
	lookups []lookup
	others  []numbered
}

type numbered struct {
	number   int
	selector *Expression
}

// lookup has the selectors that require a value of one field.
type lookup struct {
	of      field
	byValue map[string][]numbered
}

// Add adds a selector under a number. nil matches all devices.
func (x *Index) Add(number int, selector *Expression) {
	entry := numbered{number, selector}
	var required *comparison
	if selector != nil {
		required = requiredEquality(selector.root)
	}
	if required == nil {
		x.others = append(x.others, entry)
		return
	}
	i := slices.IndexFunc(x.lookups, func(l lookup) bool { return l.of == required.of })
	if i < 0 {
		i = len(x.lookups)
		x.lookups = append(x.lookups, lookup{required.of, map[string][]numbered{}})
	}
	byValue := x.lookups[i].byValue
	for _, v := range required.values {
		byValue[v.text] = append(byValue[v.text], entry)
	}
}

// requiredEquality returns a comparison with texts that holds for every matching device, or nil.
func requiredEquality(n node) *comparison {
	switch n := n.(type) {
	case *comparison:
		numeric := slices.ContainsFunc(n.values, func(v value) bool { return v.numeric })
		if n.op == "=" && !numeric && (n.of.kind == fieldID || n.of.kind == fieldAttribute) {
			return n
		}
	case allOf:
		for _, part := range n {
			if c := requiredEquality(part); c != nil {
				return c
			}
		}
	}
	return nil
}

// Steps returns the number of lookups and selectors that Match needs for any device.
func (x *Index) Steps() int { return len(x.lookups) + len(x.others) }

// Match calls found at least once for each selector that matches a device.
func (x *Index) Match(d Device, found func(number int)) {
	try := func(candidates []numbered) {
		for _, c := range candidates {
			if c.selector == nil || c.selector.Matches(d) {
				found(c.number)
			}
		}
	}
	try(x.others)
	for i := range x.lookups {
		l := &x.lookups[i]
		text, ok := l.of.text(d)
		if !ok {
			continue
		}
		try(l.byValue[text])
		if !l.of.list {
			continue
		}
		for item := range telemetry.Items(text) {
			if item != text {
				try(l.byValue[item])
			}
		}
	}
}
