package datafile

import (
	"encoding/binary"
	"maps"
	"slices"
	"strings"

	"github.com/zeebo/xxh3"
)

// variation is how a column changes within what would be stored as one series.
type variation struct {
	column    int
	varies    bool   // within one device and sensor
	conflicts int64  // sampled rows that differ in it from another row of the same time
	changes   int64  // from one row to the next
	restarts  int64  // changes at which the time goes back
	turns     *turns // in the earliest rows
}

// seriesScan looks for columns that distinguish series, in any row order and in bounded memory.
type seriesScan struct {
	columns       []variation
	series        map[uint64][]uint64 // hashes of the first cells, by device and sensor
	instants      map[uint64][]uint64 // hashes of the last cells, by series and time; only keys with key&mask == 0
	mask          uint64
	rows, repeats int64 // sampled rows, and those with the series and time of another

	prev            []uint64
	prevSeries      uint64
	begin, last     int64 // times of the current ascending run
	restarts, total int64
}

// scanKeysMax bounds each map of a seriesScan.
const scanKeysMax = 4096

func (s *seriesScan) add(series uint64, us int64, cells []uint64) {
	first := s.series[series]
	if first == nil && len(s.series) < scanKeysMax {
		s.series[series] = slices.Clone(cells)
	}
	continues := s.total > 0 && series == s.prevSeries
	restart := continues && us < s.begin+(s.last-s.begin)/2
	if restart {
		s.restarts++
	}
	if restart || !continues {
		s.begin = us
	}
	for i, cell := range cells {
		v := &s.columns[i]
		v.varies = v.varies || first != nil && first[i] != cell
		if continues && cell != s.prev[i] {
			if v.changes++; restart {
				v.restarts++
			}
		}
	}
	s.prev, s.prevSeries, s.last, s.total = append(s.prev[:0], cells...), series, us, s.total+1
	var b [8]byte
	s.addInstant(xxh3.HashSeed(binary.LittleEndian.AppendUint64(b[:0], uint64(us)), series), cells)
}

// addInstant samples by the hash of the time, so that rows of one time meet however far apart they are.
func (s *seriesScan) addInstant(key uint64, cells []uint64) {
	if key&s.mask != 0 {
		return
	}
	other := s.instants[key]
	if s.rows++; other != nil {
		s.repeats++
	}
	for i := range other {
		if other[i] != cells[i] {
			s.columns[i].conflicts++
		}
	}
	if s.instants[key] = append(other[:0], cells...); len(s.instants) > scanKeysMax {
		s.mask = s.mask<<1 | 1
		maps.DeleteFunc(s.instants, func(key uint64, _ []uint64) bool { return key&s.mask != 0 })
		// Earlier rows were sampled twice as often as later ones will be.
		s.rows, s.repeats = s.rows/2, s.repeats/2
		for i := range s.columns {
			s.columns[i].conflicts /= 2
		}
	}
}

// scanSeries reads the input to see how the columns vary.
func (d *decider) scanSeries(columns []int) (*seriesScan, error) {
	s := &seriesScan{series: map[uint64][]uint64{}, instants: map[uint64][]uint64{}}
	for _, i := range columns {
		s.columns = append(s.columns, variation{column: i, turns: newTurns()})
	}
	key := d.seriesKey()
	clock, err := d.f.clock()
	if err != nil {
		return nil, err
	}
	clock.zone = nil
	values := slices.DeleteFunc(d.measurements(-1), d.numbersValue)
	values = values[:min(len(values), len(levels{}))]
	var b []byte
	cells := make([]uint64, len(columns))
	var earliest earliestRows
	err = d.scan(func(r *record) {
		us := s.total
		if len(d.times) > 0 {
			b = appendParts(b[:0], d.times[0].parts, r.cells)
			if at, err := clock.micros(b, noSeries); err == nil {
				us = at
			} else if len(d.times) == 1 { // otherwise, only the first series has ended
				return
			}
		}
		if d.f.Newest {
			us = -us
		}
		for n, i := range columns {
			cells[n] = xxh3.Hash(cellAt(r.cells, i))
		}
		b = appendParts(b[:0], key, r.cells)
		series := xxh3.Hash(b)
		s.add(series, us, cells)
		if earliest.wants(us) {
			earliest.add(timedRow{us, series, slices.Clone(cells), levelsOf(r.cells, values)})
		}
	})
	earliest.replay(s.columns, values)
	return s, err
}

// seriesKey returns a template of the columns that are known to distinguish series.
func (d *decider) seriesKey() []part {
	key, _ := d.f.template("device", d.f.Device) // an error is reported when rows are read
	if d.f.Device == "" {
		key = nil
	}
	for i, c := range d.f.Columns {
		if c.Is == IsSensor || i == d.several || d.mappedToSkip(i) && d.p.columns[i].texts > 0 && !d.p.columns[i].many {
			key = append(key, part{column: -1, text: "\x00"}, part{column: i})
		}
	}
	return key
}

func (d *decider) mappedToSkip(i int) bool {
	return d.f.Columns[i].Is == IsSkip && d.f.Columns[i].Why == ""
}

// series refuses to merge the series that a column without a role distinguishes.
func (d *decider) series() error {
	suspects := d.freeWhere(d.suspect)
	if len(suspects) == 0 {
		return nil
	}
	s, err := d.scanSeries(suspects)
	if err != nil {
		return err
	}
	for _, v := range s.columns {
		d.p.columns[v.column].perDevice = !v.varies && len(s.series) < scanKeysMax
		if list := d.listOf(v.column); list != "" && v.varies {
			return d.unclear("column %s changes, so a position in its array is not one series: read the elements as rows with --records '%s'", shown(d.names[v.column]), shown(list))
		}
		reason := d.distinguishes(s, v)
		if reason == "" {
			continue
		}
		name := shown(d.names[v.column])
		if d.opt.Judge && (d.valueColumn() >= 0 || len(d.opt.Map) == 0) && len(d.measurements(v.column)) == 1 {
			d.f.Columns[v.column].Is = IsSensor
			d.note("column %s %s: it is read as the name of the sensor", name, reason)
			return nil
		}
		if d.tells(v.column) && !numbersSeries(d.names[v.column]) {
			reason += " (unless it is a part of the time, which a --time template can add)"
		}
		if err := d.unclear("column %s %s: specify its role with --device %[3]s, --map %[3]s=@sensor, or --map %[3]s=@skip; --map %[3]s=%[3]s stores it as a sensor", name, reason, argument(name)); err != nil {
			return err
		}
	}
	return nil
}

// argument quotes a name for a command line, if necessary.
func argument(name string) string {
	if !strings.ContainsAny(name, " '\"()[]{}<>|&;$`\\*?#!") {
		return name
	}
	return "'" + strings.ReplaceAll(name, "'", `'\''`) + "'"
}

// suspect reports whether a column varies like a name: any text, and integers where times repeat or the name suggests it.
func (d *decider) suspect(i int) bool {
	c, name := &d.p.columns[i], d.names[i]
	switch {
	case !c.varies() || i == d.several || i == d.valueColumn() || slices.Contains(d.typed, i) || slices.Contains(d.opt.Sensors, name):
		return false
	case d.f.Influx && slices.Contains(influxNames, name):
		return false
	case c.texts > c.numbers || c.mixed() && namesSeries(name):
		return (c.dated+c.both+c.clocked)*2 <= min(c.texts, datesRows)
	case nameIs(name, slices.Concat(yearNames, monthNames, monthDayNames, clockNames)) && !d.tells(i):
		return false
	case !c.whole || c.bools > 0 || len(d.times) != 1 || d.opt.Judge:
		return false
	}
	e := d.times[0].best()
	return numbersSeries(name) || d.repeatedID(i) || d.numbersValue(i) || d.mayNumberSources(i) || !c.many && (e.disorder() > 0 || d.tells(i))
}

// distinguishes returns the evidence that a column distinguishes series, or "".
func (d *decider) distinguishes(s *seriesScan, v variation) string {
	c, name, long := &d.p.columns[v.column], d.names[v.column], d.role(IsSensor) >= 0
	text := !c.whole || c.united > 0
	conflicts := v.conflicts > 0 && v.conflicts*3 >= s.repeats
	switch {
	case !v.varies || nameIs(name, besideNames) && plainName(name) != "unit" || d.hasStateValues(v.column) || hasWord(name, remarkWords):
	case hasWord(name, stateWords) && (!conflicts || s.repeats*3 < s.rows || len(d.measurements(v.column)) == 0):
	case !text && len(d.measurements(v.column)) == 0:
	case text && conflicts && long:
		return "distinguishes several series of one sensor"
	case conflicts && (text && s.repeats*10 >= s.rows || d.tells(v.column)):
		return "has several values for the same time, so it distinguishes series"
	case v.restarts > 0 && v.restarts*2 > v.changes && v.restarts*2 > s.restarts && v.changes*2 < s.total && (text || v.changes*4 < s.total):
		return "changes where the time starts again, so it distinguishes series"
	case text && namesSeries(name) || numbersSeries(name) || d.repeatedID(v.column):
		return "names several sources"
	case d.interleaves(v):
		return "seems to name series that take turns"
	}
	return ""
}

// repeatedID reports whether a column named id cannot be the number of the row.
func (d *decider) repeatedID(i int) bool {
	c := &d.p.columns[i]
	return plainName(d.names[i]) == "id" && !c.many && int64(2*len(c.values)) <= c.filled()
}

// namesSeries reports whether a column has a name such as station or TagID.
func namesSeries(name string) bool {
	stem := stemOf(name[strings.LastIndexByte(name, '.')+1:], keyWords)
	return nameIs(name, tagNames) || len(stem) == 1 && slices.Contains(sourceWords, strings.TrimSuffix(stem[0], "id"))
}

// numbersSeries is namesSeries for integers, which under the name "room" may be its temperature.
func numbersSeries(name string) bool {
	return namesSeries(name) && (hasWord(name, keyWords) || strings.HasSuffix(plainName(name), "id") || nameIs(name, tagNames) || nameIs(name, []string{"stn", "station"}))
}

// tells reports that a column of integers numbers what is measured: the rows of one time begin with the same
// number each time and have no number twice.
func (d *decider) tells(column int) bool {
	c := &d.p.columns[column]
	if d.opt.Judge || !c.whole || c.numbers == 0 || c.texts > 0 || len(d.times) != 1 {
		return false
	}
	var first, now string
	groups, again := 0, 0
	seen := map[string]bool{}
	for _, row := range d.p.rows {
		at := ""
		for _, t := range d.times[0].columns {
			if t < len(row) {
				at += row[t]
			}
		}
		if column >= len(row) || at == "" {
			return false
		}
		switch x := row[column]; {
		case groups == 0 || at != now:
			if groups > 0 && x != first {
				return false
			}
			first, now = x, at
			groups++
			clear(seen)
			seen[x] = true
		case seen[x]:
			return false
		default:
			seen[x] = true
			again++
		}
	}
	return groups > 1 && again >= groups-1
}
