package rehearsal

import (
	"slices"
	"strings"
	"testing"
	"time"
)

// disconnects collects the reasons for which nodes close connections, because MQTT 3.1.1 tells the clients none.
type disconnects struct {
	totals map[[2]string]float64 // by node and reason
	events []disconnectEvent
}

// disconnectEvent is an increase between two samples.
type disconnectEvent struct {
	at     time.Time
	reason string
	count  float64
}

func (d *disconnects) observe(at time.Time, node string, metrics map[string]float64) {
	if d.totals == nil {
		d.totals = map[[2]string]float64{}
	}
	for series, total := range metrics {
		label, found := strings.CutPrefix(series, `sluice_broker_disconnects_total{reason="`)
		if !found {
			continue
		}
		reason := strings.TrimSuffix(label, `"}`)
		key := [2]string{node, reason}
		increase := total - d.totals[key]
		if increase < 0 { // the node has restarted
			increase = total
		}
		d.totals[key] = total
		if increase > 0 {
			d.events = append(d.events, disconnectEvent{at, reason, increase})
		}
	}
}

// disconnectSummary adds up the events with the same reason during one fault.
type disconnectSummary struct {
	fault, reason string
	count         float64
	first, last   time.Time
}

func (d *disconnects) summarize(episodes []episode) (summaries []disconnectSummary) {
	for _, event := range d.events {
		fault := "NONE"
		for _, e := range episodes {
			if !event.at.Before(e.from) && !event.at.After(e.to) {
				fault = e.name
			}
		}
		i := slices.IndexFunc(summaries, func(s disconnectSummary) bool { return s.fault == fault && s.reason == event.reason })
		if i < 0 {
			i = len(summaries)
			summaries = append(summaries, disconnectSummary{fault: fault, reason: event.reason, first: event.at})
		}
		summaries[i].count += event.count
		summaries[i].last = event.at
	}
	return summaries
}

func TestDisconnectsAreSummarizedByFaultAndReason(t *testing.T) {
	minute := func(n int64) time.Time { return time.Unix(60*n, 0) }
	var d disconnects
	for n, total := range []float64{0, 5, 7, 1, 1, 16} { // a restart before the fourth sample
		d.observe(minute(int64(n)), "n0", map[string]float64{
			`sluice_broker_disconnects_total{reason="elsewhere"}`: total,
			"go_goroutines": 100,
		})
	}
	got := d.summarize([]episode{{name: "Zone outage", from: minute(1), to: minute(3)}})
	want := []disconnectSummary{
		{"Zone outage", "elsewhere", 8, minute(1), minute(3)},
		{"NONE", "elsewhere", 15, minute(5), minute(5)},
	}
	if !slices.Equal(got, want) {
		t.Errorf("got %v, want %v", got, want)
	}
}
