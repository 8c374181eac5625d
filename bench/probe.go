package bench

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"sync"
	"time"

	"github.com/HdrHistogram/hdrhistogram-go"

	"github.com/sluice-iot/sluice/bench/report"
)

// Probe is a steady load whose latency is told second by second. It runs in a process
// of its own: what a scenario does beside it must cost the nodes' time, not the
// probe's.
type Probe struct {
	Addr     []string      `required:"" help:"MQTT addresses."`
	Rate     float64       `default:"2000" help:"Publishes per second."`
	Duration time.Duration `default:"10s" help:"How long to run."`
	Seed     uint64        `kong:"-"`
	Login    Login         `kong:"-" json:"-"`
}

// SetSeed takes the flag that all scenarios share.
func (p *Probe) SetSeed(seed uint64) { p.Seed = seed }

// ProbeSecond is one second of a probe.
type ProbeSecond struct {
	From time.Time `json:"from"`
	Second
}

const probeConnections = 50

// Probed is what a probe has seen.
type Probed struct {
	timeline Timeline
	answered report.Check
}

// RunProbe publishes. Connections that break fail its check; the seconds until then are told all the same.
func RunProbe(ctx context.Context, p Probe) (*Probed, error) {
	out := &Probed{timeline: Timeline{Began: time.Now()}}
	res, err := Run(ctx, Load{Addrs: p.Addr, Login: p.Login, Connections: probeConnections, Window: 64, Rate: p.Rate, Duration: p.Duration, Prefix: "stays", Latency: out.timeline.Add, Seed: p.Seed})
	if res == nil {
		return nil, err
	}
	if out.answered = (Tally{Sent: res.Published, Acked: res.Acked}).Answered(); err != nil {
		out.answered.Passed, out.answered.Detail = false, out.answered.Detail+"; "+err.Error()
	}
	return out, nil
}

// WriteLines writes a line of JSON for each second.
func (p *Probed) WriteLines(w io.Writer) (err error) {
	for i, s := range p.timeline.Seconds() {
		err = errors.Join(err, json.NewEncoder(w).Encode(ProbeSecond{From: p.timeline.Began.Add(time.Duration(i) * time.Second), Second: s}))
	}
	return err
}

// Report is the result for people.
func (p *Probed) Report() *report.Report {
	r := &report.Report{Title: "Probe", Summary: "Acknowledgement latency of a running cluster at a steady message rate.", Checks: report.Checks{p.answered}}
	AddSeconds(r, "Acknowledgement latency", p.timeline.Seconds())
	return r
}

// AddSeconds adds latencies as a plot and as a table.
func AddSeconds(r *report.Report, title string, seconds []Second, marks ...report.Mark) {
	lines := []report.Series{{Name: "p50"}, {Name: "p99"}}
	r.Add(&report.Lines{Title: title, X: "seconds", Y: "latency, ms", Log: true, Series: lines, Marks: marks})
	t := r.Table(title+", per second", ">s", ">acked", ">p50 ms", ">p99 ms", ">max ms")
	for _, s := range seconds {
		extend(lines, s.P50, s.P99)
		lines[0].X, lines[1].X = append(lines[0].X, s.At), append(lines[1].X, s.At)
		t.Row(fmt.Sprintf("%.1f", s.At), s.Acked, s.P50, s.P99, s.Max)
	}
}

// Timeline is latencies by the second in which they ended.
type Timeline struct {
	Began time.Time

	mu    sync.Mutex
	hists []*hdrhistogram.Histogram
}

// Seconds are those from Began to the latest latency.
func (b *Timeline) Seconds() (out []Second) {
	b.mu.Lock()
	defer b.mu.Unlock()
	for i, h := range b.hists {
		out = append(out, Second{At: float64(i), Acked: int(h.TotalCount()), P50: Quantile(h, 50), P99: Quantile(h, 99), Max: Quantile(h, 100)})
	}
	return out
}

// Add counts a latency that ends now. It suits Load.Latency.
func (b *Timeline) Add(d time.Duration) {
	b.mu.Lock()
	defer b.mu.Unlock()
	n := int(time.Since(b.Began) / time.Second)
	for len(b.hists) <= n {
		b.hists = append(b.hists, hdrhistogram.New(1, LatencyMaxMicros, 2))
	}
	// A value beyond the histogram's end is recorded at its end.
	_ = b.hists[n].RecordValue(min(d.Microseconds(), LatencyMaxMicros))
}

// Second is the latency of telemetry that was acknowledged in one second.
type Second struct {
	At    float64 `json:"at_s"` // its begin, from the kill
	Acked int     `json:"acknowledged"`
	P50   float64 `json:"p50_ms"`
	P99   float64 `json:"p99_ms"`
	Max   float64 `json:"max_ms"`
}
