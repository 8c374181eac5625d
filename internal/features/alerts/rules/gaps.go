package rules

import (
	"cmp"
	"encoding/json"
	"math"
	"slices"
	"strings"
	"sync"

	"github.com/sluice-iot/sluice/shard/device/anomalies"
	"github.com/sluice-iot/sluice/shard/device/filter"
	"github.com/sluice-iot/sluice/shard/device/health"
	"github.com/sluice-iot/sluice/shard/device/lifecycle"
	"github.com/sluice-iot/sluice/telemetry"
)

// Reason says why a rule cannot be evaluated for a device.
type Reason string

// The reasons. docs/guides/rules.md explains them.
const (
	NoSensor      Reason = "no_sensor"
	NoAttribute   Reason = "no_attribute"
	NoShadowValue Reason = "no_shadow_value"
	WrongType     Reason = "wrong_type"
	BadQuality    Reason = "bad_quality"
	Deleted       Reason = "deleted"
	Undefined     Reason = "undefined"
	Learning      Reason = "learning"
	SeveralSeries Reason = "several_series"
	ClockBehind   Reason = "clock_behind"
	Future        Reason = "future"
	TextLimit     Reason = "text_limit"
	SeriesLimit   Reason = "series_limit"
	BacklogLimit  Reason = "backlog_limit"
	DeviceLimit   Reason = "device_limit"
	ShardLimit    Reason = "shard_limit"
	Missed        Reason = "missed"
	Stale         Reason = "stale"
	NeverSeen     Reason = "never_seen"
)

// Reasons lists all reasons.
var Reasons = []Reason{
	NoSensor, NoAttribute, NoShadowValue, WrongType, BadQuality, Deleted, Undefined, Learning, SeveralSeries, ClockBehind, Future,
	TextLimit, SeriesLimit, BacklogLimit, DeviceLimit, ShardLimit, Missed, Stale, NeverSeen,
}

// Gap is a device for which a rule cannot be evaluated.
type Gap struct {
	Device string
	Reason Reason
	Detail string
}

// GapQuery asks for Gaps.
type GapQuery struct {
	Rule   string // "" is all
	Reason Reason // likewise
	After  string // device
	Limit  int    // of the listed devices for each rule and reason
	Now    int64
}

// Encode returns the request.
func (q *GapQuery) Encode() []byte {
	b, _ := json.Marshal(q) // it has only strings and integers
	return append([]byte{askGaps}, b...)
}

// GapGroup counts the devices that have one reason, and lists the first ones.
type GapGroup struct {
	Count int
	First []Gap

	cutoff string // later devices are not among the first
}

func (g *GapGroup) truncate(limit int) {
	slices.SortFunc(g.First, func(a, b Gap) int { return cmp.Compare(a.Device, b.Device) })
	if len(g.First) > limit {
		g.First, g.cutoff = g.First[:limit], g.First[limit].Device
	}
}

// Gaps are grouped by rule and reason. A device has one reason for each rule.
type Gaps map[string]map[Reason]*GapGroup

func (g Gaps) group(rule string, reason Reason) *GapGroup {
	if group := g[rule][reason]; group != nil {
		return group
	}
	if g[rule] == nil {
		g[rule] = map[Reason]*GapGroup{}
	}
	g[rule][reason] = &GapGroup{}
	return g[rule][reason]
}

// Add adds the gaps of another shard.
func (g Gaps) Add(other Gaps, limit int) {
	for rule, groups := range other {
		for reason, part := range groups {
			sum := g.group(rule, reason)
			sum.Count += part.Count
			sum.First = append(sum.First, part.First...)
			sum.truncate(limit)
		}
	}
}

// problem is a reason with the two halves of its detail.
type problem struct {
	reason        Reason
	subject, text string
}

// note counts the problem of a device, if it has one that the query asks for.
func (g Gaps) note(q *GapQuery, rule, id string, p problem) {
	if p.reason == "" || q.Reason != "" && p.reason != q.Reason {
		return
	}
	group := g.group(rule, p.reason)
	group.Count++
	if group.cutoff == "" || id < group.cutoff {
		group.First = append(group.First, Gap{id, p.reason, p.subject + " " + p.text})
		if len(group.First) > 2*q.Limit {
			group.truncate(q.Limit)
		}
	}
}

func (s *State) gaps(lock sync.Locker, q *GapQuery) Gaps {
	found, out := Gaps{}, Gaps{}
	if s.deps.Registered != nil {
		s.deps.Registered(lock, func(x filter.Device) { s.noteRegistered(found, q, x) })
	}
	s.eachDevice(lock, func(dev uint32) {
		id := s.id(dev)
		if id <= q.After || s.deps.Anomalies.Muted(id) {
			return
		}
		d := s.load(dev)
		unseen := s.isUnseen(s.deps.Device(dev))
		for _, r := range s.index.rules {
			if q.Rule != "" && r.Name != q.Rule || !d.cache.selected.has(r.number) {
				continue
			}
			p := s.problem(dev, d, r, q.Now)
			if p.reason == "" && unseen && r.polled {
				p = neverSeen
			}
			found.note(q, r.Name, id, p)
		}
	})
	out.Add(found, q.Limit)
	return out
}

func (s *State) isUnseen(x filter.Device) bool {
	return !s.replaysWithoutUnseenDevices() && x.State() == lifecycle.Made.String()
}

// noteRegistered notes a device that has nothing but credentials.
func (s *State) noteRegistered(found Gaps, q *GapQuery, x filter.Device) {
	if x.ID() <= q.After || !s.isUnseen(x) {
		return
	}
	for _, r := range s.index.rules {
		if (q.Rule == "" || r.Name == q.Rule) && (r.devices == nil || r.devices.Matches(x)) {
			found.note(q, r.Name, strings.Clone(x.ID()), neverSeen)
		}
	}
}

// problem returns the first reason why a rule cannot be evaluated for the device that is loaded.
func (s *State) problem(dev uint32, d *perDevice, r *installed, now int64) problem {
	i, found := d.findTrack(r)
	open := found && d.tracks[i].phase >= firing
	switch b := d.backlog; {
	case found && !open && s.limited(dev, &d.tracks[i], now):
		if s.room(dev, &d.tracks[i]) == anomalies.DeviceFull {
			return problem{DeviceLimit, "the device", "has too many alerts of this rule that are not stored yet"}
		}
		return problem{ShardLimit, "the shard", "has no room for alerts of this severity"}
	case !open && d.findHistory(r).missed:
		return problem{Missed, "the condition", "ended while a limit kept its alert from opening"}
	case r.Health && open:
		return problem{}
	case r.Health:
		return s.healthProblem(dev, r, now)
	case len(d.overrides) >= overridesMax:
		return problem{SeriesLimit, "the device", "has too many series"}
	case d.plan.isFull():
		return problem{Future, "the device", "has more planned values than rules can follow"}
	case d.planned && !r.polled:
		return problem{Future, "the device", "last sent readings for the future, which count as planned values"}
	case b != nil && b.behind != 0 && b.received-b.behind >= paceTime && !r.polled:
		return problem{ClockBehind, "the device", "sends only readings that are older than its latest one"}
	case b != nil && b.cut != 0 && b.cut < r.For.Microseconds():
		return problem{BacklogLimit, "a backlog", "was evaluated in parts that are shorter than the rule's duration"}
	}
	s.holds(dev, d, r, &noProgress, now)
	sets := s.live.tagSetsOf(r.Rule)
	for _, tags := range sets {
		s.live.gather(r.Rule, tags, false)
		if p := s.inputsProblem(dev, d, r, now); p.reason != "" && (p.reason != SeveralSeries || tags != "") {
			return p
		}
	}
	return trendProblem(d, r, len(sets))
}

func trendProblem(d *perDevice, r *installed, series int) problem {
	switch i, found := d.findTrend(r); {
	case r.Within > 0 && series > 1:
		return problem{SeveralSeries, r.TrendSensor(), "has several series, of which only the first is forecast"}
	case r.Within > 0 && (!found || d.trends[i].line.span == 0):
		return problem{Learning, r.TrendSensor(), "has too little history for a forecast"}
	}
	return problem{}
}

func (s *State) healthProblem(dev uint32, r *installed, now int64) (p problem) {
	for _, m := range r.inputs[0].Filter.Measures() {
		p = cmp.Or(p, s.measureProblem(dev, m, now))
	}
	return p
}

func (s *State) measureProblem(dev uint32, m filter.Measure, now int64) problem {
	needed := m
	if m == filter.BatteryDays { // a battery that does not drain has none
		needed = filter.BatteryTrend
	}
	if _, ok := s.deps.Device(dev).Measure(needed, now); ok {
		return problem{}
	}
	if _, ok := s.deps.Health.Gauge(dev, health.PartOf(m)); !ok && m != filter.Rate {
		return problem{NoSensor, m.String(), "has not been reported"}
	}
	return problem{Learning, m.String(), "needs more readings"}
}

// inputsProblem examines the inputs in the live evaluator.
func (s *State) inputsProblem(dev uint32, d *perDevice, r *installed, now int64) (p problem) {
	values := s.live.values
	for i := range r.inputs {
		if r.inputs[i].Kind == filter.InputAge && values[i].HasNumber {
			continue
		}
		p = s.inputProblem(d, r, i)
		if p.reason == "" {
			p = s.staleProblem(dev, s.live.sources[i], now)
		}
		if in := &r.inputs[i]; p.reason == NoSensor && in.Kind == filter.InputMeasure {
			if p = s.measureProblem(dev, in.Measure, now); p.reason == "" {
				values[i].HasNumber = true // so that it is not reported as undefined below
			}
		}
		if p.reason != "" {
			return p
		}
	}
	r.eachTest(func(offset int, t *filter.Test) {
		if t.Left == nil || t.ComparesTexts(values[offset:]) {
			return
		}
		for _, term := range [...]*filter.Term{t.Left, t.Right} {
			if math.IsNaN(term.Value(values[offset:])) {
				p = problem{Undefined, term.Text, "has no numeric result"}
			}
		}
	})
	return p
}

func (s *State) inputProblem(d *perDevice, r *installed, i int) problem {
	in, name := &r.inputs[i], r.sensors[i]
	v, source := &s.live.values[i], s.live.sources[i]
	if k := slices.IndexFunc(d.overrides, func(o override) bool { return o.bad && in.reads(o.seriesName) }); k >= 0 {
		return problem{BadQuality, d.overrides[k].name, "reports values that are not good"}
	}
	if source != nil {
		name, v = source.name, &source.value
	}
	switch {
	case source != nil && source.ended:
		return problem{}
	case source != nil && source.deleted:
		return problem{Deleted, name, "has not been reported since its latest reading was deleted"}
	case v.IsText && !in.Text && in.Number:
		return problem{WrongType, name, "is not a number"}
	case v.HasNumber && !v.IsText && in.Text && !in.Number:
		return problem{WrongType, name, "is not a text"}
	case v.IsText && v.Text == telemetry.OtherState && source != nil:
		return problem{TextLimit, name, "has a text beyond the limits"}
	case known(&s.live.values[i]), !in.Required:
		return problem{}
	case source != nil:
		return problem{Learning, r.sensors[i], "needs a second reading"}
	case in.Kind == filter.InputAttribute:
		return problem{NoAttribute, name, "is not set"}
	case in.Kind == filter.InputShadow:
		return problem{NoShadowValue, name, "is not set"}
	case in.series != nil && slices.ContainsFunc(s.live.rows, func(x row) bool { return in.reads(x.seriesName) }):
		return problem{SeveralSeries, name, "has no series with the tags " + s.live.tags}
	case slices.ContainsFunc(d.plan.pending(), func(v plannedValue) bool { return in.reads(v.seriesName) }):
		return problem{Future, name, "has only planned values that are not due yet"}
	}
	return problem{NoSensor, cmp.Or(in.Key, name), "has not been reported"}
}
