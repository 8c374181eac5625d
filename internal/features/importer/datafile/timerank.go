package datafile

import (
	"slices"
	"strings"
)

// eliminate applies criteria in their order. Each removes the entries that another one beats, unless none would remain.
func eliminate[T any](list []*T, criteria ...func(a, b *T) bool) []*T {
	for _, beats := range criteria {
		rest := slices.DeleteFunc(slices.Clone(list), func(b *T) bool {
			return slices.ContainsFunc(list, func(a *T) bool { return a != b && beats(a, b) })
		})
		if len(rest) > 0 {
			list = rest
		}
	}
	return list
}

// rankLayouts keeps the best ways to read one candidate.
func rankLayouts(layouts []*layout) []*layout {
	limit := horizon()
	return eliminate(layouts,
		// Unix times are hardly ever all valid dates such as 2026012322.
		func(a, b *layout) bool { return a.clock.unit == unitDigits && a.read > 0 && a.read*10 >= b.plausible*9 },
		// A counter may pass through the range of spreadsheet dates.
		func(a, b *layout) bool { return !isAuto(b.clock.unit) && b.plausible*10 < a.read*9 },
		func(a, b *layout) bool { return a.plausible > b.plausible },
		// 1.2.2026 has the day first, unless that is impossible.
		func(a, b *layout) bool { return a.clock.order == "" && b.clock.order == orderMDY },
		func(a, b *layout) bool { return a.latest.time <= limit && b.latest.time > limit },
		hasSmallerGaps,
		func(a, b *layout) bool { return a.clock.order == "" && b.clock.order != "" },
		func(a, b *layout) bool { return a.disorder() == 0 && b.disorder() > 0 && a.gap() <= b.gap() },
	)
}

// hasSmallerGaps detects swapped parts of a date, which turn a step of a day into a month or a year. The first days of
// January and the firsts of the months are equally regular, and remain tied.
func hasSmallerGaps(a, b *layout) bool {
	return a.gap()*4 < b.gap() && (b.withinMonth || !a.withinMonth)
}

// rank keeps the best candidates. Several remain only if they are tied.
func rank(candidates []*candidate) []*candidate {
	return eliminate(candidates,
		func(a, b *candidate) bool { return a.best().plausible*3 > b.best().plausible*4 },
		func(a, b *candidate) bool {
			return !a.anonymous() && b.anonymous() && !isAbsoluteFormOf(a, b) && !isAbsoluteFormOf(b, a)
		},
		func(a, b *candidate) bool {
			return !a.name.secondary && b.name.secondary && a.best().changes()*2 >= min(b.best().changes(), 1)
		},
		isFinerFormOf,
		isAbsoluteFormOf,
		func(a, b *candidate) bool {
			return a.best().changes() > 0 && b.best().changes() == 0 && !a.name.secondary
		},
		ticksWithRows,
		func(a, b *candidate) bool { return a.name.rank < b.name.rank },
		ownsClock,
		func(a, b *candidate) bool { return a.best().plausible > b.best().plausible },
		func(a, b *candidate) bool { return a.best().ordered() && !b.best().ordered() },
		func(a, b *candidate) bool { return a.best().regular > 2*b.best().regular+1 },
		func(a, b *candidate) bool {
			return a.best().sum == b.best().sum && slices.Compare(a.columns, b.columns) < 0
		},
	)
}

// ticksWithRows reports whether a advances steadily with every row, while b repeats the last time of a slower instrument.
// A column that is plainly named the time is not replaced, because its rows may be several readings of one measurement.
func ticksWithRows(a, b *candidate) bool {
	x, y := a.best(), b.best()
	steady := x.disorder() == 0 && x.changes() == x.read-1 && x.regular*2 > x.read
	plain := len(b.columns) > 1 || nameIs(strings.Trim(b.template, "{}"), timeNames)
	return steady && !plain && !a.name.secondary && y.changes()*3 <= x.changes()*2 && samePeriod(x, y)
}

// ownsClock reports whether two dates share a time of day that directly follows the date of a.
func ownsClock(a, b *candidate) bool {
	return slices.Equal(a.columns[1:], b.columns[1:]) && len(a.columns) > 1 && a.columns[1] == a.columns[0]+1
}

// anonymous reports whether only the size of its numbers suggests that a candidate is a time.
func (c *candidate) anonymous() bool { return c.name.rank == rankUnnamed && c.best().numbers > 0 }

// absolute reports whether a candidate needs no time zone.
func (c *candidate) absolute() bool { return c.name.utc || c.best().zoned*2 > c.best().read }

// credible reports whether a candidate can be the time. Numbers that no name declares as one must behave like a clock.
func (c *candidate) credible() bool {
	e := c.best()
	if c.anonymous() {
		return e.plausible == e.read && e.earliest.time >= epochMin*second && e.changes() > 0 && e.ordered()
	}
	return e.plausible > 0
}

// supersedes decides between two candidates of which one has the columns of the other, and more.
func supersedes(a, b *candidate) bool {
	improves := func(long, short *candidate) bool {
		l, s := long.best(), short.best()
		if long.tentative {
			return l.changes() > s.changes() && l.disorder() <= s.disorder()
		}
		return l.plausible*10 >= s.plausible*9 || l.plausible > 0 && long.clocked
	}
	return a.extends(b) && improves(a, b) || b.extends(a) && !improves(b, a)
}

func (c *candidate) extends(other *candidate) bool {
	return len(c.columns) > len(other.columns) && !slices.ContainsFunc(other.columns, func(i int) bool { return !slices.Contains(c.columns, i) })
}

// samePeriod reports whether two layouts begin and end together, apart from a zone and a missing time of day.
func samePeriod(a, b *layout) bool {
	return abs(a.earliest.time-b.earliest.time) < margin && abs(a.latest.time-b.latest.time) < margin
}

// isFinerFormOf reports whether b is a without its last parts.
func isFinerFormOf(a, b *candidate) bool {
	x, y := a.best(), b.best()
	lossy := y.grain == day || len(b.columns) > 2 || x.changes() > y.changes()
	return samePeriod(x, y) && x.grain < y.grain && y.grain >= minute && lossy && (!a.name.secondary || b.name.secondary)
}

// isAbsoluteFormOf reports whether b is a in local time. Offsets are multiples of 15 minutes.
func isAbsoluteFormOf(a, b *candidate) bool {
	shift := abs(a.best().earliest.time-b.best().earliest.time) + minute
	return a.absolute() && !b.absolute() && samePeriod(a.best(), b.best()) && shift%(15*minute) < 2*minute &&
		a.best().changes()*2 >= b.best().changes()
}

// corroborate settles the order of day and month by another candidate that is unambiguous.
func (c *candidate) corroborate(others []*candidate) {
	confirmed := func(l *layout) bool {
		return slices.ContainsFunc(others, func(o *candidate) bool {
			return len(o.layouts) == 1 && (samePeriod(l, o.best()) || l.clock.order == o.best().clock.order)
		})
	}
	c.layouts = eliminate(c.layouts, func(a, b *layout) bool { return confirmed(a) && !confirmed(b) })
}
