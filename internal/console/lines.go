package console

import (
	"slices"
	"time"

	v1 "github.com/sluice-iot/sluice/api/v1"
	"github.com/sluice-iot/sluice/internal/features/dashboard"
)

const (
	linesMax     = 30  // more cannot be told apart
	pointsPerRow = 400 // of a line, about one for every three pixels
	barsPerRow   = 40
)

// lines is the Lines of static/lines.js. Times are milliseconds.
type lines struct {
	From  int64    `json:"from"`
	To    int64    `json:"to"`
	Step  int64    `json:"step"`
	Live  bool     `json:"live"` // the range ends now
	Lines []*line  `json:"lines"`
	Notes []string `json:"notes"`

	Bars  bool   `json:"bars,omitempty"`
	Whole bool   `json:"whole,omitempty"` // one bucket covers the range
	Zone  string `json:"zone,omitempty"`  // of the time axis, if not the browser's

	Thresholds []panelThreshold `json:"thresholds,omitempty"`
}

type line struct {
	Label string        `json:"label"`
	Rows  [][2]v1.Float `json:"rows"` // time, value
	Unit  string        `json:"unit,omitempty"`
	Right bool          `json:"right,omitempty"` // the line uses the right axis

	device string // if the line belongs to one
}

// stepOf returns a round step that divides a time range into at most pointsPerRow intervals.
func stepOf(length time.Duration) time.Duration {
	const day = 24 * time.Hour
	for _, step := range []time.Duration{
		time.Millisecond, 10 * time.Millisecond, 100 * time.Millisecond, time.Second, 2 * time.Second, 5 * time.Second, 10 * time.Second, 30 * time.Second,
		time.Minute, 2 * time.Minute, 5 * time.Minute, 10 * time.Minute, 30 * time.Minute, time.Hour, 2 * time.Hour, 6 * time.Hour, 12 * time.Hour, day, 2 * day, 5 * day,
	} {
		if length <= step*pointsPerRow {
			return step
		}
	}
	return 10 * day
}

// window is a time range that starts at a multiple of its step, so that points keep their values while it moves.
type window struct {
	from, to time.Time
	step     time.Duration
	maxAge   time.Duration // of a PromQL result that viewers share
}

func windowOf(p *panel) window {
	from, to, _ := dashboard.Range(&p.Panel, time.Now()) // the panel is valid
	if p.Type == v1.PanelBars {
		return window{from: from, to: to}.withStep(stepOf(to.Sub(from) * (pointsPerRow / barsPerRow)))
	}
	return window{from: from, to: to}.withStep(stepOf(to.Sub(from)))
}

func (w window) withStep(step time.Duration) window {
	w.from, w.step = time.UnixMilli(w.from.UnixMilli()-w.from.UnixMilli()%step.Milliseconds()), step
	return w
}

// alignedIn moves the start back to a multiple of the step in the local time of a zone, where the API begins its buckets.
func (w window) alignedIn(zone *time.Location) window {
	_, offset := w.from.In(zone).Zone()
	shift := time.Duration(offset) * time.Second
	w.from = w.from.Add(shift)
	w = w.withStep(w.step)
	w.from = w.from.Add(-shift)
	return w
}

func readLines(v *visit) (answer, error) {
	p, err := validPanelOf(v.r.URL.Query())
	if err != nil {
		return nil, err
	}
	out := lines{Live: p.To == nil}
	if p.PromQL != "" {
		err = out.evaluate(v, &p)
	} else {
		err = out.readSensors(v, &p)
	}
	out.Bars = p.Type == v1.PanelBars
	out.Thresholds = p.thresholds()
	if len(p.RightAxis) > 0 && len(out.Lines) > 0 && !slices.ContainsFunc(out.Lines, func(l *line) bool { return l.Right }) {
		out.note("no series is on the right axis: name a sensor, or an entry of the legend")
	}
	return asJSON{out}, err
}

// begin starts an empty plot.
func (l *lines) begin(w window) {
	*l = lines{From: w.from.UnixMilli(), To: w.to.UnixMilli(), Step: w.step.Milliseconds(), Live: l.Live, Lines: []*line{}, Notes: []string{}}
}
