package e2e

import (
	"encoding/json"
	"errors"
	"fmt"
	"math"
	"math/rand/v2"
	"net/http"
	"net/url"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/sluice-iot/sluice/api/client"
	v1 "github.com/sluice-iot/sluice/api/v1"
	"github.com/sluice-iot/sluice/internal/dev/devcluster"
	"github.com/sluice-iot/sluice/internal/testing/pgtest"
	"github.com/sluice-iot/sluice/internal/testing/testcluster"
	"github.com/sluice-iot/sluice/internal/testing/testenv"
	"github.com/sluice-iot/sluice/shard/device"
)

// promStart is the beginning of the 90 minutes of promFleet.
var promStart = time.Date(2026, 3, 1, 0, 0, 0, 0, time.UTC)

// promSeries is a sensor of a device in promFleet.
type promSeries struct {
	sensor, device, site string
	points               []v1.PromQLPoint
}

// promFleet returns six freezers at three sites with a gauge and a counter. One stops early, and one counter resets. No time is a
// whole second, because Prometheus 2 includes the start of a range and Prometheus 3 does not.
func promFleet() (fleet []promSeries) {
	r := rand.New(rand.NewPCG(1, 2))
	for d := range 6 {
		gauge := promSeries{sensor: "temperature", device: fmt.Sprint("freezer-", d), site: []string{"berlin", "oslo", "rome"}[d%3]}
		counter, total := gauge, 1000.0
		counter.sensor = "kwh"
		for i := range map[bool]int{false: 180, true: 70}[d == 5] {
			at := promStart.Add(time.Duration(i*30_000+r.IntN(20)*1000+1+r.IntN(999)) * time.Millisecond)
			if total += float64(r.IntN(100)) / 8; d == 2 && i == 100 {
				total = 0.5
			}
			gauge.points = append(gauge.points, v1.PromQLPoint{Time: at, Value: math.Round(100*(float64(d-22)+3*math.Sin(float64(i)/20)+r.Float64())) / 100})
			counter.points = append(counter.points, v1.PromQLPoint{Time: at, Value: total})
		}
		fleet = append(fleet, counter, gauge)
	}
	return fleet
}

// publishPromFleet publishes the readings in [from, to) minutes, each with a new request ID.
func publishPromFleet(t *testing.T, cl *client.Client, from, to int) {
	t.Helper()
	var lines strings.Builder
	for _, s := range promFleet() {
		for _, p := range s.points {
			if minute := int(p.Time.Sub(promStart).Minutes()); from <= minute && minute < to {
				fmt.Fprintf(&lines, `{"device_id":%q,"timestamp":%q,"sensors":{%q:%v},"metadata":{"site":%q,"request":"r%d"}}`+"\n",
					s.device, p.Time.Format(time.RFC3339Nano), s.sensor, p.Value, s.site, p.Time.UnixMilli())
			}
		}
	}
	publishPromLines(t, cl, lines.String())
}

func publishPromLines(t *testing.T, cl *client.Client, lines string) {
	t.Helper()
	if counts, err := cl.Publish(t.Context(), []byte(lines), client.NewKey()); err != nil || counts.Quarantined > 0 {
		t.Fatalf("publish: %+v, %v", counts, err)
	}
}

// evaluatePromQL retries while the cluster is unavailable.
func evaluatePromQL(t *testing.T, cl *client.Client, q client.PromQLQuery) (result v1.PromQLResult) {
	t.Helper()
	var err error
	testenv.Eventually(t, q.Expr, func() bool {
		result, err = cl.PromQL(t.Context(), q)
		return !errors.Is(err, v1.ErrUnavailable)
	})
	if err != nil {
		t.Fatalf("%s: %v", q.Expr, err)
	}
	return result
}

// wantPromQL compares the results of instant queries, written as "labels value; ...".
func wantPromQL(t *testing.T, cl *client.Client, at time.Time, want map[string]string) {
	t.Helper()
	for expr, text := range want {
		var got []string
		for _, s := range evaluatePromQL(t, cl, client.PromQLQuery{Expr: expr, At: at}).Series {
			got = append(got, fmt.Sprint(strings.TrimPrefix(fmt.Sprint(s.Labels), "map"), " ", s.Points[0].Value))
		}
		if slices.Sort(got); strings.Join(got, "; ") != text {
			t.Errorf("%s:\n got %s\nwant %s", expr, strings.Join(got, "; "), text)
		}
	}
}

// makePromCases stores what Prometheus has no equivalent for.
func makePromCases(t *testing.T, n *devcluster.Node) {
	t.Helper()
	cl := clientOf(t, n)
	publish := func(device string, minute int, rest string) {
		publishPromLines(t, cl, fmt.Sprintf(`{"device_id":%q,"timestamp":%d,%s}`, device, promStart.Unix()+int64(minute)*60, rest))
	}
	for minute := -600; minute <= 0; minute += 120 {
		publish("tank", minute, fmt.Sprintf(`"sensors":{"Füllstand.oben":%d}`, -minute/60))
	}
	publish("valve", 0, `"sensors":{"flow":1,"mode":"off","hall":"<b>\"7\"</b>"}`)
	publish("valve", 1, `"sensors":{"flow":999,"mode":"heat"}`)
	publish("valve", 2, `"sensors":{"flow":85}`)
	publish("valve", 2, `"sensors":{"flow":21}`)
	publish("valve", 3, `"sensors":{"flow":500},"quality":{"flow":"BadSensorFailure"}`)
	succeeds(t, n, "device", "delete-readings", "valve", "--sensor", "flow", "--from", "2026-03-01T00:01:00Z", "--to", "2026-03-01T00:02:00Z", "--confirm")
	publish("reused", 0, `"sensors":{"level":100}`)
	succeeds(t, n, "device", "delete", "reused", "--data", "--confirm")
	publish("reused", 1, `"sensors":{"level":7}`)
	succeeds(t, n, "group", "add", "north", "tank", "valve")
	succeeds(t, n, "group", "add", "water", "valve")
	shadowHTTP(t, n, "POST", "/write?precision=s", fmt.Sprintf("disk,host=web1,path=/var used=5 %d\ndisk,host=web1,path=/ used=6 %[1]d", promStart.Unix()))
	var lines strings.Builder
	for i := range 6 { // some of these devices move in a resize
		fmt.Fprintf(&lines, "env,host=long%d,building=%s,zone=%d power=1,volts=2 %d\n", i, strings.Repeat("b", 200), i%2, promStart.Unix())
	}
	for i := range device.SeriesMax + 4 {
		fmt.Fprintf(&lines, "truck,host=gateway,fleet=%d,truck=%d fuel=1 %d\n", i%2, i, promStart.Unix())
	}
	shadowHTTP(t, n, "POST", "/write?precision=s", lines.String())
}

func wantPromCases(t *testing.T, cl *client.Client) {
	t.Helper()
	wantPromQL(t, cl, promStart.Add(90*time.Minute), map[string]string{
		`sum(count_over_time({__name__=~"kwh"}[2h]))`: "[] 970",
		`count by (site) (temperature)`:               "[site:berlin] 2; [site:oslo] 2; [site:rome] 1",
		`count(count by (request) (temperature))`:     "[] 5",
		`Füllstand.oben`:                              "[__name__:Füllstand.oben device_id:tank group:north] 0",
		`sum_over_time(flow[1d])`:                     `[device_id:valve group:north,water hall:<b>"7"</b>] 22`,
		`sum by (mode) (sum_over_time(flow[1d]))`:     "[mode:heat] 22",
		`count(last_over_time({group="north"}[1d]))`:  "[] 2",
		`sum_over_time(level[1d])`:                    "[device_id:reused] 7",
		`sum by (path) (disk.used)`:                   "[path:/] 6; [path:/var] 5",
		`sum by (instance) (disk.used)`:               "[instance:web1] 11",
		`sum by (zone) (env.power + env.volts)`:       "[zone:0] 9; [zone:1] 9",
		`count by (fleet) (truck.fuel)`:               "[fleet:0] 2050; [fleet:1] 2050",
	})
}

// compareSplitWithUnsplit relies on sort, which makes the answering node collect all series and aggregate them itself.
func compareSplitWithUnsplit(t *testing.T, cl *client.Client) {
	r := rand.New(rand.NewPCG(3, 4))
	for _, aggregation := range []string{
		"sum by (site) (%s)", "avg by (site) (%s)", "count(%s)", "min(%s)", "max without (device_id) (%s)", "stddev(%s)",
		"quantile(0.3, %s)", "sum(topk(2, %s))", "sum(bottomk by (site) (1, %s))", `count_values("v", round(%s, 100))`,
	} {
		for _, operand := range []string{"temperature", "rate(kwh[10m] offset 3m)", "kwh / temperature @ end()"} {
			from := promStart.Add(time.Duration(r.IntN(1800)) * time.Second)
			q := client.PromQLQuery{Expr: fmt.Sprintf(aggregation, operand), From: from, To: from.Add(time.Hour), Step: time.Duration(60+r.IntN(600)) * time.Second}
			got := evaluatePromQL(t, cl, q).Series
			q.Expr = fmt.Sprintf(aggregation, "sort("+operand+")")
			if want := evaluatePromQL(t, cl, q).Series; len(want) == 0 || !samePromSeries(got, want) {
				t.Errorf("%+v:\n got %v\nwant %v", q, got, want)
			}
		}
	}
}

// TestPromQL puts the first hour into the store, and the rest into other shards where it is not flushed.
func TestPromQL(t *testing.T) {
	t.Parallel()
	c := testcluster.Start(t, withShards(2), func(o *devcluster.Options) { o.FlushInterval = time.Hour })
	nodes := c.Nodes()
	cl := clientOf(t, nodes[1])
	publishPromFleet(t, cl, 0, 60)
	makePromCases(t, nodes[0])
	succeeds(t, nodes[0], "shards", "resize", "3")
	publishPromFleet(t, cl, 55, 90)
	wantPromCases(t, cl)
	if ledger, err := cl.Ledger(t.Context()); err != nil || ledger.Totals.Pending == 0 || ledger.Totals.Flushed == 0 {
		t.Errorf("want stored and unflushed messages: %+v, %v", ledger.Totals, err)
	}
	t.Run("Prometheus", func(t *testing.T) { compareWithPrometheus(t, nodes[2]) })
	t.Run("Split", func(t *testing.T) { compareSplitWithUnsplit(t, cl) })
	t.Run("Command", func(t *testing.T) { testPromQLCommand(t, nodes[0]) })

	if err := nodes[0].Kill(); err != nil {
		t.Fatal(err)
	}
	wantPromCases(t, cl)
	if err := nodes[2].Kill(); err != nil {
		t.Fatal(err)
	}
	wants(t, "without a quorum", shadowHTTP(t, nodes[1], "GET", "/prometheus/api/v1/query?timeout=2s&query=absent(temperature)", ""), "503", `"status":"error"`)
}

func TestPromQLWithADatabase(t *testing.T) {
	t.Parallel()
	server := pgtest.Start(t, pgtest.Options{FromTemplate: true})
	database := server.Database(t)
	c := testcluster.Start(t, withShards(2), func(o *devcluster.Options) { o.Nodes, o.Database = 1, database })
	n := c.Nodes()[0]
	cl := clientOf(t, n)
	publishPromFleet(t, cl, 0, 60)
	makePromCases(t, n)
	awaitFlushed(t, c)
	publishPromFleet(t, cl, 55, 90)
	wantPromCases(t, cl)
	t.Run("Prometheus", func(t *testing.T) { compareWithPrometheus(t, n) })
	t.Run("Grafana", func(t *testing.T) { testGrafanaRequests(t, n) })
	if err := server.Stop(); err != nil {
		t.Fatal(err)
	}
	wants(t, "without the database", shadowHTTP(t, n, "GET", "/prometheus/api/v1/query?timeout=5s&query=kwh[10y]", ""), "503", `"status":"error"`)
}

func testPromQLCommand(t *testing.T, n *devcluster.Node) {
	wants(t, "table", succeeds(t, n, "promql", "Füllstand.oben", "--at", "2026-03-01"), "TIME", "SENSOR", "DEVICE_ID", "2026-03-01T00:00:00Z  Füllstand.oben  tank")
	wants(t, "JSON", succeeds(t, n, "promql", "1/0", "--at", "2026-03-01", "--json"), `{"time":"2026-03-01T00:00:00Z","labels":{},"value":"+Inf"}`)
	got := succeeds(t, n, "promql", "sum by (hall) (-flow)", "--from", "2026-03-01", "--to", "2026-03-01T00:02:00Z", "--step", "2m", "--format", "csv")
	if want := "time,hall,value\n" + `2026-03-01T00:00:00Z,"<b>""7""</b>",-1` + "\n" + `2026-03-01T00:02:00Z,"<b>""7""</b>",-21` + "\n"; got != want {
		t.Errorf("CSV:\n%s\nwant\n%s", got, want)
	}
	fails(t, n, "1:14: parse error", "promql", "sum by (site temperature)")
	fails(t, n, "more than 11000 steps", "promql", "1", "--from", "1d", "--step", "1s")
	fails(t, n, "need --from", "promql", "1", "--step", "1s")
}

// testGrafanaRequests sends the kinds of request that Grafana's data source sends, and invalid ones.
func testGrafanaRequests(t *testing.T, n *devcluster.Node) {
	for _, c := range []struct {
		method, route, form string
		status              int
		want                string
	}{
		{"POST", "query", "query=1%2B1&time=4", 200, `{"status":"success","data":{"resultType":"scalar","result":[4,"2"]}}`},
		{"GET", "status/buildinfo", "", 200, `"version":"3.`},
		{"GET", "metadata", "limit=40000", 200, `"data":{}`},
		{"GET", "rules", "", 200, `"data":{"groups":[]}`},
		{"POST", "query_exemplars", "query=test&start=1&end=2", 200, `"data":[]`},
		{"GET", "label/__name__/values", "start=1772323200&end=1772328600&limit=40000", 200, `["Füllstand.oben","disk.used","env.power","env.volts","flow","kwh","level","temperature","truck.fuel"]`},
		{"GET", "label/U__device__id/values", "match[]=kwh&limit=1", 200, `"data":["freezer-0"],"warnings":["results truncated due to limit"]`},
		{"GET", "label/group/values", "", 200, `["north","water"]`},
		{"GET", "label/none/values", "", 200, `"data":[]`},
		{"POST", "labels", "match[]=kwh&match[]=level", 200, `["__name__","device_id","request","site"]`},
		{"POST", "series", "match[]=level&match[]={device_id%3D'reused'}", 200, `"data":[{"__name__":"level","device_id":"reused"}]`},
		{"POST", "query_range", "query=level&start=1772323260&end=1772323260.5&step=0.5&timeout=60s", 200, `"values":[[1772323260,"7"],[1772323260.5,"7"]]`},
		{"GET", "query", "query=level&time=2026-03-01T00:10:00Z&lookback_delta=5m&dedup=true", 200, `"result":[]},"warnings":["ignored unknown parameter \"dedup\""]`},
		{"GET", "format_query", "query=sum(a)by(b)", 200, `"sum by (b) (a)"`},
		{"GET", "query", "query=sum(", 400, `"errorType":"bad_data","error":"invalid query: 1:5: parse error`},
		{"GET", "query", "query=1&time=1772323200000", 400, "invalid time"},
		{"GET", "query_range", "query=1&start=2&end=1&step=1", 400, "end must not be before start"},
		{"GET", "query_range", "query=1&start=1&end=2&step=0", 400, "invalid step"},
		{"GET", "query_range", "query=1&start=NaN&end=2&step=1e99", 400, "invalid start"},
		{"GET", "series", "", 400, "match[] is required"},
		{"GET", "query", "query=kwh%2Bon()kwh&time=1772325000", 422, `"errorType":"execution"`},
		{"POST", "query", "query=" + strings.Repeat("1", 200_000), 413, "exceeds"},
	} {
		target, body := n.URL()+"/prometheus/api/v1/"+c.route, ""
		if form, _ := url.ParseQuery(c.form); c.method == "GET" {
			target += "?" + form.Encode()
		} else {
			body = form.Encode()
		}
		r, _ := http.NewRequestWithContext(t.Context(), c.method, target, strings.NewReader(body))
		r.Header.Set("Content-Type", "application/x-www-form-urlencoded")
		res, err := http.DefaultClient.Do(r)
		if err != nil {
			t.Fatal(err)
		}
		var got json.RawMessage
		if err := json.NewDecoder(res.Body).Decode(&got); err != nil || res.StatusCode != c.status || !strings.Contains(string(got), c.want) {
			t.Errorf("%s %s %.100s: %d %s (%v), want %d with %s", c.method, c.route, c.form, res.StatusCode, got, err, c.status, c.want)
		}
		res.Body.Close()
	}
}
