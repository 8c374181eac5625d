package aggregate

import (
	"fmt"
	"slices"

	"github.com/sluice-iot/sluice/shard/device/attributes"
	"github.com/sluice-iot/sluice/telemetry"
)

// attributePast completes the history of one device's attributes after another: the first value of an attribute also covers
// the time before it.
type attributePast struct {
	e   *evaluator
	ids []string
	use func(device int, from int64, values []string)

	groups int // the index of the attribute with the groups, or -1

	device int
	times  []int64
	values []string // of all attributes, for each of times
}

func (p *attributePast) add(device int, from int64, values []string) {
	if device != p.device {
		p.flush()
	}
	p.device = device
	p.times = append(p.times, from)
	p.values = append(p.values, values...)
}

func (p *attributePast) flush() {
	if len(p.times) == 0 {
		return
	}
	width := len(p.values) / len(p.times)
	for i := range width {
		p.complete(i, width)
	}
	for n, from := range p.times {
		if row := p.values[n*width:][:width]; n == 0 || !slices.Equal(row, p.values[(n-1)*width:][:width]) {
			p.use(p.device, from, row)
		}
	}
	p.times, p.values = p.times[:0], p.values[:0]
}

// complete fills the gaps of one attribute.
func (p *attributePast) complete(attribute, width int) {
	first, nearest, distinct := len(p.values), "", 0
	for i := attribute; i < len(p.values); i += width {
		if v := p.values[i]; v != "" && v != attributes.Unknown && v != nearest {
			first = min(first, i)
			nearest = v
			distinct++
		}
	}
	if distinct > 0 {
		nearest = p.values[first]
		if attribute == p.groups {
			nearest = p.firstGroups(first, width)
		}
	}
	for i := attribute; i < len(p.values); i += width {
		switch v := &p.values[i]; {
		case *v == attributes.Unknown && !p.e.Historical:
			*v = nearest
			if n := i / width; distinct > 1 && p.times[n] < p.e.To && (n+1 == len(p.times) || p.times[n+1] > p.e.From) {
				p.assume(nearest)
			}
		case *v == "" && i < first:
			*v = nearest
		case *v != attributes.Unknown:
			nearest = *v
		}
	}
}

// enrollmentMicros is the time within which additions to groups count as one, because each takes a request of its own.
const enrollmentMicros = 3600e6

// firstGroups returns the groups that a device joined at first, which begin at an index of values.
func (p *attributePast) firstGroups(first, width int) string {
	groups := p.values[first]
	for i := first + width; i < len(p.values) && p.times[i/width]-enrollmentMicros < p.times[first/width]; i += width {
		next := slices.Collect(telemetry.Items(p.values[i]))
		for name := range telemetry.Items(groups) {
			if !slices.Contains(next, name) {
				return groups
			}
		}
		groups = p.values[i]
	}
	return groups
}

func (p *attributePast) assume(value string) {
	if list := &p.e.outcome.Assumptions; len(*list) <= assumptionsMax {
		*list = append(*list, fmt.Sprintf("device %s: its attribute history does not cover the time range, so some readings may wrongly count for %q: "+
			"--attributes-at reading (attributes_at=reading) lists them separately", p.ids[p.device], value))
	}
}
