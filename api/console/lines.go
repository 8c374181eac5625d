package console

import (
	"cmp"
	"errors"
	"fmt"
	"net/http"
	"slices"
	"strings"
	"time"

	"github.com/sluice-iot/sluice/api/client"
	"github.com/sluice-iot/sluice/api/internal/dashboard"
	v1 "github.com/sluice-iot/sluice/api/v1"
)

const (
	linesMax     = 30  // more cannot be told apart
	pointsPerRow = 400 // of a line, about one for every three pixels
)

// lines is the Lines of static/lines.js. Times are milliseconds.
type lines struct {
	From  int64    `json:"from"`
	To    int64    `json:"to"`
	Step  int64    `json:"step"`
	Live  bool     `json:"live"` // the range ends now
	Lines []*line  `json:"lines"`
	Notes []string `json:"notes"`
}

type line struct {
	Label string        `json:"label"`
	Rows  [][2]v1.Float `json:"rows"` // time, value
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
	return window{from: from, to: to}.withStep(stepOf(to.Sub(from)))
}

func (w window) withStep(step time.Duration) window {
	w.from, w.step = time.UnixMilli(w.from.UnixMilli()-w.from.UnixMilli()%step.Milliseconds()), step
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
	return asJSON{out}, err
}

// begin starts an empty plot.
func (l *lines) begin(w window) {
	*l = lines{From: w.from.UnixMilli(), To: w.to.UnixMilli(), Step: w.step.Milliseconds(), Live: l.Live, Lines: []*line{}, Notes: []string{}}
}

// readSensors falls back to whole hours, because the API refuses to divide an hour whose readings have expired.
func (l *lines) readSensors(v *visit, p *panel) error {
	w := windowOf(p)
	err := l.readBuckets(v, p, w)
	if refusal, ok := errors.AsType[*client.Error](err); ok && refusal.Status == http.StatusBadRequest && l.readBuckets(v, p, w.hourly()) == nil {
		l.Notes = append(l.Notes, "Some readings have expired, so whole hours are shown.")
		return nil
	}
	return err
}

var aggNames = map[string]string{"avg": "Average", "min": "Minimum", "max": "Maximum", "last": "Last value", "count": "Readings"}

// readBuckets adds a line for each device and sensor. Buckets arrive by device, so it stops between two devices.
func (l *lines) readBuckets(v *visit, p *panel, w window) error {
	l.begin(w)
	agg := cmp.Or(p.Agg, dashboard.DefaultAgg)
	l.Notes = append(l.Notes, fmt.Sprintf("%s per %s.", aggNames[agg], formatDuration(w.step)))
	q := client.ReadingsQuery{Devices: p.Devices, Where: p.Where, Sensors: p.Sensors, From: w.from, To: w.to, Step: w.step, Agg: []string{agg}, Page: linesMax * pointsPerRow / 4}
	q.OnWarning = func(text string) { l.Notes = append(l.Notes, sentence(visible(text))) }
	device, devices, bySensor := "", 0, map[string]*line{}
	for b, err := range v.api.DevicesBuckets(v.ctx(), q) {
		if unknown := (*client.UnknownDevicesError)(nil); errors.As(err, &unknown) {
			l.Notes = append(l.Notes, sentence(clip(300, unknown.Error())))
			break
		} else if err != nil {
			return err
		}
		if b.DeviceID != device {
			if len(l.Lines) >= linesMax {
				l.Notes = append(l.Notes, fmt.Sprintf("Only the first %d devices are shown: narrow the selection, or aggregate with PromQL.", devices))
				break
			}
			device, devices = b.DeviceID, devices+1
			clear(bySensor)
		}
		one := bySensor[b.Sensor]
		if one == nil {
			one = &line{Label: device}
			if len(p.Sensors) > 1 {
				one.Label += " " + visible(b.Sensor)
			}
			bySensor[b.Sensor], l.Lines = one, append(l.Lines, one)
		}
		if value, ok := b.Figure(agg); ok {
			one.Rows = append(one.Rows, [...]v1.Float{milliseconds(b.Time), v1.Float(value)})
		}
	}
	if len(l.Lines) == 0 {
		l.Notes = append(l.Notes, "Text states and bad values are not plotted: show them as a timeline.")
	}
	slices.SortFunc(l.Lines, func(a, b *line) int { return strings.Compare(a.Label, b.Label) })
	return nil
}
