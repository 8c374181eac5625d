package rules

import (
	"cmp"
	"math"
	"slices"
	"strings"
	"unique"

	"github.com/sluice-iot/sluice/shard/device/filter"
	"github.com/sluice-iot/sluice/shard/device/health"
	"github.com/sluice-iot/sluice/shard/device/sensor"
)

// seriesName is the name of a series, such as temperature{room=1}.
type seriesName struct {
	name       string
	base, tags string // the parts of name; tags includes the braces
	part       health.Part
	rank       int // as a source of part; 0 if it is none
}

func parseSeriesName(name string) *seriesName {
	name = unique.Make(name).Value() // equal names then compare by their addresses
	n := &seriesName{name: name, base: name}
	if i := strings.IndexByte(name, '{'); i > 0 {
		n.base, n.tags = name[:i], name[i:]
	}
	n.part, n.rank = health.Rank(n.base)
	return n
}

// seriesNames parses each name once.
type seriesNames map[string]*seriesName

func (names seriesNames) parse(name string) *seriesName {
	if names[name] == nil {
		names[name] = parseSeriesName(name)
	}
	return names[name]
}

// input is a value that a rule needs.
type input struct {
	filter.Input
	series *seriesName // of a sensor or a change
}

// isGauge reports whether the input is the level of the battery or the signal.
func (in *input) isGauge() bool {
	return in.Kind == filter.InputMeasure && (in.Measure == filter.Battery || in.Measure == filter.Signal)
}

// reads reports whether a series can supply the input.
func (in *input) reads(n *seriesName) bool {
	if in.series != nil {
		return in.series.base == n.base && (in.series.tags == "" || in.series.tags == n.tags)
	}
	return n.rank > 0 && in.isGauge() && health.PartOf(in.Measure) == n.part
}

func (r *Rule) reads(n *seriesName) bool {
	return slices.ContainsFunc(r.inputs, func(in input) bool { return in.reads(n) })
}

// row is the latest value of a series.
type row struct {
	*seriesName
	value   filter.Latest
	deleted bool // a newer reading was deleted, so the value must not open an alert
	ended   bool // the sensor has ceased to exist
	regular *row // the same without the value of an override; nil if there is none
}

func known(v *filter.Latest) bool { return v.HasNumber || v.IsText }

// evaluator supplies rules with the values of one device, for live data, backlogs and backtests alike.
type evaluator struct {
	rows                   []row
	tagged                 bool // some rows have tags, and all are sorted by base and tags
	changes                *changeWindows
	sensors                *sensor.State // may be nil
	dev                    uint32
	fixed                  map[string]*sensor.Declaration // replaces sensors in a backtest, which runs without the lock
	replaysWithoutAlerting bool
	seriesTracks           bool

	inputs
	tagSets  []string
	received int64 // the receive time of the evaluation
	// active has the tags for which the condition has held and not ended, one set per line.
	active string
	gauges [2]*row // by health.Part; nil if it has not been found since the rows changed
}

func (e *evaluator) declared(series string) *sensor.Declaration {
	if d := e.fixed[series]; d != nil {
		return d
	}
	return e.sensors.Of(e.dev, series)
}

// inputs are the values on which a rule is evaluated.
type inputs struct {
	values   []filter.Latest // of Rule.inputs
	sources  []*row          // of values; nil for those that are not readings
	tags     string          // of the series that were chosen
	separate bool            // the tags have an alert of their own
	line     line            // zero unless it is a forecast rule
}

// newest returns the time of the latest reading, or math.MinInt64.
func (in *inputs) newest() int64 {
	newest := int64(math.MinInt64)
	for _, source := range in.sources {
		if source != nil && known(&source.value) {
			newest = max(newest, source.value.Time)
		}
	}
	return newest
}

func (r *row) compare(base, tags string) int {
	return cmp.Or(strings.Compare(r.base, base), strings.Compare(r.tags, tags))
}

// sortRows must follow the addition of rows.
func (e *evaluator) sortRows() {
	clear(e.gauges[:])
	if e.tagged = slices.ContainsFunc(e.rows, func(r row) bool { return r.tags != "" }); e.tagged {
		slices.SortFunc(e.rows, func(a, b row) int { return a.compare(b.base, b.tags) })
	}
}

func (e *evaluator) search(base, tags string) (int, bool) {
	return slices.BinarySearchFunc(e.rows, base, func(r row, base string) int { return r.compare(base, tags) })
}

// exact returns the row of a series, or nil.
func (e *evaluator) exact(base, tags string) *row {
	if e.tagged {
		if i, found := e.search(base, tags); found {
			return &e.rows[i]
		}
		return nil
	}
	for i := range e.rows {
		if r := &e.rows[i]; r.base == base && tags == "" {
			return r
		}
	}
	return nil
}

// row returns the row of a series, which it adds if necessary.
func (e *evaluator) row(n *seriesName) *row {
	clear(e.gauges[:])
	if r := e.exact(n.base, n.tags); r != nil {
		return r
	}
	if e.tagged {
		i, _ := e.search(n.base, n.tags)
		e.rows = slices.Insert(e.rows, i, row{seriesName: n})
		return &e.rows[i]
	}
	e.rows = append(e.rows, row{seriesName: n})
	e.sortRows()
	return e.exact(n.base, n.tags)
}

// gauge returns the series that measures the battery or the signal, or nil.
func (e *evaluator) gauge(in *input) (best *row) {
	cached := &e.gauges[health.PartOf(in.Measure)]
	if *cached != nil {
		return *cached
	}
	for i := range e.rows {
		if r := &e.rows[i]; r.value.HasNumber && in.reads(r.seriesName) && (best == nil || r.rank < best.rank) {
			best = r
		}
	}
	*cached = best
	return best
}

// source returns the series of an input that has the given tags, or else the one without tags, or else the only one.
func (e *evaluator) source(in *input, tags string) *row {
	var base string
	switch {
	case in.series == nil:
		best := e.gauge(in)
		if best == nil || !e.tagged {
			return best
		}
		base = best.base
	case !e.tagged, e.replaysWithoutAlerting, in.series.tags != "":
		return e.exact(in.series.base, in.series.tags)
	default:
		base = in.series.base
	}
	if r := e.exact(base, tags); r != nil {
		return r
	}
	has := func(i int) bool { return i < len(e.rows) && e.rows[i].base == base }
	if i, untagged := e.search(base, ""); untagged || has(i) && !has(i+1) {
		return &e.rows[i]
	}
	return nil
}

// prepare makes room for the inputs of a rule. The caller then sets those that are not readings.
func (e *evaluator) prepare(r *Rule) {
	n := len(r.inputs)
	if cap(e.values) < n {
		e.values, e.sources = make([]filter.Latest, n), make([]*row, n)
	}
	e.values, e.sources = e.values[:n], e.sources[:n]
}

// gather sets the inputs that are readings, for one set of tags.
func (e *evaluator) gather(r *Rule, tags string, open bool) {
	e.tags = tags
	for i := range r.inputs {
		in := &r.inputs[i]
		if in.series == nil && !in.isGauge() {
			e.sources[i] = nil
			continue
		}
		source := e.source(in, tags)
		switch e.sources[i] = source; {
		case source == nil && in.series == nil && e.gauge(in) == nil: // an attribute may have supplied it
		case source == nil, source.deleted && !open:
			e.values[i] = filter.Latest{}
		case in.Kind == filter.InputAge:
			e.values[i] = source.age(e.received)
		case in.Kind == filter.InputChange:
			e.values[i] = e.changes.find(source.name, in).change(source, e.received)
		default:
			e.values[i] = source.value
		}
	}
}

// tagSetsOf returns the distinct tags of the series that a rule reads, sorted. There is at least one.
func (e *evaluator) tagSetsOf(r *Rule) []string {
	sets := e.tagSets[:0]
	for i := 0; e.tagged && !e.replaysWithoutAlerting && i < len(e.rows); i++ {
		if r.reads(e.rows[i].seriesName) {
			sets = append(sets, e.rows[i].tags)
		}
	}
	if len(sets) == 0 {
		sets = append(sets, "")
	}
	slices.Sort(sets)
	e.tagSets = slices.Compact(sets)
	return e.tagSets
}

// choose gathers the inputs for which the condition holds. Otherwise it prefers those for which it has not ended.
// The trend belongs to the first set of tags.
func (e *evaluator) choose(r *Rule, p *progress, trend line) (holds bool) {
	e.separate = e.seriesTracks && r.perSeries()
	if p.exact {
		return e.chooseExact(r, p, trend)
	}
	open := p.phase >= firing
	if !e.tagged || e.separate {
		e.line, e.active = trend, ""
		if e.separate {
			e.active = p.seriesTags()
		}
		e.gather(r, e.active, open)
		return r.holds(&e.inputs)
	}
	sets := e.tagSetsOf(r)
	try := func(tags string) bool {
		if e.line = (line{}); tags == sets[0] {
			e.line = trend
		}
		e.gather(r, tags, open)
		return r.holds(&e.inputs)
	}
	var before, holding, lasting, ended []string
	if open {
		before = strings.Split(p.tags, "\n")
	}
	for _, tags := range sets {
		switch _, held := slices.BinarySearch(before, tags); {
		case try(tags):
			holding, lasting = append(holding, tags), append(lasting, tags)
		case held && r.ended(&e.inputs):
			ended = append(ended, tags)
		case held:
			lasting = append(lasting, tags)
		}
	}
	if lasting == nil {
		lasting = ended // they decide whether the clearing phase continues
	}
	if e.active = ""; !e.replaysWithoutAlerting && lasting != nil {
		e.active = strings.Join(lasting, "\n")
	}
	return try(slices.Concat(holding, lasting, sets[:1])[0])
}

// trendValue returns the latest value of the series that a forecast rule follows.
func (e *evaluator) trendValue(r *Rule) filter.Latest {
	if source := e.source(&r.inputs[0], e.tagSetsOf(r)[0]); source != nil {
		return source.value
	}
	return filter.Latest{}
}
