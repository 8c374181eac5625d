package e2e

import (
	"encoding/json"
	"fmt"
	"math"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/sluice-iot/sluice/api/client"
	v1 "github.com/sluice-iot/sluice/api/v1"
	"github.com/sluice-iot/sluice/internal/dev/devcluster"
	"github.com/sluice-iot/sluice/internal/testing/pgtest"
	"github.com/sluice-iot/sluice/internal/testing/testcluster"
)

// The readings span three days, during which Europe changes to summer time.
const modelTicks = 3 * 24 * 12

func modelTime(tick int) time.Time {
	return time.Date(2026, 3, 27, 20, 0, 0, 0, time.UTC).Add(time.Duration(tick) * modelTick)
}

// modelFleet returns devices with gaps, dips and counter resets, and their messages in random order. No two devices report at
// the same time, and values are multiples of 1/4, so that rankings do not depend on rounding.
func modelFleet(random *rand.Rand) (devices []*modelDevice, messages []string) {
	devices = []*modelDevice{
		{id: "a", site: "oslo", groups: []string{"cold", "north"}}, {id: "b", site: "oslo", groups: []string{"north"}},
		{id: "c", site: "=rome, it"}, {id: "d", groups: []string{"cold"}},
	}
	for n, d := range devices {
		d.series = map[string][]modelReading{}
		counter := 1000.0
		for tick := n + 40*n; tick < modelTicks; tick += len(devices) {
			if random.IntN(25) == 0 {
				tick += len(devices) * random.IntN(40)
			}
			if counter += float64(random.IntN(9)) / 4; random.IntN(20) == 0 && counter > 25 && (n > 0 || tick > 400) {
				counter = float64(random.IntN(3))
			}
			sensors := map[string]any{"kwh": counter}
			if counter > 25 && random.IntN(6) == 0 {
				sensors["kwh"] = counter - 1.5
			}
			if random.IntN(3) > 0 {
				sensors["temperature"] = float64(random.IntN(160)-40) / 4
			}
			if random.IntN(8) == 0 {
				sensors["door"], sensors["mode"] = random.IntN(2) == 0, []string{"heat", "cool", "idle"}[random.IntN(3)]
			}
			for sensor, v := range sensors {
				d.series[sensor] = append(d.series[sensor], modelReading{modelTime(tick), v})
			}
			m := map[string]any{"device_id": d.id, "timestamp": modelTime(tick), "backfill": true, "sensors": sensors}
			if d.site != "" {
				m["metadata"] = map[string]string{"site": d.site}
			}
			messages = append(messages, string(firstResult(json.Marshal(m))))
		}
		messages = append(messages, fmt.Sprintf(`{"device_id":%q,"timestamp":%d,"backfill":true,"sensors":{"temperature":999},"quality":{"temperature":"bad"}}`,
			d.id, modelTime(301+n).Unix()))
		d.bad = modelTime(301 + n)
	}
	random.Shuffle(len(messages), func(i, k int) { messages[i], messages[k] = messages[k], messages[i] })
	return devices, messages
}

func randomBucketQuery(random *rand.Rand) client.ReadingsQuery {
	pick := func(list ...string) string { return list[random.IntN(len(list))] }
	q := client.ReadingsQuery{Page: []int{37, 1000, 1000}[random.IntN(3)]}
	aggs := strings.Fields("avg min max last count sum first increase twa integral p0 p50 p99.9 p100 duration:on duration:heat share:>20 share:cool")
	if random.IntN(3) == 0 {
		aggs = aggs[:7] // these need no readings
	}
	for _, i := range random.Perm(len(aggs))[:1+random.IntN(5)] {
		q.Agg = append(q.Agg, aggs[i])
	}
	switch step := pick("70m", "2h", "6h", "Europe/Berlin", "Asia/Kathmandu", "all"); {
	case step == "all":
		q.Whole = true
	case strings.Contains(step, "/"):
		q.Calendar, q.TimeZone = "1d", step
	default:
		q.Step = firstResult(time.ParseDuration(step))
	}
	if from := random.IntN(modelTicks+100) - 50; q.Whole || random.IntN(6) > 0 {
		q.From, q.To, q.Fill = modelTime(from), modelTime(from+1+random.IntN(400)), pick("", "", "null", "previous", "linear", "-1.5")
	}
	q.Sensors, q.By = strings.Fields(pick("", "kwh", "mode temperature", "door absent")), strings.Fields(pick("", "", "site", "group", "sensor"))
	if slices.Contains(q.Agg, "increase") {
		q.Sensors = []string{"kwh"}
	}
	if n := random.IntN(8) - 2; n < 3 && q.Fill != "linear" && q.Agg[0] != "p99.9" && q.Agg[0] != "integral" {
		q.Top, q.Bottom = max(n, 0), max(-n, 0)
	}
	if random.IntN(2) == 0 {
		q.Devices = []string{"a", "b", "c", "d"}
	} else {
		q.Where = `not id like "door-*"`
	}
	return q
}

func queryModelRows(t *testing.T, cl *client.Client, q client.ReadingsQuery) (rows []modelRow) {
	t.Helper()
	add := func(owner string, b *v1.Bucket, err error) {
		if err != nil {
			t.Fatalf("%+v: %v", q, err)
		}
		row := modelRow{owner: owner, sensor: b.Sensor, start: b.Time.Time()}
		for _, agg := range q.Agg {
			v, ok := b.Figure(agg)
			if !ok {
				v = math.NaN()
			}
			row.values = append(row.values, v)
		}
		rows = append(rows, row)
	}
	if len(q.By) > 0 {
		for b, err := range cl.GroupBuckets(t.Context(), q) {
			add(b.Group[q.By[0]], &b.Bucket, err)
		}
		return rows
	}
	for b, err := range cl.DevicesBuckets(t.Context(), q) {
		add(b.DeviceID, &b.Bucket, err)
	}
	return rows
}

func sameModelRow(a, b modelRow) bool {
	return a.owner == b.owner && a.sensor == b.sensor && a.start.Equal(b.start) && slices.EqualFunc(a.values, b.values, func(x, y float64) bool {
		return math.Abs(x-y) <= 1e-9*(1+math.Abs(y)) || math.IsNaN(x) && math.IsNaN(y)
	})
}

// TestAggregatesEqualModel compares random queries with a naive model. Some readings are stored, some are unflushed,
// some are both, and some are deleted.
func TestAggregatesEqualModel(t *testing.T) {
	testcluster.Simulate(t, func(t *testing.T) { compareAggregates(t, "embedded", 0) })
}

func TestAggregatesEqualModelWithADatabase(t *testing.T) {
	t.Parallel()
	compareAggregates(t, "postgres", 1)
}

func compareAggregates(t *testing.T, store string, seed int) {
	random := rand.New(rand.NewPCG(12, uint64(seed)))
	devices, messages := modelFleet(random)
	database := ""
	if store == "postgres" {
		database = pgtest.Start(t, pgtest.Options{FromTemplate: true}).Database(t)
	}
	n, cl := loadModelFleet(t, database, devices, messages)
	compared := 0
	for range 150 {
		q := randomBucketQuery(random)
		got, want := queryModelRows(t, cl, q), (&bucketModel{q, devices, firstResult(time.LoadLocation(q.TimeZone))}).answer()
		for i := range max(len(got), len(want)) {
			if i >= len(got) || i >= len(want) || !sameModelRow(got[i], want[i]) {
				t.Fatalf("%+v\nrow %d of %d is %v\nwant of %d %v", q, i, len(got), got[i:min(i+1, len(got))], len(want), want[i:min(i+1, len(want))])
			}
		}
		compared += len(want)
	}
	if compared < 2000 {
		t.Errorf("the queries have only %d rows", compared)
	}
	out := succeeds(t, n, "query", "--by", "site", "--sensor", "kwh", "--step", "all", "--agg", "count,p50", "--fill", "null", "--from", "2026-05-01", "--format", "csv")
	const row = ",2026-05-01T00:00:00.000000Z,kwh,0,\n"
	if want := "site,time,sensor,count,p50\n" + row + `"'=rome, it"` + row + "oslo" + row; out != want {
		t.Errorf("sluice query printed\n%s\nwant\n%s", out, want)
	}
	checkEqualTimes(t, n, "stored")
	checkEqualTimes(t, n, "unflushed")
}

// loadModelFleet flushes two thirds of the messages, and leaves an overlapping half in the log.
func loadModelFleet(t *testing.T, database string, devices []*modelDevice, messages []string) (n *devcluster.Node, cl *client.Client) {
	dir := t.TempDir()
	publish := func(flush time.Duration, messages []string) *devcluster.Cluster {
		c := testcluster.Start(t, func(o *devcluster.Options) {
			o.Dir, o.Nodes, o.Zones, o.Database, o.FlushInterval = dir, 1, []string{"a"}, database, flush
		})
		var err error
		n = c.Nodes()[0]
		if cl, err = n.Client(); err != nil {
			t.Fatal(err)
		}
		t.Cleanup(cl.Close)
		if _, err := cl.Publish(t.Context(), []byte(strings.Join(messages, "\n")), ""); err != nil {
			t.Fatal(err)
		}
		return c
	}
	c := publish(200*time.Millisecond, append(equalTimes("stored"), messages[:2*len(messages)/3]...))
	awaitFlushed(t, c)
	if err := c.Stop(t.Context()); err != nil {
		t.Fatal(err)
	}
	publish(10*time.Minute, append(equalTimes("unflushed"), messages[len(messages)/2:]...))
	if l, err := cl.Ledger(t.Context()); err != nil || l.Totals.Pending == 0 {
		t.Fatalf("no messages are unflushed: %v", err)
	}
	from, to := modelTime(200), modelTime(330)
	if err := cl.DeleteReadings(t.Context(), "a", "kwh", from, to); err != nil {
		t.Fatal(err)
	}
	devices[0].series["kwh"] = slices.DeleteFunc(devices[0].series["kwh"], func(r modelReading) bool { return !r.at.Before(from) && r.at.Before(to) })
	succeeds(t, n, "group", "add", "cold", "a", "d")
	succeeds(t, n, "group", "add", "north", "a", "b")
	return n, cl
}

// equalTimes returns one publish in which a door opens and closes within a second, and later moves. The closed state sorts
// first, by value and by text.
func equalTimes(name string) []string {
	var list []string
	for _, m := range []struct {
		tick, open int
		text, site string
	}{{0, 1, "open", "oslo"}, {0, 0, "closed", "oslo"}, {1, 0, "closed", "rome"}} {
		list = append(list, fmt.Sprintf(`{"device_id":"door-%s","timestamp":%d,"sensors":{"open":%d,"state":%q},"metadata":{"site":%q}}`,
			name, modelTime(m.tick).Unix(), m.open, m.text, m.site))
	}
	return []string{"[" + strings.Join(list, ",") + "]"}
}

func checkEqualTimes(t *testing.T, n *devcluster.Node, name string) {
	t.Helper()
	const at = "2026-03-27T20:00:00.000000Z"
	for command, want := range map[string]string{
		"query --step=1m --agg=last":                                    at + ",open,0\n",
		"query --step=1m --agg=first,last":                              at + ",open,1,0\n",
		"query --step=1h --agg=duration:on":                             at + ",open,0\n",
		"query --step=1h --agg=duration:closed":                         at + ",state,300\n",
		"query --step=1h --agg=count --by=site --attributes-at=reading": "oslo," + at + ",open,2\nrome," + at + ",open,1\n",
	} {
		if out := succeeds(t, n, append(strings.Fields(command), "door-"+name, "--format=csv")...); !strings.Contains(out, want) {
			t.Errorf("%s of the %s door printed\n%swant\n%s", command, name, out, want)
		}
	}
	out := succeeds(t, n, "device", "timeline", "door-"+name, "--sensor=state", "--from=2026-03-27T20:01:00Z")
	if strings.Contains(out, "open") || !strings.Contains(out, "closed") {
		t.Errorf("the timeline of the %s door is\n%swant only closed", name, out)
	}
}
