package fleetcheck

import (
	"fmt"
	"io"
	"net/http"
	"net/url"
	"os"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	v1 "github.com/sluice-iot/sluice/api/v1"
)

// TestCostOfDeclaredQueries compares the CPU time of queries in the previous release and in this one. The sensors are first
// undeclared, and then declared in this release only.
func TestCostOfDeclaredQueries(t *testing.T) {
	if os.Getenv("FLEET_BEFORE") == "" {
		t.Skip("make bench-declared runs it")
	}
	const rounds, reports = 9, 24
	const declaredRatio = 1.5 // of the most expensive query in docs/reference/benchmarks.md
	devices := setting(t, "DEVICES", 100_000)
	end := time.Now().Truncate(time.Hour).Add(-time.Hour)
	var clusters [2]cluster
	for i, binary := range []string{os.Getenv("FLEET_BEFORE"), os.Getenv("FLEET_BINARY")} {
		clusters[i].startNodes(t, binary)
		for report := range reports {
			clusters[i].publishMeters(t, devices, report, end.Add(time.Duration(report-reports)*15*time.Minute))
		}
	}
	time.Sleep(time.Minute) // the last flushes and compactions would count as queries
	period := fmt.Sprintf("&from=@%d&to=@%d&step=all&by=site", end.Add(-3*time.Hour).Unix(), end.Unix())
	promQL := func(expr string) string {
		return fmt.Sprintf("/prometheus/api/v1/query?time=%d&query=%s", end.Unix(), url.QueryEscape(expr))
	}
	queries := [][2]string{
		{"query: increase by site", "/api/v1/readings?sensor=kwh&agg=increase" + period},
		{"query: average by site", "/api/v1/readings?sensor=temp&agg=avg" + period},
		{"PromQL: increase by site", promQL("sum by (site) (increase(kwh[3h]))")},
		{"PromQL: maximum by site", promQL("max by (site) (max_over_time(temp[3h]))")},
		{"PromQL: average every 15m", fmt.Sprintf("/prometheus/api/v1/query_range?start=%d&end=%d&step=900&query=avg(temp)", end.Add(-3*time.Hour).Unix(), end.Unix())},
	}
	compare := func(state string, ratioMax float64) {
		for _, q := range queries {
			var ticks [2][]float64
			for round := range 2 * rounds {
				ticks[round%2] = append(ticks[round%2], clusters[round%2].cpuOf(t, q[1]))
			}
			slices.Sort(ticks[0])
			slices.Sort(ticks[1])
			before, now := ticks[0][rounds/2], ticks[1][rounds/2]
			fmt.Printf("%-10s %-26s %4.0f ms before, %4.0f ms now: %.2f\n", state, q[0], before, now, now/before)
			if now > ratioMax*before {
				t.Errorf("%s, %s: want a ratio of at most %.2f", q[0], state, ratioMax)
			}
		}
	}
	compare("undeclared", regressionMax)
	for name, spec := range map[string]string{"kwh": `"type":"lifetime_counter"`, "temp": `"type":"measurement","error_codes":[85],"interval":"15m"`} {
		setting := v1.Setting{SettingID: v1.SettingID{Kind: "sensor", Name: name}, Spec: fmt.Appendf(nil, `{"sensor":%q,%s}`, name, spec)}
		_, err := clusters[1].api.Apply(t.Context(), v1.ApplyRequest{Settings: []v1.Setting{setting}})
		must(t, err)
	}
	compare("declared", declaredRatio*regressionMax)
}

// publishMeters sends one report of each device. One reading in 5,000 is a dropout or an error code.
func (c *cluster) publishMeters(t *testing.T, devices, report int, at time.Time) {
	var lines strings.Builder
	for d := range devices {
		kwh, temp := 1000+d+7*report+(d+report)%5, (d+report)%9-20
		if (31*d+report)%5000 == 0 {
			kwh, temp = 0, 85
		}
		fmt.Fprintf(&lines, `{"device_id":"m%d","timestamp":%d,"backfill":true,"sensors":{"kwh":%d,"temp":%d},"metadata":{"site":"s%d"}}`+"\n", d, at.Unix(), kwh, temp, d%100)
		if (d+1)%10_000 == 0 || d+1 == devices {
			_, err := c.api.Publish(t.Context(), []byte(lines.String()), "")
			must(t, err)
			lines.Reset()
		}
	}
}

// cpuOf returns the milliseconds of CPU time that the node needs for a request.
func (c *cluster) cpuOf(t *testing.T, path string) float64 {
	const repeats, tickMillis = 3, 10
	node := c.Nodes()[0]
	ticks := func() float64 {
		stat, err := os.ReadFile(fmt.Sprintf("/proc/%d/stat", node.PID))
		must(t, err)
		fields := strings.Fields(string(stat[strings.LastIndexByte(string(stat), ')'):]))
		user, _ := strconv.ParseFloat(fields[12], 64)
		system, _ := strconv.ParseFloat(fields[13], 64)
		return user + system
	}
	before := ticks()
	for range repeats {
		res, err := http.Get(node.URL() + path)
		must(t, err)
		body, err := io.ReadAll(res.Body)
		res.Body.Close()
		if err != nil || res.StatusCode != http.StatusOK {
			t.Fatalf("GET %s: %s %.300s: %v", path, res.Status, body, err)
		}
	}
	return (ticks() - before) * tickMillis / repeats
}
