package membership

import (
	"cmp"
	"context"
	"math"
	"slices"
)

// Period is a range of times in microseconds. To is exclusive; math.MinInt64 and math.MaxInt64 are open.
type Period struct{ From, To int64 }

// Periods ascend, and do not touch. Nil means that the dates of a device limit nothing, unlike an empty list.
type Periods []Period

var always = Period{math.MinInt64, math.MaxInt64}

// Contains reports whether data with a time may be read.
func (p Periods) Contains(time int64) bool {
	return p == nil || slices.ContainsFunc(p, func(x Period) bool { return time >= x.From && time < x.To })
}

// Current returns the beginning of the period that has not ended, or math.MaxInt64 if there is none.
func (p Periods) Current() int64 {
	switch {
	case p == nil:
		return math.MinInt64
	case len(p) == 0 || p[len(p)-1].To != math.MaxInt64:
		return math.MaxInt64
	}
	return p[len(p)-1].From
}

// Within returns the parts of a range that may be read.
func (p Periods) Within(from, to int64) (parts []Period) {
	if p == nil {
		return []Period{{from, to}}
	}
	for _, x := range p {
		if part := (Period{max(from, x.From), min(to, x.To)}); part.From < part.To {
			parts = append(parts, part)
		}
	}
	return parts
}

// union sorts and joins periods in place.
func union(list Periods) Periods {
	slices.SortFunc(list, func(a, b Period) int { return cmp.Compare(a.From, b.From) })
	out := list[:0]
	for _, x := range list {
		if n := len(out) - 1; n >= 0 && x.From <= out[n].To {
			out[n].To = max(out[n].To, x.To)
		} else {
			out = append(out, x)
		}
	}
	return out
}

type viewerKey struct{}

// WithViewer returns a context whose queries read only the periods of some groups. Without groups, they read everything.
func WithViewer(ctx context.Context, groups []string) context.Context {
	return context.WithValue(ctx, viewerKey{}, groups)
}

// Viewer returns the groups of WithViewer, or nil.
func Viewer(ctx context.Context) []string {
	groups, _ := ctx.Value(viewerKey{}).([]string)
	return groups
}
