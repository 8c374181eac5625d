package rehearsal

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/sluice-iot/sluice/bench/reference"
	"github.com/sluice-iot/sluice/bench/report"
	"github.com/sluice-iot/sluice/e2e/stock"
	"github.com/sluice-iot/sluice/internal/lib/retry"
)

// damage does to the real cluster what the checks must notice, without telling the journal.
func (r *rehearsal) damage() {
	must(r.t, r.loseZone(r.t.Context()))
	must(r.t, r.await(r.healthy))
	r.run(r.t, "device", "delete", r.routine.ID(4), "--data", "--confirm")
	r.run(r.t, "device", "delete", stock.Prefix+"bridged-0", "--data", "--confirm")
	r.publish(fmt.Appendf(nil, `{"device_id":%q,"sensors":{"temperature":0}}`, r.routine.ID(20)))
	background(r.t, func(ctx context.Context) {
		for retry.Wait(ctx, 20*time.Millisecond) { // each idle connection holds memory, a goroutine and a descriptor
			if conn, err := r.dial(ctx, r.Nodes()[1].HTTP, ""); err == nil {
				fmt.Fprint(conn, "GET /healthz HTTP/1.1\r\nHost: localhost\r\n\r\n")
				context.AfterFunc(ctx, func() { conn.Close() })
			}
		}
	})
}

func (r *rehearsal) requireFailures() {
	for _, name := range []string{"Stock", "Readings", "Totals", "Alerts", "Notifications", "Commands", "The sink", "The wide table", "Goroutines", "Descriptors", "No alarm"} {
		if !slices.ContainsFunc(r.result.Checks, func(c report.Check) bool { return !c.Passed && strings.HasPrefix(c.Name, name) }) {
			r.t.Errorf("the check %q has not noticed the damage", name)
		}
	}
}

func TestCensusNoticesOneWrongReading(t *testing.T) {
	start := time.Unix(reference.Start, 0)
	routine := &reference.Routine{Devices: 7, Interval: time.Second, Spell: 4, HistoryEnd: start.Add(-time.Hour), Start: start}
	end := start.Add(2500 * time.Millisecond)
	var rows [][4]string
	for i := range routine.Devices {
		for round := range routine.Rounds(i, end) {
			for _, x := range routine.Readings(i, round) {
				rows = append(rows, [4]string{routine.ID(i), routine.Time(i, round).Format(time.RFC3339Nano), x.Sensor, fmt.Sprint(x.Value)})
			}
		}
	}
	first := rows[0]
	for name, instead := range map[string][][4]string{
		"intact":   {first},
		"lost":     {},
		"repeated": {first, first},
		"changed":  {{first[0], first[1], first[2], "1"}},
		"moved":    {{first[0], end.Format(time.RFC3339Nano), first[2], first[3]}},
		"foreign":  {first, {"other-000000", first[1], first[2], first[3]}},
	} {
		c := newCensus(routine)
		for _, row := range slices.Concat(instead, rows[1:]) {
			c.add(row[0], row[1], row[2], row[3])
		}
		if _, err := c.complete(end, false); (err == nil) != (name == "intact") {
			t.Errorf("%s: %v", name, err)
		}
	}
}

func TestGrowthIsToldFromASawtooth(t *testing.T) {
	for name, size := range map[string]func(int) int{
		"sawtooth": func(n int) int { return 100 + n%10 },
		"growing":  func(n int) int { return 100 + n },
		"absent":   func(int) int { return 0 },
	} {
		h := history{quiet: time.Unix(50, 0), end: time.Unix(100, 0)}
		for n := range 100 {
			m := map[string]float64{logSize: float64(size(n)) * mib, resident: float64(size(n)) * mib, logWritten: float64(n) * mib}
			h.samples = append(h.samples, sample{at: time.Unix(int64(n), 0), nodes: [3]map[string]float64{m, m, m}})
		}
		_, levelErr := h.level(resident, mib, 10)
		_, logErr := h.logLevel()
		_, limitErr := h.withinMemory(150)
		for i, err := range []error{levelErr, logErr, limitErr} {
			if (err == nil) != (name == "sawtooth") {
				t.Errorf("%s, check %d: %v", name, i, err)
			}
		}
	}
}

func TestFaultExcusesOnlyItsOwnIncidents(t *testing.T) {
	for i, excused := range map[incident]bool{
		{at: time.Unix(15, 0), kind: "node_down"}: true,
		{at: time.Unix(15, 0), kind: "rows_lost"}: false,
		{at: time.Unix(9, 0), kind: "node_down"}:  false,
		{at: time.Unix(21, 0), kind: "node_down"}: false,
	} {
		var j journal
		j.explain(episode{"Zone outage", time.Unix(10, 0), time.Unix(20, 0), []string{"node_down"}})
		j.add(i)
		if err := j.unexplained(); (err == nil) != excused {
			t.Errorf("%v: %v", i, err)
		}
	}
}

func TestBusyMachineExcusesOnlyStarvation(t *testing.T) {
	for kind, excused := range map[string]bool{"node_down": true, "rows_lost": false, "exit": false, "log": false, "dashboard": false} {
		j := journal{busy: true}
		j.add(incident{kind: kind})
		if err := j.unexplained(); (err == nil) != excused {
			t.Errorf("%s: got %v, want excused=%v", kind, err, excused)
		}
	}
}
