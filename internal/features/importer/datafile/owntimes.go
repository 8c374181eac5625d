package datafile

import "slices"

// ownTimes detects trend exports in which each series has its own time column. It sets Column.Time and returns these
// times, or nil if the row has one time.
func (d *decider) ownTimes(candidates []*candidate) []*candidate {
	// "Server Time" is not secondary if it is one of several series that are all named.
	named := func(c *candidate) bool {
		i := slices.Max(c.columns)
		stem := stemOf(d.names[i], timeWords)
		return len(stem) > 0 && hasPrefix(wordsOf(cellAt(d.names, i+1)), stem) && d.p.columns[i+1].numbers > 0
	}
	times := slices.DeleteFunc(slices.Clone(candidates), func(c *candidate) bool {
		return c.anonymous() && !slices.Contains(timeNames, unnumbered(c.template)) || datesEvent(c, candidates[0]) || c.name.secondary && !(named(c) && named(candidates[0]))
	})
	times = eliminate(times, func(a, b *candidate) bool {
		return isAbsoluteFormOf(a, b) && !(named(a) && named(b))
	}, func(a, b *candidate) bool {
		return isFinerFormOf(a, b) && b.best().changes()+1 < b.best().read && !(named(a) && named(b))
	})
	if len(times) < 2 || shareClock(times) {
		return nil
	}
	slices.SortFunc(times, func(a, b *candidate) int { return slices.Max(a.columns) - slices.Max(b.columns) })
	values := slices.Concat(d.dataColumns(), d.skippedColumns())
	values = slices.DeleteFunc(values, func(i int) bool {
		constantText := !d.numeric(i) && !d.p.columns[i].varies() && !d.stateLike(i)
		return constantText || slices.ContainsFunc(candidates, func(c *candidate) bool { return slices.Contains(c.columns, i) })
	})
	slices.Sort(values)
	if len(values) == 0 || d.role(IsSensor) >= 0 || d.sensorColumn() >= 0 {
		return nil
	}
	owners := d.ownersByName(times, values)
	if owners == nil {
		owners = d.ownersByPosition(times, values)
	}
	if owners == nil {
		return nil
	}
	for i, c := range owners {
		if c != times[0] {
			d.f.Columns[i].Time = c.template
		}
	}
	return times
}

// shareClock reports whether two dates were combined with the same time of day, which can belong to one of them only.
func shareClock(times []*candidate) bool {
	clocks := map[int]bool{}
	for _, c := range times {
		clocks[c.columns[min(1, len(c.columns)-1)]] = true
	}
	return len(clocks) < len(times)
}

// datesEvent reports whether a candidate, such as boot_time, mostly stands still while the plain time of the row advances.
func datesEvent(c, row *candidate) bool {
	e := c.best()
	return row.name.rank < len(timeNames) && c.name.rank > row.name.rank && e.changes()*2 < min(e.read-1, row.best().changes())
}

// skippedColumns returns the columns that --map leaves out. They still show the structure of the file.
func (d *decider) skippedColumns() (columns []int) {
	for i := range d.names {
		if d.mappedToSkip(i) && d.why(i) == "" {
			columns = append(columns, i)
		}
	}
	return columns
}

// ownersByName pairs "Flow Time" with "Flow Value". Every time but the first must have a value.
func (d *decider) ownersByName(times []*candidate, values []int) map[int]*candidate {
	owners, longest := map[int]*candidate{}, map[int]int{}
	for n, c := range times {
		stem, found := stemOf(d.names[slices.Max(c.columns)], timeWords), false
		for _, i := range values {
			words := wordsOf(d.names[i])
			if len(stem) > longest[i] && (hasPrefix(words, stem) || hasSuffix(words, stem)) {
				owners[i], longest[i], found = c, len(stem), true
			}
		}
		if !found && n > 0 {
			return nil
		}
	}
	// A column between two of another series, or a bare "Quality", goes with its left neighbour.
	for _, i := range values {
		if left := owners[i-1]; owners[i] == nil && left != nil && owners[values[0]] != nil {
			owners[i] = left
		}
	}
	return owners
}

// ownersByPosition recognises repeated groups of a time and its values: the times have similar names, or the groups one size.
func (d *decider) ownersByPosition(times []*candidate, values []int) map[int]*candidate {
	owners, sizes := map[int]*candidate{}, make([]int, len(times))
	timeFirst := values[len(values)-1] > slices.Max(times[len(times)-1].columns)
	for _, i := range values {
		n, _ := slices.BinarySearchFunc(times, i, func(c *candidate, i int) int { return slices.Max(c.columns) - i })
		if timeFirst {
			n--
		}
		if n >= 0 {
			owners[i] = times[n]
			sizes[n]++
		}
	}
	alike := (d.f.Header > 0 || d.f.Kind != KindCSV) && !slices.ContainsFunc(times, func(c *candidate) bool {
		return unnumbered(d.names[c.columns[0]]) != unnumbered(d.names[times[0].columns[0]])
	})
	// In "time, temp, last_seen, rssi", the first time is that of the whole row.
	peers := !slices.ContainsFunc(times, func(c *candidate) bool { return c.name.rank != times[0].name.rank })
	named := !slices.ContainsFunc(times, func(c *candidate) bool { return c.name.rank == rankUnnamed })
	even := slices.Min(sizes) == slices.Max(sizes)
	if grouped := alike || peers && named || even && (peers || named); !grouped || slices.Min(sizes) == 0 {
		return nil
	}
	return owners
}
