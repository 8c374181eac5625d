package sensor

import (
	"slices"

	"github.com/sluice-iot/sluice/store"
)

// spikeFactor times the previous value of a lifetime counter may be a misreading.
const spikeFactor = 2

// Outlines returns store.Expiry.Outline for some documents. It ignores their selections of devices, so a rollup
// also serves the declaration that its device gets later.
func Outlines(texts map[string]string) func(series string) store.Outline {
	all := compile(texts)
	return func(series string) (o store.Outline) {
		var matching []*compiled
		for _, d := range all {
			if !d.Matches(series) {
				continue
			}
			matching = append(matching, d)
			o.Texts = o.Texts || d.Type == Discrete
			if hold := d.MaxHold(); hold > 0 && (o.MaxHold == 0 || hold < o.MaxHold) {
				o.MaxHold = hold
			}
		}
		if matching != nil {
			o.Separates = func(previous, next float64) bool {
				return slices.ContainsFunc(matching, func(d *compiled) bool { return d.separates(previous, next) })
			}
		}
		return o
	}
}

// separates reports whether totals need to know the time of a change.
func (d *Declaration) separates(previous, next float64) bool {
	low, high := min(previous, next), max(previous, next)
	switch {
	case previous == next, d.AllowsNone(low, high):
		return false
	case !d.AllowsAll(low, high), d.Type == Discrete:
		return true
	case d.Type == LifetimeCounter, d.ResetAt != "":
		return next < previous || next > spikeFactor*previous
	}
	return d.Type == ResettingCounter && next < previous
}
