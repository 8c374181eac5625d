package datafile

import (
	"cmp"
	"math"
	"regexp"
	"slices"
	"strings"
)

// levels are the first measurements of a row, NaN where it has none.
type levels [5]float64

func levelsOf(cells [][]byte, columns []int) (l levels) {
	for n, i := range columns {
		x, ok := looseFloat(string(cellAt(cells, i)))
		if l[n] = x; !ok {
			l[n] = math.NaN()
		}
	}
	return l
}

// turn is a row as turns remembers it.
type turn struct {
	cell      uint64
	successor uint64 // the cell that followed
	levels    levels
	repeated  bool // the row before it had the same cell
}

// turns tells interleaved series that never share a time from a state. A state lasts, and measurements continue from
// the previous row. Series take turns, and each continues from its own last row.
type turns struct {
	last map[uint64]turn    // by device and sensor
	left map[[2]uint64]turn // the last row of each cell, by device and sensor

	changes, brief     int // changes of the cell, and those after a single row
	returns, inOrder   int // changes from a cell seen before, and those to the same successor
	fromOwn, fromOther levels
}

func newTurns() *turns { return &turns{last: map[uint64]turn{}, left: map[[2]uint64]turn{}} }

func (t *turns) add(series, cell uint64, now levels) {
	prev, ok := t.last[series]
	t.last[series] = turn{cell: cell, levels: now, repeated: ok && prev.cell == cell}
	if !ok || prev.cell == cell {
		return
	}
	if t.changes++; !prev.repeated {
		t.brief++
	}
	key := [2]uint64{series, prev.cell}
	if earlier, ok := t.left[key]; ok {
		if t.returns++; earlier.successor == cell && !prev.repeated {
			t.inOrder++
		}
	}
	prev.successor = cell
	t.left[key] = prev
	own, ok := t.left[[2]uint64{series, cell}]
	for n, x := range now {
		if a, b := math.Abs(x-own.levels[n]), math.Abs(x-prev.levels[n]); ok && !math.IsNaN(a+b) {
			t.fromOwn[n] += a
			t.fromOther[n] += b
		}
	}
}

type timedRow struct {
	micros int64
	series uint64
	cells  []uint64
	levels levels
}

// earliestRows keeps the scanKeysMax earliest rows, so that turns are found in any row order.
type earliestRows struct {
	rows    []timedRow
	trimmed bool
}

func (e *earliestRows) wants(micros int64) bool {
	return !e.trimmed || micros < e.rows[scanKeysMax-1].micros
}

func (e *earliestRows) add(row timedRow) {
	if e.rows = append(e.rows, row); len(e.rows) == 2*scanKeysMax {
		e.trim()
		e.trimmed = true
	}
}

func (e *earliestRows) trim() {
	slices.SortStableFunc(e.rows, func(a, b timedRow) int { return cmp.Compare(a.micros, b.micros) })
	e.rows = e.rows[:min(len(e.rows), scanKeysMax)]
}

// replay passes the rows to the turns of each column in time order. values are the columns of the levels.
func (e *earliestRows) replay(columns []variation, values []int) {
	e.trim()
	for n, v := range columns {
		own := slices.Index(values, v.column)
		for _, row := range e.rows {
			if own >= 0 {
				row.levels[own] = math.NaN()
			}
			v.turns.add(row.series, row.cells[n], row.levels)
		}
	}
}

// alternates reports whether a cell often lasts for one row only.
func (t *turns) alternates() bool { return t.brief > 0 && t.brief*3 >= t.changes }

// rotates reports whether the cells follow each other in a fixed order, as when a logger polls its inputs.
func (t *turns) rotates() bool { return t.returns >= 8 && t.inOrder*10 >= t.returns*9 }

// separates reports whether most measurements stay much closer to the last row with their cell than to the previous row.
func (t *turns) separates() bool {
	votes := 0
	for n, other := range t.fromOther {
		if other > 5*t.fromOwn[n] {
			votes++
		} else if t.fromOwn[n] > 0 {
			votes--
		}
	}
	return votes > 0
}

// tagPattern matches names such as TI101, FT-20.PV and plant/flow.
var tagPattern = regexp.MustCompile(`^\S*(\pL\pL[-_]?\d\d|[\pL\d][./\\:]\pL)\S*$`)

// interleaves reports whether a column names series that take turns.
func (d *decider) interleaves(v variation) bool {
	c, name, t := &d.p.columns[v.column], d.names[v.column], v.turns
	values := d.measurements(v.column)
	switch {
	case len(values) == 0 || c.filled()*10 < d.p.n*9 || c.switches > 0 && c.switches == c.texts:
		return false
	case c.texts == 0:
		return d.numbersValue(v.column) && t.alternates() && t.separates() || d.numbersSources(v)
	case len(values) == 1 && d.role(IsSensor) < 0 && v.column < values[0]:
		// Any two of these suffice.
		tags, generic := d.mostly(v.column, tagPattern.MatchString), d.valueColumn() >= 0
		recurs := t.alternates() && (t.returns > 0 || !c.many && len(c.values) < int(c.filled()))
		if tags && generic || recurs && (tags || generic) {
			return true
		}
	}
	named := identifies(name) || nameIs(name, placeNames) || len(values) == 1 && nameIs(name, sensorNames)
	return t.alternates() && (t.separates() || named && t.returns > 0 || t.rotates() && !d.namesPeriods(v.column))
}

// mayNumberSources reports whether a column has a few recurring integers, and either the name of a source or a place
// before the measurements.
func (d *decider) mayNumberSources(i int) bool {
	c := &d.p.columns[i]
	if !c.whole || c.many || int64(2*len(c.values)) > c.filled() {
		return false
	}
	if stem := stemOf(d.names[i], keyWords); len(stem) > 0 && slices.Contains(numberedSourceNames, stem[len(stem)-1]) || namesSeries(d.names[i]) {
		return true
	}
	for k := range i {
		if !d.used(k) && d.numeric(k) && d.why(k) == "" {
			return false
		}
	}
	return c.most > 1
}

// numbersSources reports whether integers number sources that take turns. The less the name suggests it, the more evidence
// is required, because a coarse measurement also predicts the values beside it.
func (d *decider) numbersSources(v variation) bool {
	t, name := v.turns, d.names[v.column]
	if !d.mayNumberSources(v.column) || !t.alternates() || t.returns == 0 {
		return false
	}
	radio := slices.ContainsFunc(d.names, func(n string) bool { return hasWord(n, []string{"rssi", "snr"}) })
	switch stem := strings.Join(stemOf(name, keyWords), ""); {
	case slices.Contains(numberedSourceNames, stem): // Pin is also an input power, and a radio hops between channels
		return t.separates() || t.rotates() && !radio || stem == "node" || stem == "mote" || stem == "slave"
	case namesSeries(name) || hasWord(name, numberedSourceNames) || hasWord(name, keyWords) || nameIs(name, placeNames):
		return t.separates()
	}
	return t.rotates() && t.separates() && t.fromOwn != levels{} && !d.namesPeriods(v.column)
}

// namesPeriods reports whether a column may rotate because the calendar does, as weekdays and shifts do.
func (d *decider) namesPeriods(i int) bool {
	return len(d.times) == 1 && d.times[0].best().grain >= hour && len(d.p.columns[i].values) <= 24
}

// numbersValue reports whether integers precede a lone column named "value", as register addresses do.
func (d *decider) numbersValue(i int) bool {
	c := &d.p.columns[i]
	return c.whole && !c.many && c.most > 1 && i < d.valueColumn() && len(d.measurements(i)) == 1
}

var listMember = regexp.MustCompile(`^(.+)\.\d+\.([^.]+)$`)

// listOf returns the array of {type, value} objects in which a column is a type, or "".
func (d *decider) listOf(i int) string {
	m := listMember.FindStringSubmatch(d.names[i])
	if m == nil || d.f.Kind != KindJSON && d.f.Kind != KindNDJSON || !nameIs(m[2], slices.Concat(sensorNames, tagNames, []string{"id", "n"})) {
		return ""
	}
	return strings.TrimPrefix(d.f.Records+"."+m[1]+"[]", ".")
}
