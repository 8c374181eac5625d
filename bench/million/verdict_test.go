package million

import (
	"errors"
	"io"
	"slices"
	"strings"
	"testing"
	"time"

	v1 "github.com/sluice-iot/sluice/api/v1"
	"github.com/sluice-iot/sluice/bench"
)

// sound is the result of a run in which nothing is wrong but what rows does to those of the sample.
func sound(t *testing.T, rows func([]v1.Reading) []v1.Reading) *Result {
	const device, publishes = 50, 20
	c := uneven.schedule(uneven.connectionOf(device))
	a := &Audit{Sent: 1000, Acknowledged: 1000, Stored: []int64{3600, 3600, 3600}, Ledger: v1.LedgerCounts{Applied: 1000, Flushed: 900, Duplicate: 7}}
	a.compare(&c, testStart, device, publishes, rows(published(t, &c, 0, publishes)[deviceID(uneven.seed, device)]))
	r := &Result{Config: Config{MemoryGiB: 12, Setup: bench.Setup{Shards: 1}}, Steady: &Steady{}, Audit: a, MemoryPeak: 12 * gib}
	for i := range 90 {
		r.Series = append(r.Series, Second{At: float64(i), Phase: phaseSteady, Lateness: 0.05, Backlog: int64(i % 40 * 25_000 / 40)})
	}
	return r
}

func TestVerdictFailsWhereItShould(t *testing.T) {
	const (
		end, lost, twice = "The run completes", "Nothing is lost", "Nothing is stored twice"
		devices, store   = "Device queues do not grow", "The unflushed backlog does not grow"
		memory           = "Memory stays within its bound"
		tables           = "The database has every device and attribute change"
	)
	inDatabase := func(t Tables) func(*Result) {
		return func(r *Result) { r.Audit.Stored, r.Audit.Tables = nil, &t }
	}
	series := func(change func(i int, s *Second)) func(*Result) {
		return func(r *Result) {
			for i := range r.Series {
				change(i, &r.Series[i])
			}
		}
	}
	for name, c := range map[string]struct {
		rows    func([]v1.Reading) []v1.Reading
		change  func(*Result)
		stopped error
		want    []string
	}{
		"nothing wrong":          {},
		"a row missing":          {rows: func(r []v1.Reading) []v1.Reading { return r[1:] }, want: []string{lost}},
		"no rows":                {rows: func([]v1.Reading) []v1.Reading { return nil }, want: []string{lost}},
		"a row doubled":          {rows: func(r []v1.Reading) []v1.Reading { return append(r, r[3]) }, want: []string{twice}},
		"a row for another":      {rows: func(r []v1.Reading) []v1.Reading { r[0] = r[1]; return r }, want: []string{lost, twice}},
		"a wrong value":          {rows: func(r []v1.Reading) []v1.Reading { r[2].Value += 0.01; return r }, want: []string{lost, twice}},
		"an empty sample":        {change: func(r *Result) { r.Audit.Rows = 0 }, want: []string{lost}},
		"ledger one short":       {change: func(r *Result) { r.Audit.Ledger.Applied-- }, want: []string{lost}},
		"ledger one over":        {change: func(r *Result) { r.Audit.Ledger.Applied++ }, want: []string{twice}},
		"a repeat found late":    {change: func(r *Result) { r.Audit.Ledger = v1.LedgerCounts{Applied: 1001, Flushed: 901, Repeats: 4} }},
		"a replica lacks a row":  {change: func(r *Result) { r.Audit.Stored[1]-- }, want: []string{lost}},
		"a replica has one more": {change: func(r *Result) { r.Audit.Stored[2]++ }, want: []string{twice}},
		"a complete database":    {change: inDatabase(Tables{Readings: 3600})},
		"a table lacks a row":    {change: inDatabase(Tables{Readings: 3599}), want: []string{lost}},
		"a table has one more":   {change: inDatabase(Tables{Readings: 3601}), want: []string{twice}},
		"a device missing":       {change: inDatabase(Tables{Readings: 3600, DevicesExpected: 1}), want: []string{tables}},
		"a change doubled":       {change: inDatabase(Tables{Readings: 3600, Changes: 2, ChangesExpected: 1}), want: []string{tables}},
		"a byte too much":        {change: func(r *Result) { r.MemoryPeak++ }, want: []string{memory}},
		"stopped":                {change: func(r *Result) { r.Audit = nil }, stopped: errors.New("no memory"), want: []string{end}},
		"2 % too slow":           {change: series(func(i int, s *Second) { s.Lateness = 0.02 * float64(i) }), want: []string{devices}},
		"a stall, made up for":   {change: func(r *Result) { r.Series[88].Lateness, r.Series[87].Lateness = 5, 4 }},
		"the store falls back":   {change: series(func(i int, s *Second) { s.Backlog += int64(i * 1000) }), want: []string{store}},
		"the nodes are silent":   {change: series(func(_ int, s *Second) { s.Backlog = -1 }), want: []string{store}},
		"no sample when steady":  {change: series(func(_ int, s *Second) { s.Phase = phaseFirst }), want: []string{devices, store}},
	} {
		if c.rows == nil {
			c.rows = slices.Clone
		}
		r := sound(t, c.rows)
		if c.change != nil {
			c.change(r)
		}
		r.judge(c.stopped)
		var failed []string
		for _, check := range r.Report().Checks {
			if !check.Passed {
				failed = append(failed, check.Name)
			}
		}
		if !slices.Equal(failed, c.want) {
			t.Errorf("%s: %q failed, want %q: %v", name, failed, c.want, r.Checks)
		}
	}
}

func TestAStoppedRunStillHasAReport(t *testing.T) {
	r := &Result{Series: []Second{{At: 1, Backlog: -1}}}
	r.judge(errors.New("no memory"))
	var text strings.Builder
	if err := errors.Join(r.Report().WriteText(&text), r.Report().WriteHTML(io.Discard)); err != nil || !strings.Contains(text.String(), "no memory") {
		t.Errorf("%v: %s", err, &text)
	}
}

func TestRecoveryTellsTheRateFromCatchingUp(t *testing.T) {
	s := &Config{Devices: 2, Direct: 2, GatewayDevices: 1, Interval: 20 * time.Millisecond}
	s.Shards = 1
	var series []Second
	for i, x := range []struct {
		acked, late float64
		connected   int
	}{{0, 1, 0}, {100, 1.5, 1}, {10, 2.5, 2}, {150, 2, 2}, {150, 1.5, 2}, {150, 1.1, 2}, {200, 0.1, 2}, {100, 0.1, 2}} {
		series = append(series, Second{At: float64(101 + i), Offered: 100, Acknowledged: x.acked, Lateness: x.late, Connected: x.connected})
	}
	rec := Recovery{At: 100}
	if rec.read(series, s); rec.Connected != 3 || rec.RateBack != 4 || rec.CaughtUp != 7 {
		t.Errorf("got %+v, want connected after 3 s, the rate after 4, caught up after 7", rec)
	}
	for _, acked := range []float64{1, 1, 1, 300, 300, 300} {
		series = append(series, Second{At: float64(101 + len(series)), Offered: 100, Acknowledged: acked, Lateness: 2, Connected: 2})
	}
	if rec.read(series, s); rec.RateBack != 12 || rec.CaughtUp != -1 {
		t.Errorf("got %+v, want the rate after 12 s, behind the second stall", rec)
	}
	if rec.read(series[:2], s); rec.Connected != -1 || rec.RateBack != -1 || rec.CaughtUp != -1 {
		t.Errorf("got %+v, want never", rec)
	}
}

// The two other nodes acknowledge everything, however far the third one lags.
func TestRecoveryTellsTheStoresFromTheFleet(t *testing.T) {
	c := &Config{Devices: 1_000_000, GatewayDevices: 1_000_000, Interval: 40 * time.Second}
	c.Shards = 24
	var series []Second
	for i, backlog := range []int64{900_000, 10_000_000, 6_700_000, -1, 6_800_000, 6_700_000, 900_000} {
		series = append(series, Second{At: float64(1 + i), Connected: 1, Backlog: backlog})
	}
	var rec Recovery
	if rec.read(series, c); rec.CaughtUp != 1 || rec.Stored != 6 {
		t.Errorf("got %+v, want the fleet after 1 s and the stores after 6", rec)
	}
	if rec.read(series[:4], c); rec.Stored != -1 {
		t.Errorf("got %+v, although a node has not answered", rec)
	}
}

func TestFitKeepsARateThatTheProbeSustains(t *testing.T) {
	c := Config{Devices: 1_000_000, Interval: 10 * time.Second}
	if got := c.fittedInterval(&Steady{Offered: 220_000, Acknowledged: 219_000}); got != c.Interval {
		t.Errorf("a fast machine gets the interval %v, want %v", got, c.Interval)
	}
	if got := c.fittedInterval(&Steady{Offered: 220_000, Acknowledged: 25_100 / fitShare}); got != 40*time.Second {
		t.Errorf("a slow machine gets the interval %v, want 40s", got)
	}
}
