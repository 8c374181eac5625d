package e2e

import (
	"fmt"
	"maps"
	"math"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/sluice-iot/sluice/api/client"
	v1 "github.com/sluice-iot/sluice/api/v1"
	"github.com/sluice-iot/sluice/internal/dev/devcluster"
	"github.com/sluice-iot/sluice/internal/testing/testenv"
)

// startPrometheus returns the URL of a real Prometheus that holds promFleet, and a function that runs promtool.
func startPrometheus(t *testing.T) (url string, promtool func(args ...string) string) {
	t.Helper()
	out, err := exec.CommandContext(t.Context(), "../deploy/tools.sh", "promtool").Output()
	if err != nil {
		testenv.Missing(t, "deploy/tools.sh promtool: %v", err)
	}
	bin, dir := strings.TrimSpace(string(out)), t.TempDir()
	promtool = func(args ...string) string {
		cmd := exec.CommandContext(t.Context(), filepath.Join(bin, "promtool"), args...)
		cmd.Dir = dir
		out, err := cmd.CombinedOutput()
		if err != nil {
			t.Fatalf("promtool %q: %v\n%s", args, err, out)
		}
		return string(out)
	}
	var samples strings.Builder
	for _, s := range promFleet() {
		for _, p := range s.points { // promtool truncates to milliseconds
			fmt.Fprintf(&samples, "%s{device_id=%q,site=%q} %v %d.%03d5\n", s.sensor, s.device, s.site, p.Value, p.Time.Unix(), p.Time.UnixMilli()%1000)
		}
	}
	for name, text := range map[string]string{"samples": samples.String() + "# EOF\n", "prometheus.yml": ""} {
		if err := os.WriteFile(filepath.Join(dir, name), []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	promtool("tsdb", "create-blocks-from", "openmetrics", "samples", "data")
	port, err := devcluster.FreePorts(1)
	if err != nil {
		t.Fatal(err)
	}
	url = fmt.Sprintf("http://127.0.0.1:%d", port)
	var log syncBuffer
	cmd := exec.CommandContext(t.Context(), filepath.Join(bin, "prometheus"), "--config.file=prometheus.yml", "--storage.tsdb.path=data",
		"--storage.tsdb.retention.time=100y", "--web.route-prefix=/prometheus", "--web.listen-address="+strings.TrimPrefix(url, "http://"))
	cmd.Dir, cmd.Stderr = dir, &log
	if err := cmd.Start(); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		if cmd.Wait(); t.Failed() {
			t.Log(log.String())
		}
	})
	testenv.Eventually(t, "Prometheus is ready", func() bool { return strings.Contains(log.String(), "Server is ready") })
	return url, promtool
}

// compareWithPrometheus requires the same results from a node that holds promFleet and from Prometheus.
func compareWithPrometheus(t *testing.T, n *devcluster.Node) {
	url, promtool := startPrometheus(t)
	prometheus, err := client.New(client.Config{URL: url})
	if err != nil {
		t.Fatal(err)
	}
	defer prometheus.Close()
	cl := clientOf(t, n)
	for _, expr := range []string{
		`temperature`, `timestamp(kwh)`, `avg by (site) (temperature)`, `sum without (device_id) (kwh)`, `topk(2, kwh)`,
		`temperature{site=~"b.*|oslo", device_id!="freezer-0"} > -20`, `quantile(0.9, temperature)`, `count({site="rome"})`,
		`rate(kwh[5m])`, `sum by (site) (increase(kwh[20m]))`, `resets(kwh[1h])`, `irate(kwh[2m])`, `deriv(temperature[10m])`,
		`quantile_over_time(0.95, temperature[30m])`, `predict_linear(temperature[15m], 3600)`, `temperature - temperature offset 7m`,
		`kwh{device_id="freezer-1"} - on () kwh{device_id="freezer-2"}`, `temperature / on (site) group_left avg by (site) (temperature)`,
		`max_over_time(sum(temperature)[10m:1m])`, `kwh @ 1772325000`, `absent(temperature{device_id="freezer-5"})`,
		`label_replace(kwh, "n", "$1", "device_id", ".*-(.*)")`, `scalar(count(kwh))`,
	} {
		for _, q := range []client.PromQLQuery{
			{Expr: expr, At: promStart.Add(62*time.Minute + 7*time.Second)},
			{Expr: expr, At: promStart.Add(90*time.Minute + 7*time.Second)},
			{Expr: expr, From: promStart.Add(7 * time.Second), To: promStart.Add(100 * time.Minute), Step: 2 * time.Minute},
		} {
			got, want := evaluatePromQL(t, cl, q), evaluatePromQL(t, prometheus, q)
			if len(want.Series) == 0 || got.Type != want.Type || !samePromSeries(got.Series, want.Series) {
				t.Errorf("%+v:\nSluice     %.1500s\nPrometheus %.1500s", q, fmt.Sprint(got), fmt.Sprint(want))
			}
		}
	}
	period := []string{"--start=2026-03-01T00:00:07Z", "--end=2026-03-01T01:30:07Z"}
	for _, args := range [][]string{
		{"query", "instant", "--time=2026-03-01T01:00:07Z", "URL", "temperature"},
		append([]string{"query", "range", "--step=10m", "URL", "max by (site) (kwh)"}, period...),
		append([]string{"query", "series", "--match=kwh", `--match={site="oslo"}`, "URL"}, period...),
		append([]string{"query", "labels", "URL", "site"}, period...),
	} {
		lines := func(url string) []string {
			args := slices.Clone(args)
			args[slices.Index(args, "URL")] = url + "/prometheus"
			return slices.Sorted(strings.Lines(promtool(args...)))
		}
		if got, want := lines(n.URL()), lines(url); len(want) < 3 || !slices.Equal(got, want) {
			t.Errorf("promtool %q:\nSluice     %s\nPrometheus %s", args, got, want)
		}
	}
}

// samePromSeries ignores the order of series, and rounding: Prometheus 3 compensates its sums.
func samePromSeries(got, want []v1.PromQLSeries) bool {
	samePoint := func(a, b v1.PromQLPoint) bool {
		return a.Time.Equal(b.Time) && (math.Abs(a.Value-b.Value) <= 1e-12*max(1, math.Abs(b.Value)) || math.IsNaN(a.Value) && math.IsNaN(b.Value))
	}
	for _, w := range want {
		if !slices.ContainsFunc(got, func(g v1.PromQLSeries) bool {
			return maps.Equal(g.Labels, w.Labels) && slices.EqualFunc(g.Points, w.Points, samePoint)
		}) {
			return false
		}
	}
	return len(got) == len(want)
}

// TestPersesDashboard shows readings in a Perses dashboard in Chromium. Its npm packages take 350 MB, so only make test-perses runs it.
func TestPersesDashboard(t *testing.T) {
	screenshot := os.Getenv("PERSES_SCREENSHOT")
	if screenshot == "" {
		t.Skip("run by make test-perses")
	}
	cc := startConsole(t, func(o *devcluster.Options) { o.Nodes = 1 })
	publishPromFleet(t, cc.admin, 0, 90)
	cmd := exec.CommandContext(t.Context(), "node", "check.mjs", cc.Nodes()[0].URL(), chromium(t), screenshot)
	cmd.Dir, cmd.Env = "testdata/perses", append(os.Environ(), "SLUICE_TOKEN="+cc.tokens["viewer"])
	if out, err := cmd.CombinedOutput(); err != nil {
		t.Errorf("%v\n%s", err, out)
	}
}
