package rules

import (
	"context"
	"fmt"
	"math"
	"slices"
	"time"

	"github.com/sluice-iot/sluice/internal/lib/duration"
	"github.com/sluice-iot/sluice/store/scan"
	"github.com/sluice-iot/sluice/telemetry"
)

// gapReplay finds the alerts that NoData would have raised, device by device. It measures by the times of the readings, because
// their receipt is not stored. Its methods do nothing if it is nil.
type gapReplay struct {
	rule     *Rule
	source   scan.Source
	targets  Targets
	from, to int64
	found    func(Alert)
	names    seriesNames

	earlier map[scan.Ref]bool // the series that had a reading before from, of the targets up to looked
	looked  int

	next   int // the target after the current one
	inputs []gapInput
	alert  Alert
}

// gapInput is a series of the current device.
type gapInput struct {
	name  string
	limit int64
	heard int64
	known bool // it has had a reading
}

// newGapReplay returns nil for a rule that watches no input. It begins at from, as a rule does that is created then.
func (r *Rule) newGapReplay(source scan.Source, targets Targets, from, to int64, found func(Alert)) *gapReplay {
	if r.NoData == 0 && !r.watchesByDefault() {
		return nil
	}
	return &gapReplay{rule: r, source: source, targets: targets, from: from, to: to, found: found, names: seriesNames{}}
}

// moveTo ends the devices before a target, including those without readings, and begins that target if it exists.
func (g *gapReplay) moveTo(ctx context.Context, device int) error {
	for g != nil && g.next <= device {
		g.end()
		if g.next == len(g.targets) {
			return nil
		}
		if err := g.begin(ctx); err != nil {
			return err
		}
	}
	return nil
}

func (g *gapReplay) begin(ctx context.Context) error {
	if t := &g.targets[g.next]; g.next >= g.looked && (g.rule.NoData > 0 || len(t.waits) > 0) {
		if err := g.lookUp(ctx); err != nil {
			return err
		}
	}
	t := &g.targets[g.next]
	g.next++
	g.alert = Alert{Device: t.id}
	for _, name := range t.series {
		limit, declared := t.waits[name]
		if !declared {
			limit = g.rule.NoData.Microseconds()
		}
		if limit > 0 && g.rule.needs(g.names.parse(name)) {
			g.inputs = append(g.inputs, gapInput{name: name, limit: limit, heard: g.from, known: g.earlier[scan.Ref{Device: t.id, Sensor: name}]})
		}
	}
	return nil
}

func (g *gapReplay) lookUp(ctx context.Context) error {
	g.looked = min(g.next+seedDevices, len(g.targets))
	lookup := scan.Lookup{From: math.MinInt64, To: g.from, Count: 1, Include: telemetry.QualityText}
	for _, t := range g.targets[g.next:g.looked] {
		for _, name := range t.series {
			lookup.Series = append(lookup.Series, scan.Ref{Device: t.id, Sensor: name})
		}
	}
	found, err := scan.Nearest(ctx, g.source, lookup)
	g.earlier = map[scan.Ref]bool{}
	for i := range found {
		g.earlier[lookup.Series[i]] = len(found[i]) > 0
	}
	return err
}

// add notes the readings of a slice of the current device. Those up to expired are unknown, so that time is no gap.
func (g *gapReplay) add(slice *scan.Slice, order []scan.Position, expired int64) {
	if g == nil {
		return
	}
	for i := range g.inputs {
		if in := &g.inputs[i]; expired != 0 {
			in.heard = max(in.heard, expired)
		}
	}
	inputs := make([]int, len(slice.Series))
	for i := range slice.Series {
		name, value := g.names.storedValue(slice.Series[i].Name, 0, 0)
		inputs[i] = -1
		if g.rule.accepts(&row{seriesName: name, value: value}) {
			inputs[i] = slices.IndexFunc(g.inputs, func(in gapInput) bool { return in.name == name.name })
		}
	}
	for _, at := range order {
		if i := inputs[at.Series]; i >= 0 && at.Time >= g.from {
			g.passTime(min(at.Time, g.to))
			g.inputs[i].heard = max(g.inputs[i].heard, at.Time)
			g.inputs[i].known = true
			if _, due, _ := g.firstLoss(); g.alert.Open && due > at.Time {
				g.close(at.Time)
			}
		}
	}
}

// firstLoss returns the input that is lost first, the time of that, and the end of its window.
func (g *gapReplay) firstLoss() (first *gapInput, due, until int64) {
	due, until = math.MaxInt64, math.MaxInt64
	for i := range g.inputs {
		in := &g.inputs[i]
		start, end := in.heard, int64(math.MaxInt64)
		if !in.known {
			continue
		}
		if s := g.rule.schedule; s != nil {
			start, end = g.window(s, in)
		}
		if start < g.to && start+in.limit < due {
			first = in
			due = start + in.limit
			until = end
		}
	}
	return first, due, until
}

// window returns the first window after an input was heard that is longer than its limit. It starts at g.to or later if there is none.
func (g *gapReplay) window(s *schedule, in *gapInput) (start, end int64) {
	for end = in.heard; ; {
		start = s.first(end, true)
		if end = s.first(start, false); start >= g.to || end-start > in.limit {
			return start, end
		}
	}
}

// passTime opens the alerts that are due before a time, and closes them at the ends of their windows.
func (g *gapReplay) passTime(to int64) {
	for {
		in, due, until := g.firstLoss()
		if due >= to {
			return
		}
		if !g.alert.Open {
			wait := duration.Approximate(time.Duration(in.limit) * time.Microsecond)
			g.alert.Cause = Cause{Sensor: in.name, Value: math.NaN(), Threshold: math.NaN()}
			g.alert.Opened = due
			g.alert.Open = true
			g.alert.noData = fmt.Sprintf("no data from %s for %s", in.name, wait)
		}
		if until >= to {
			return
		}
		g.close(until)
		for i := range g.inputs {
			g.inputs[i].heard = max(g.inputs[i].heard, until)
		}
	}
}

func (g *gapReplay) close(time int64) {
	g.alert.Open = false
	g.alert.Closed = time
	g.found(g.alert)
}

// end reports the alert of the current device if that is still open.
func (g *gapReplay) end() {
	g.passTime(g.to)
	if g.alert.Open {
		g.found(g.alert)
	}
	g.inputs = g.inputs[:0]
	g.alert = Alert{}
}

// waits returns the time after which each series of a device is lost, where that is not Spec.NoData. It is 0 for never.
func (s *State) waits(dev uint32, r *Rule, series []string) map[string]int64 {
	var waits map[string]int64
	for _, name := range series {
		declared := s.deps.Sensors.Of(dev, name)
		wait := r.waitFor(declared)
		if reportsChanges(declared) || s.deps.Anomalies.Muted(s.id(dev)) {
			wait = 0
		}
		if wait != r.NoData.Microseconds() {
			if waits == nil {
				waits = map[string]int64{}
			}
			waits[name] = wait
		}
	}
	return waits
}
