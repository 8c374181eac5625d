package alerttest

import (
	"cmp"
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"

	"github.com/sluice-iot/sluice/store/alertquery"
	"github.com/sluice-iot/sluice/telemetry"
)

const (
	start   = 1_769_040_000_000_000
	second  = 1_000_000
	devices = 12
)

// Flushes returns batches of shard 1 in which alerts open, close and are acknowledged. The first ones are untyped.
func Flushes() (batches []*telemetry.Batch) {
	random := rand.New(rand.NewPCG(1, 2))
	var all []telemetry.Anomaly
	for n := range uint64(12) {
		b := &telemetry.Batch{Shard: 1, From: n, To: n + 1, Term: 1}
		for d := range devices {
			site := []telemetry.Attribute{{Key: "site", Value: Current("", "site")}}
			b.Updates = append(b.Updates, telemetry.DeviceUpdate{Device: device(d), FirstSeen: start, LastSeen: start, Attributes: site})
		}
		for i := range all {
			if random.IntN(5) == 0 {
				advance(&all[i], random)
				b.Anomalies = append(b.Anomalies, all[i])
			}
		}
		for i := range 40 {
			all = append(all, newAlert(random, n, i))
			b.Anomalies = append(b.Anomalies, all[len(all)-1])
		}
		slices.SortFunc(b.Anomalies, func(x, y telemetry.Anomaly) int { return strings.Compare(x.ID, y.ID) })
		batches = append(batches, b)
	}
	return batches
}

// Current returns the attributes that all devices have now.
func Current(_, key string) string { return map[string]string{"site": "oslo"}[key] }

func device(n int) string { return fmt.Sprintf("d-%02d", n) }

func pick[T any](random *rand.Rand, from ...T) T { return from[random.IntN(len(from))] }

func newAlert(random *rand.Rand, flush uint64, i int) telemetry.Anomaly {
	a := pick(random,
		telemetry.Anomaly{ID: "1-%d-%d", Cause: "spike", Shares: "a 0.6, b 0.4\x1ftoo high"},
		telemetry.Anomaly{ID: "1-%d-p%d", Cause: "level"},
		telemetry.Anomaly{ID: "1-%d-r%d", Cause: "health: warm", Shares: "a is 3 (> 2)"},
		telemetry.Anomaly{ID: "model.wear:%d0%02d", Cause: "model: wear"},
		telemetry.Anomaly{ID: "edge-site:%d0%02d", Cause: "site_offline"},
		telemetry.Anomaly{ID: "other:%d0%02d", Cause: "health: warm"},
	)
	a.ID = fmt.Sprintf(a.ID, flush, i)
	a.Device, a.Sensor = device(random.IntN(devices)), pick(random, "a", "b")
	a.Opened = start + (int64(flush)*20+random.Int64N(60))*second
	a.Severity = float64(random.IntN(100))
	if flush > 2 {
		a = a.Typed()
		a.Attributes = telemetry.NewAlertAttributes([]telemetry.Attribute{
			{Key: "site", Value: pick(random, "oslo", `Köln's 100% "süd"`)}, {Key: telemetry.FleetGroup, Value: pick(random, "x", "x,y", "yy")},
		})
	}
	return a
}

func advance(a *telemetry.Anomaly, random *rand.Rand) {
	switch {
	case a.Closed == 0:
		a.Closed = a.Opened + random.Int64N(50)*second
	case a.Past():
		a.Opened -= 30 * second
	case a.Kind != "" && a.AckedBy == "":
		a.AckedBy, a.Acked = "operator", a.Closed
	default:
		a.AckedBy, a.Acked = "", 0
	}
}

func randomQuery(random *rand.Rand, alerts []telemetry.Anomaly) alertquery.Query {
	q, like := alertquery.All(pick(random, 7, 50, 1000)), pick(random, alerts...)
	for range random.IntN(3) {
		pick(random,
			func() { q.IDs = []string{like.ID} },
			func() { q.Device = like.Device },
			func() { q.Sensor = like.Sensor },
			func() { q.Rule = "warm" },
			func() { q.Kind = like.Kind },
			func() { q.Source = pick(random, "other", telemetry.OwnSource) },
			func() { q.Group = "y" },
			func() { q.SeverityMin = like.Severity },
			func() {
				q.Attributes = map[string][]string{"site": {"none", pick(random, "oslo", `Köln's 100% "süd"`)}}
			},
			func() { q.Acknowledged = new(pick(random, true, false)) },
			func() { q.ClosedFrom, q.OpenedTo = like.Closed, like.Closed+40*second },
			func() { q.OpenedFrom = like.Opened },
		)()
	}
	return q
}

// Closed returns the latest version of each closed alert, typed and newest first.
func Closed(batches []*telemetry.Batch) []telemetry.Anomaly {
	latest := map[string]telemetry.Anomaly{}
	for _, b := range batches {
		for _, a := range b.Anomalies {
			if a.Closed != 0 {
				latest[a.ID] = a.Typed()
			}
		}
	}
	return slices.SortedFunc(maps.Values(latest), func(a, b telemetry.Anomaly) int {
		return cmp.Or(cmp.Compare(b.Opened, a.Opened), strings.Compare(b.ID, a.ID))
	})
}

// Compare pages through seeded queries and compares the results with the given alerts.
func Compare(t *testing.T, alerts []telemetry.Anomaly, ask func(alertquery.Query) ([]telemetry.Anomaly, error)) {
	t.Helper()
	random, total := rand.New(rand.NewPCG(3, 4)), 0
	for range 60 {
		q := randomQuery(random, alerts)
		want := slices.DeleteFunc(slices.Clone(alerts), func(a telemetry.Anomaly) bool { return !q.Matches(&a, Current) })
		var got []telemetry.Anomaly
		for more := true; more && len(got) <= len(want); {
			page, err := ask(q)
			if err != nil {
				t.Fatalf("%+v: %v", q, err)
			}
			for i := range page {
				got = append(got, page[i].Typed())
				q.After = new(alertquery.PositionOf(&page[i]))
			}
			more = len(page) == q.Limit
		}
		for i := range max(len(got), len(want)) {
			if i >= min(len(got), len(want)) || got[i] != want[i] {
				t.Fatalf("%+v: alert %d is\n%+v, want\n%+v", q, i, got[i:min(i+1, len(got))], want[i:min(i+1, len(want))])
			}
		}
		total += len(got)
	}
	if total < 1000 {
		t.Errorf("only %d alerts were compared", total)
	}
}
