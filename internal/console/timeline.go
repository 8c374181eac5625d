package console

import (
	"cmp"
	"maps"
	"slices"
	"time"

	"github.com/sluice-iot/sluice/api/client"
	v1 "github.com/sluice-iot/sluice/api/v1"
	"github.com/sluice-iot/sluice/shard/device/readings"
	"github.com/sluice-iot/sluice/telemetry"
)

const (
	intervalsPlotted = 10_000
	intervalsListed  = 20
	lanesMax         = 12
	timelineWidth    = 1000 // of the SVG view box
	barWidthMin      = 3    // keeps a brief state visible in a long period

	emptyState = "(empty)"
)

// timeline is the state history of a sensor. Each state has a labelled lane, so it can be read without colours.
type timeline struct {
	From, To  v1.Time
	Live      bool
	Truncated bool // the period has more than intervalsPlotted intervals, and continues at To
	Lanes     []*lane
	Recent    []span // the latest first
	Problem   string
}

// span is an interval with its length within the timeline.
type span struct {
	v1.StateInterval
	Length time.Duration
}

// Label is the state as it is shown.
func (s span) Label() string { return cmp.Or(s.State, emptyState) }

type laneName struct {
	Label string
	Group string // "" for one state; for a lane that combines several, its CSS class
}

func (n laneName) compare(other laneName) int {
	return cmp.Or(cmp.Compare(n.Group, other.Group), cmp.Compare(n.Label, other.Label))
}

type lane struct {
	laneName
	Total time.Duration
	Share float64
	Count int
	Bars  []bar
}

type bar struct{ X, Width float64 }

// Middle is the time at the centre of the axis.
func (t *timeline) Middle() v1.Time { return t.From + (t.To-t.From)/2 }

// read fills the timeline for the sensor and period of a plot. Long periods are too costly to read on every refresh.
func (t *timeline) read(v *visit, p *plot) {
	if t.Live = p.Before > 0 && p.Chosen == nil; v.refresh && !t.Live {
		return
	}
	if err := t.chooseRange(v, p); err != nil {
		t.Problem = detail(err)
		return
	}
	var spans []span
	q := client.StatesQuery{Device: p.Device, Sensor: p.Sensor, From: t.From.Time(), To: t.To.Time(), Include: telemetry.QualityBad, Page: intervalsPlotted + 1}
	for in, err := range v.api.States(v.ctx(), q) {
		if err != nil {
			t.Problem = detail(err)
			return
		}
		if len(spans) == intervalsPlotted {
			t.To, t.Truncated = max(in.From, t.From+1), true
			break
		}
		spans = append(spans, span{in, cmp.Or(in.To, &t.To).Time().Sub(in.From.Time())})
	}
	t.draw(spans)
	t.Recent = spans[max(0, len(spans)-intervalsListed):]
	slices.Reverse(t.Recent)
}

func (t *timeline) chooseRange(v *visit, p *plot) (err error) {
	if !t.Live {
		t.From, t.To = v1.Time(p.From*1000), v1.Time((p.To+1)*1000)
		chosen, err := timeRangeOf(v.r.URL.Query(), "") // in microseconds, to continue exactly after the last change
		if chosen.From != nil {
			t.From = *chosen.From
			t.To = *cmp.Or(chosen.To, new(v1.Time(p.Chosen.To*1000)))
		}
		return err
	}
	now := v1.Time(time.Now().UnixMicro())
	q := client.ReadingsQuery{Device: p.Device, Sensor: p.Sensor, To: (now + readings.FutureMax).Time(), Desc: true, Page: p.Before, Include: telemetry.QualityMarked}
	page, err := v.api.ReadingsPage(v.ctx(), q, "")
	if err != nil || len(page.Readings) == 0 {
		return err
	}
	// The last state needs some width, but extending old data to the present would squeeze all the others.
	first, last := page.Readings[len(page.Readings)-1].Time, page.Readings[0].Time
	margin := max((last-first)/10, v1.Time(time.Second.Microseconds()))
	t.From, t.To = first, max(last+1, min(now, last+margin))
	return nil
}

func (t *timeline) draw(spans []span) { t.drawLanes(spans, laneNames(spans)) }

func (t *timeline) drawLanes(spans []span, names []laneName) {
	lanes := map[laneName]*lane{}
	whole := float64(t.To - t.From)
	for i, s := range spans {
		l := lanes[names[i]]
		if l == nil {
			l = &lane{laneName: names[i]}
			lanes[names[i]], t.Lanes = l, append(t.Lanes, l)
		}
		if i == 0 || names[i] != names[i-1] {
			l.Count++
		}
		share := float64(s.Length.Microseconds()) / whole
		l.Total += s.Length
		l.Share += share
		l.addBar(float64(s.From-t.From)/whole*timelineWidth, share*timelineWidth)
	}
	slices.SortFunc(t.Lanes, func(a, b *lane) int { return a.compare(b.laneName) })
}

// addBar joins bars that touch, which bounds the size of the page.
func (l *lane) addBar(x, width float64) {
	x, width = min(x, timelineWidth-barWidthMin), max(width, barWidthMin)
	if n := len(l.Bars); n > 0 && x-l.Bars[n-1].X < l.Bars[n-1].Width+0.1 {
		l.Bars[n-1].Width = x + width - l.Bars[n-1].X
		return
	}
	l.Bars = append(l.Bars, bar{x, width})
}

// laneNames returns the lane of each span. If there are more than lanesMax states, numbers share a lane, and then the
// states with the shortest total time do.
func laneNames(spans []span) []laneName {
	names := make([]laneName, len(spans))
	for i, s := range spans {
		if names[i] = (laneName{Label: s.Label()}); s.Status != telemetry.StatusGood {
			names[i] = laneName{string(s.Status) + " quality", "marked"}
		}
	}
	if len(longestFirst(spans, names)) <= lanesMax {
		return names
	}
	for i, s := range spans {
		if s.Kind == v1.StateNumber && names[i].Group == "" {
			names[i] = laneName{"numbers", "rest"}
		}
	}
	if states := longestFirst(spans, names); len(states) > lanesMax {
		rest := laneName{plural(len(states)-lanesMax, "more state"), "rest"}
		for i, name := range names {
			if name.Group == "" && !slices.Contains(states[:lanesMax], name.Label) {
				names[i] = rest
			}
		}
	}
	return names
}

// longestFirst lists the states that have their own lane, by total time.
func longestFirst(spans []span, names []laneName) []string {
	totals := map[string]time.Duration{}
	for i, name := range names {
		if name.Group == "" {
			totals[name.Label] += spans[i].Length
		}
	}
	return slices.SortedFunc(maps.Keys(totals), func(a, b string) int { return cmp.Or(cmp.Compare(totals[b], totals[a]), cmp.Compare(a, b)) })
}
