package e2e

import (
	"context"
	"encoding/csv"
	"encoding/json"
	"fmt"
	"io/fs"
	"math"
	"net/http"
	"net/url"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"

	v1 "github.com/sluice-iot/sluice/api/v1"
	"github.com/sluice-iot/sluice/internal/testing/dashtest"
	"github.com/sluice-iot/sluice/internal/testing/testenv"
	"github.com/sluice-iot/sluice/shard/device/sensor"
)

// answerReader is a way out, with one question.
type answerReader struct {
	name string
	// code lists the files or packages that read the store for it.
	code    []string
	applies func(*answerSensor) bool
	// ask returns a reason instead of an answer if the reader refuses or warns.
	ask           func(r *answerRig, device string, s *answerSensor) (got, want float64, reason string)
	sql           bool
	needsReadings bool // it may say that they have expired
}

func isCounter(s *answerSensor) bool { return s.kind.Counts() }
func isLevel(s *answerSensor) bool   { return s.kind == sensor.Measurement || s.kind == sensor.Planned }
func isState(s *answerSensor) bool   { return s.kind == sensor.Discrete }

// A part of the period begins within the faults of the counters.
const partFrom, partTo = 104, 144

var answerReaders = []answerReader{
	{name: "query increase", code: []string{"shard/query/aggregate"}, applies: isCounter, ask: func(r *answerRig, device string, s *answerSensor) (float64, float64, string) {
		got, reason := r.aggregate(device, s, "increase", 0, s.length())
		return got, s.increase(0, s.length()), reason
	}},
	{name: "query increase of a part", applies: isCounter, ask: func(r *answerRig, device string, s *answerSensor) (float64, float64, string) {
		got, reason := r.aggregate(device, s, "increase", partFrom, partTo)
		return got, s.increase(partFrom, partTo), reason
	}},
	{name: "query max", applies: isLevel, ask: func(r *answerRig, device string, s *answerSensor) (float64, float64, string) {
		got, reason := r.aggregate(device, s, "max", 0, s.length())
		return got, s.highest(), reason
	}},
	{name: "query integral", applies: isLevel, ask: func(r *answerRig, device string, s *answerSensor) (float64, float64, string) {
		got, reason := r.aggregate(device, s, "integral", 0, s.length())
		_, sum := s.held()
		return got, sum * answerStep.Hours(), reason
	}},
	{name: "query duration", applies: isState, ask: func(r *answerRig, device string, s *answerSensor) (float64, float64, string) {
		got, reason := r.aggregate(device, s, "duration:running", 0, s.length())
		_, sum := s.held()
		return got, sum * answerStep.Seconds(), reason
	}},
	{name: "PromQL increase", code: []string{"shard/query/promql/pushdown"}, applies: isCounter, ask: func(r *answerRig, device string, s *answerSensor) (float64, float64, string) {
		got, reason := r.promQL("increase(%s[%s] anchored)", device, s, 0, s.length())
		return got, s.increase(0, s.length()), reason
	}},
	{name: "PromQL increase of a part", applies: isCounter, ask: func(r *answerRig, device string, s *answerSensor) (float64, float64, string) {
		got, reason := r.promQL("increase(%s[%s] anchored)", device, s, partFrom, partTo)
		return got, s.increase(partFrom, partTo), reason
	}},
	{name: "PromQL max", applies: isLevel, ask: func(r *answerRig, device string, s *answerSensor) (float64, float64, string) {
		got, reason := r.promQL("max_over_time(%s[%s])", device, s, 0, s.length())
		return got, s.highest(), reason
	}},
	{name: "PromQL held values", applies: isLevel, needsReadings: true, ask: func(r *answerRig, device string, s *answerSensor) (float64, float64, string) {
		got, reason := r.promQL("sum_over_time(%s[%s:15m])", device, s, 0, s.length())
		_, sum := s.held()
		return got, sum, reason
	}},
	{name: "rule", code: []string{"internal/features/alerts/rules/replay.go"}, applies: func(s *answerSensor) bool { return !isState(s) }, needsReadings: true, ask: (*answerRig).askRule},
	{name: "timeline", code: []string{"internal/features/query/states.go", "internal/features/query/statesexpired.go"}, applies: isState, ask: func(r *answerRig, device string, s *answerSensor) (got, _ float64, _ string) {
		var list v1.StateIntervalList
		reason := r.decode("/api/v1/devices/"+device+"/states?sensor="+s.name, &list)
		for _, in := range list.States {
			if in.To == nil {
				reason = "the state " + in.State + " has not ended"
			} else if in.State == "running" {
				got += in.To.Time().Sub(in.From.Time()).Seconds()
			}
		}
		_, sum := s.held()
		return got, sum * answerStep.Seconds(), reason
	}},
	{name: "latest", applies: func(s *answerSensor) bool { return s.holds > 0 }, ask: func(r *answerRig, device string, s *answerSensor) (float64, float64, string) {
		return float64(strings.Count(r.get("/api/v1/latest?devices="+device+"&sensor="+s.name), `"condition":"overdue"`)), 1, ""
	}},
	{name: "export", code: []string{"internal/features/query/export.go", "internal/features/query/exportscan.go", "shard/query/export"}, applies: isLevel, needsReadings: true, ask: func(r *answerRig, device string, s *answerSensor) (float64, float64, string) {
		return r.highestOfCSV(r.sluice("", "export", device, "--sensor", s.name, "--include text,bad"), s)
	}},
	{name: "readings", code: []string{"internal/features/query/readings.go"}, applies: isLevel, ask: func(r *answerRig, device string, s *answerSensor) (float64, float64, string) {
		if r.expired { // it lists what is stored
			return float64(strings.Count(r.get("/api/v1/devices/"+device+"/readings?format=csv&sensor="+s.name), "\n")), 1, ""
		}
		return r.highestOfCSV(r.get("/api/v1/devices/"+device+"/readings?format=csv&include=bad&sensor="+s.name), s)
	}},
	{name: "console plot", code: []string{"internal/features/query/expected.go"}, applies: isLevel, ask: func(r *answerRig, device string, s *answerSensor) (float64, float64, string) {
		var plot struct{ Rows [][]v1.Float }
		reason := r.decode("/devices/"+device+"/series?sensor="+s.name+"&limit=2000&"+r.period(0, s.length()), &plot)
		got := math.Inf(-1)
		for _, row := range plot.Rows {
			got = max(got, float64(row[1]))
		}
		return got, s.highest(), reason
	}},
	{name: "forecast", code: []string{"internal/features/query/forecastsource.go"}, applies: func(s *answerSensor) bool { return s.kind == sensor.Measurement }, needsReadings: true,
		ask: func(r *answerRig, device string, s *answerSensor) (float64, float64, string) {
			const afterFault = 47
			var f v1.Forecast
			reason := r.decode(fmt.Sprintf("/api/v1/devices/%s/forecast?sensor=%s&horizon=1h&at=@%d", device, s.name, r.time(afterFault).Unix()), &f)
			return float64(f.LatestValue), s.truth(afterFault - 2), reason
		}},
	{name: "SQL increase", sql: true, applies: isCounter, ask: func(r *answerRig, device string, s *answerSensor) (float64, float64, string) {
		got, reason := r.sql("select sum(increase) from telemetry_valid_1h where device_id = $1 and sensor = $2", device, s.name)
		return got, s.increase(0, s.length()), reason
	}},
	{name: "SQL increase of a part", sql: true, applies: isCounter, ask: func(r *answerRig, device string, s *answerSensor) (float64, float64, string) {
		got, reason := r.sql("select sensor_increase($1, $2, $3, $4)", device, s.name, r.time(partFrom), r.time(partTo))
		return got, s.increase(partFrom, partTo), reason
	}},
	{name: "SQL max", sql: true, applies: isLevel, ask: func(r *answerRig, device string, s *answerSensor) (float64, float64, string) {
		got, reason := r.sql(`select greatest((select max(max) from telemetry_valid_1h where device_id = $1 and sensor = $2),
			(select max(max) from telemetry_valid_1m where device_id = $1 and sensor = $2),
			(select max(value) from telemetry_valid where device_id = $1 and sensor = $2))`, device, s.name)
		return got, s.highest(), reason
	}},
	{name: "Grafana max", sql: true, applies: isLevel, ask: func(r *answerRig, device string, s *answerSensor) (float64, float64, string) {
		got, reason := r.sql("select max(value) from (" + r.panel("Minimum and maximum", device, s) + ") panel")
		return got, s.highest(), reason
	}},
	{name: "Grafana increase", sql: true, applies: isCounter, ask: func(r *answerRig, device string, s *answerSensor) (float64, float64, string) {
		got, reason := r.sql("select sum(value) from (" + r.panel("Increase of counters", device, s) + ") panel")
		return got, s.increase(0, s.length()), reason
	}},
	{name: "Grafana states", sql: true, applies: isState, ask: func(r *answerRig, device string, s *answerSensor) (float64, float64, string) {
		got, reason := r.sql("select sum(extract(epoch from length))::float8 from (select state, lead(time) over (order by time) - time as length from (" +
			r.panel("States", device, s) + ") panel) states where state = 'running'")
		_, sum := s.held()
		return got, sum * answerStep.Seconds(), reason
	}},
}

// answerExempt names the code that needs no row of its own, with the reason.
var answerExempt = map[string]string{
	"internal/features/retention/changes.go":           "counts stored rows",
	"internal/features/query/bucketscursor.go":         "encodes the cursor of query",
	"internal/features/alerts/rules/backtestnodata.go": "looks only for the existence of readings",
	"internal/features/retention/cleanup/silent.go":    "looks only for the existence of readings",
	"internal/features/alerts/ruleseed.go":             "passes its rows through interpret.Validity",
	"cmd/sluice/internal/modelcmd/history.go":          "passes its rows through interpret.Validity",
	"anomaly/scoring/resume.go":                        "is given a reader from interpret.Validity",
	"internal/features/models":                         "passes its rows through interpret.Validity, and publishes outputs without faults",
	"shard/query/devicescan":                           "is a source of scans",
	"internal/features/quarantine":                     "replays messages that have come another way",
	"internal/features/clients":                        "passes a payload to the broker, like the input mqtt",
	"internal/features/fleet/deleteretained.go":        "publishes empty retained messages, not readings",
	"internal/edge/fieldbus":                           "publishes JSON to the queue, like the input edge",
	"internal/features/shadows/state":                  "publishes JSON to the intake, like the input http",
	"internal/edge/monitor":                            "publishes alerts, not readings",
}

func TestEachReaderAndInputHasARowInTheAnswerTable(t *testing.T) {
	var readers, inputs []string
	for _, reader := range answerReaders {
		readers = append(readers, reader.code...)
	}
	for _, input := range answerInputs {
		inputs = append(inputs, input.code...)
	}
	reads := regexp.MustCompile(`\b(scan\.Request|scan\.Lookup|store\.Query|store\.Aggregate)\{`)
	publishes := regexp.MustCompile(`\btelemetry\.Publish\{|\.Stamp\(`)
	err := fs.WalkDir(os.DirFS(".."), ".", func(path string, entry fs.DirEntry, err error) error {
		if err == nil && entry.IsDir() && (slices.Contains([]string{"bench", "e2e", "internal/dev", "internal/testing", "store", "bin", "testdata", "node_modules"}, path) || path[0] == '.' && path != ".") {
			return fs.SkipDir
		}
		if err != nil || !strings.HasSuffix(path, ".go") || strings.HasSuffix(path, "_test.go") {
			return err
		}
		dir := filepath.Dir(path)
		if strings.HasPrefix(path, "shard/") && !strings.HasPrefix(dir, "shard/query/") {
			return nil
		}
		source, err := os.ReadFile(filepath.Join("..", path))
		covered := func(rows []string) bool {
			return slices.Contains(rows, path) || slices.Contains(rows, dir) || answerExempt[path]+answerExempt[dir] != ""
		}
		if reads.Match(source) && !covered(readers) {
			t.Errorf("%s reads stored readings: add a row to answerReaders", path)
		}
		if publishes.Match(source) && !covered(inputs) {
			t.Errorf("%s publishes readings: add a row to answerInputs", path)
		}
		return err
	})
	if err != nil {
		t.Fatal(err)
	}
	for _, kind := range sensor.Types() {
		if !slices.ContainsFunc(answerSensors(), func(s answerSensor) bool { return s.kind == kind }) {
			t.Errorf("the type %s has no row in answerSensors", kind)
		}
	}
}

func (r *answerRig) period(from, to int) string {
	return fmt.Sprintf("from=@%d&to=@%d", r.time(from).Unix(), r.time(to).Unix())
}

// decode returns the response as a reason unless it has succeeded.
func (r *answerRig) decode(path string, into any) (reason string) {
	status, body := r.request(http.MethodGet, path, "")
	if status != http.StatusOK || json.Unmarshal([]byte(body), into) != nil {
		return fmt.Sprintf("%d %.400s", status, body)
	}
	return ""
}

func (r *answerRig) aggregate(device string, s *answerSensor, function string, from, to int) (float64, string) {
	var page struct {
		Buckets  []map[string]any
		Warnings []string
	}
	reason := r.decode("/api/v1/readings?step=all&devices="+device+"&sensor="+s.name+"&agg="+function+"&"+r.period(from, to), &page)
	if reason != "" || len(page.Buckets) != 1 {
		return math.NaN(), reason
	}
	row := page.Buckets[0]
	if values, ok := row["values"].(map[string]any); ok {
		row = values
	}
	got, _ := row[function].(float64)
	return got, strings.Join(page.Warnings, "; ")
}

// promQL asks about the steps [from, to). The format takes the selector and the range.
func (r *answerRig) promQL(format, device string, s *answerSensor, from, to int) (float64, string) {
	var response struct {
		Data     struct{ Result []struct{ Value [2]any } }
		Warnings []string
	}
	query := url.Values{
		"query": {fmt.Sprintf(format, fmt.Sprintf("%s{device_id=%q}", s.name, device), fmt.Sprint((to-from)*15, "m"))},
		"time":  {r.time(to).Add(-time.Second).Format(time.RFC3339)},
	}
	reason := r.decode("/prometheus/api/v1/query?"+query.Encode(), &response)
	if reason != "" || len(response.Data.Result) != 1 {
		return math.NaN(), reason
	}
	got, _ := strconv.ParseFloat(fmt.Sprint(response.Data.Result[0].Value[1]), 64)
	return got, strings.Join(response.Warnings, "; ")
}

// askRule finds the expected value between a threshold that fires and one that does not.
func (r *answerRig) askRule(device string, s *answerSensor) (got, want float64, reason string) {
	term, want := s.name, s.highest()
	if isCounter(s) {
		term, want = "increase("+s.name+", 30d)", s.increase(0, s.length())
	}
	got = want
	for _, margin := range []float64{-0.01, 0.01} {
		request := v1.RuleTestRequest{From: new(v1.Time(r.start.UnixMicro()))}
		request.Condition = fmt.Sprintf("%s > %f", term, want+margin)
		request.Devices = fmt.Sprintf("id = %q", device)
		result, err := clientOf(r.t, r.node).TestRule(r.t.Context(), request)
		if err != nil {
			return 0, want, err.Error()
		}
		if reason = strings.Join(result.Warnings, "; "); (result.Total > result.NoData) != (margin < 0) {
			got = want + 2*margin
		}
	}
	return got, want, reason
}

// highestOfCSV returns the highest value without a status.
func (r *answerRig) highestOfCSV(text string, s *answerSensor) (got, want float64, reason string) {
	if first, _, _ := strings.Cut(text, "\n"); strings.HasPrefix(first, "warning") {
		return 0, 0, first
	}
	rows, err := csv.NewReader(strings.NewReader(text)).ReadAll()
	if err != nil {
		return 0, 0, err.Error()
	}
	got = math.Inf(-1)
	for _, row := range rows[1:] {
		if value, err := strconv.ParseFloat(row[slices.Index(rows[0], "value")], 64); err == nil && row[slices.Index(rows[0], "status")] == "" {
			got = max(got, value)
		}
	}
	return got, s.highest(), ""
}

func (r *answerRig) sql(query string, args ...any) (got float64, reason string) {
	if err := r.conn.QueryRow(r.t.Context(), query, args...).Scan(&got); err != nil {
		return 0, err.Error()
	}
	return got, ""
}

// awaitDatabase waits for the copy of the declarations, and refreshes continuous aggregates, as their jobs would.
func (r *answerRig) awaitDatabase(devices int) {
	if r.database == "" {
		return
	}
	var err error
	if r.conn, err = pgx.Connect(r.t.Context(), r.database); err != nil {
		r.t.Fatal(err)
	}
	r.t.Cleanup(func() { r.conn.Close(context.Background()) })
	testenv.Eventually(r.t, "the database has the declarations", func() bool {
		n, _ := r.sql("select count(*) from devices, sensor_declaration(device_id, $1) where device_id like 'way-%'", r.sensors[0].name)
		return int(n) == devices
	})
	if n, _ := r.sql("select count(*) from pg_extension where extname = 'timescaledb'"); n == 0 {
		return
	}
	for _, job := range []string{
		"refresh_continuous_aggregate('telemetry_1m', null, null)", "refresh_continuous_aggregate('telemetry_1h', null, null)",
	} {
		testenv.Eventually(r.t, job+" succeeds", func() bool {
			_, reason := r.sql("call "+job, pgx.QueryExecModeSimpleProtocol)
			return reason == pgx.ErrNoRows.Error()
		})
	}
	testenv.Eventually(r.t, "the late readings are aggregated", func() bool {
		r.sql("call sluice_aggregate(0, null)", pgx.QueryExecModeSimpleProtocol)
		missing, reason := r.sql("select (select count(*) from telemetry) - coalesce(sum(count), 0)::float8 from telemetry_1h")
		return reason == "" && missing == 0
	})
}

func (r *answerRig) panel(title, device string, s *answerSensor) string {
	values := dashtest.Values{From: r.start, To: r.time(s.length()), Device: device, Sensors: []string{s.name}}
	for _, q := range dashtest.Queries(r.t, "../deploy/grafana/dashboards") {
		if q.Name == "device: "+title {
			return values.Expand(q.Text)
		}
	}
	r.t.Fatalf("the dashboard has no panel %q", title)
	return ""
}
