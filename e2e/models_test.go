package e2e

import (
	"fmt"
	"io"
	"math"
	"math/rand/v2"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"google.golang.org/protobuf/encoding/protowire"

	"github.com/sluice-iot/sluice/anomaly/onnx/reference"
	"github.com/sluice-iot/sluice/api/client"
	v1 "github.com/sluice-iot/sluice/api/v1"
	"github.com/sluice-iot/sluice/internal/dev/devcluster"
	"github.com/sluice-iot/sluice/internal/testing/pgtest"
	"github.com/sluice-iot/sluice/internal/testing/testcluster"
	"github.com/sluice-iot/sluice/internal/testing/testenv"
	"github.com/sluice-iot/sluice/telemetry"
)

// linearONNX writes a model with one node, whose output y is the operator applied to the row x and the weights.
func linearONNX(t *testing.T, operator string, weights ...float32) (path string) {
	text := func(field protowire.Number, parts ...string) string {
		return string(protowire.AppendString(protowire.AppendTag(nil, field, protowire.BytesType), strings.Join(parts, "")))
	}
	number := func(field protowire.Number, n int) string {
		return string(protowire.AppendVarint(protowire.AppendTag(nil, field, protowire.VarintType), uint64(n)))
	}
	floats := func(name string, columns int) string {
		return text(1, name) + text(2, text(1, number(1, 1), text(2, text(1, text(2, "rows")), text(1, number(1, columns)))))
	}
	var raw []byte
	for _, w := range weights {
		raw = protowire.AppendFixed32(raw, math.Float32bits(w))
	}
	graph := text(7, text(1, text(1, "x"), text(1, "w"), text(2, "y"), text(4, operator)),
		text(5, number(1, len(weights)), number(1, 1), number(2, 1), text(8, "w"), text(9, string(raw))),
		text(11, floats("x", len(weights))), text(12, floats("y", 1)))
	path = filepath.Join(t.TempDir(), "load.onnx")
	if err := os.WriteFile(path, []byte(number(1, 8)+graph+text(8, number(2, 17))), 0o600); err != nil {
		t.Fatal(err)
	}
	return path
}

// classifierONNX writes a model with five inputs and the classes broken, ok and worn.
func classifierONNX(t *testing.T) (path string) {
	cases, err := reference.Read("../anomaly/onnx/testdata/models.zip")
	i := slices.IndexFunc(cases, func(c reference.Case) bool {
		return strings.Contains(c.Name, "-classes/") && strings.Contains(c.Name, "strings")
	})
	if i < 0 {
		t.Fatalf("no classifier among the reference models: %v", err)
	}
	path = filepath.Join(t.TempDir(), "state.onnx")
	if err := os.WriteFile(path, cases[i].Model, 0o600); err != nil {
		t.Fatal(err)
	}
	return path
}

// pumpFleet sends a row a second, in which the current follows the flow. The times are recent, so the outputs count as live.
type pumpFleet struct {
	t      *testing.T
	node   *devcluster.Node
	random *rand.Rand
	ids    []string
	began  time.Time
	sent   int  // rows of each pump
	dry    bool // p0 draws current without flow
}

const healthyPumpRows = 120

func (f *pumpFleet) timeOf(row int) time.Time { return f.began.Add(time.Duration(row) * time.Second) }

func (f *pumpFleet) client() *client.Client { return clientOf(f.t, f.node) }

func (f *pumpFleet) send(rows int) {
	var lines []byte
	for range rows {
		for i, id := range f.ids {
			flow := 50 + 10*f.random.Float64()
			amps := flow/5 + f.random.Float64()/10
			if f.sent >= healthyPumpRows { // well inside the learned limits
				amps = flow/5 + 0.05 + (amps-flow/5-0.05)/4
			}
			if f.dry && i == 0 {
				flow = 5
			}
			lines = fmt.Appendf(lines, `{"device_id":%q,"timestamp":%d,"sensors":{"flow":%.2f,"amps":%.3f}}`+"\n", id, f.timeOf(f.sent).Unix(), flow, amps)
		}
		f.sent++
	}
	testenv.Eventually(f.t, "the readings are accepted", func() error {
		counts, err := f.client().Publish(f.t.Context(), lines, "")
		if err != nil {
			return err
		}
		return testenv.Expect(counts.Applied+counts.Duplicate == rows*len(f.ids))
	})
}

func (f *pumpFleet) model(command string, more ...string) string {
	f.t.Helper()
	return succeeds(f.t, f.node, slices.Concat([]string{"model"}, strings.Fields(command), more)...)
}

// scored waits for the outputs of the last row, and returns all of a series as the rows of `sluice model try --csv`.
func (f *pumpFleet) scored(series string) (rows []string) {
	f.t.Helper()
	for _, id := range f.ids {
		var own []string
		testenv.Eventually(f.t, id+" has the last value of "+series, func() bool {
			var last v1.Time
			own = nil
			for r, err := range f.client().Readings(f.t.Context(), client.ReadingsQuery{Device: id, Sensor: series, Include: telemetry.QualityText}) {
				if err != nil {
					return false
				}
				value := strconv.FormatFloat(float64(r.Value), 'f', -1, 64)
				if r.Text != nil {
					value = *r.Text
				}
				if r.Score != 0 || r.Quality&telemetry.QualityWarmup != 0 {
					f.t.Fatalf("the built-in detectors have scored %+v", r)
				}
				own, last = append(own, fmt.Sprintf("%v,%s,%s", r.Time, id, value)), r.Time
			}
			return last.Time().Equal(f.timeOf(f.sent - 1))
		})
		rows = append(rows, own...)
	}
	return rows
}

func (f *pumpFleet) tried(model string, from, to int) (rows []string) {
	out := f.model("try --csv --group pumps "+model, "--from", f.timeOf(from).Format(time.RFC3339), "--to", f.timeOf(to).Format(time.RFC3339))
	for _, line := range strings.Split(strings.TrimSpace(out), "\n")[1:] {
		rows = append(rows, strings.Join(strings.Split(line, ",")[:3], ","))
	}
	return rows
}

func (f *pumpFleet) hasExactly(series string, want ...[]string) {
	f.t.Helper()
	got, all := slices.Sorted(slices.Values(f.scored(series))), slices.Sorted(slices.Values(slices.Concat(want...)))
	if rows := len(f.ids) * (f.sent - healthyPumpRows); len(got) != rows || !slices.Equal(got, all) {
		f.t.Fatalf("%s has %d values, want %d: %s", series, len(got), rows, firstDifference(strings.Join(got, "\n"), strings.Join(all, "\n")))
	}
}

func (f *pumpFleet) anomalies() []v1.Anomaly {
	f.scored("pumps.score")
	return listedAnomalies(f.t, f.client(), client.AlertQuery{Source: "model.pumps"})
}

// TestModelsScoreExactlyOnce goes through docs/guides/models.md, with the loss of a node, a resize and a restore during a fault.
func TestModelsScoreExactlyOnce(t *testing.T) {
	testcluster.Simulate(t, func(t *testing.T) { testModels(t, "") })
}

func TestModelsScoreExactlyOnceWithADatabase(t *testing.T) {
	t.Parallel()
	testModels(t, pgtest.Start(t, pgtest.Options{FromTemplate: true}).Database(t))
}

func testModels(t *testing.T, database string) {
	c := testcluster.Start(t, func(o *devcluster.Options) { o.Database = database })
	f := &pumpFleet{t: t, node: c.Nodes()[0], random: rand.New(rand.NewPCG(1, 1)), ids: strings.Fields("p0 p1 p2 p3 p4 p5"), began: time.Now().Add(-6 * time.Minute).Truncate(time.Second)}
	f.send(healthyPumpRows)
	succeeds(t, f.node, append([]string{"group", "add", "pumps"}, f.ids...)...)
	wants(t, "training", f.model("train pumps --group pumps"), "720 rows of 6 devices", "sensors: amps, flow", "saved as pumps@1")
	const features = "--features amps,flow:mean:5,flow:change:3 --outputs percent"
	wants(t, "the upload", f.model("add "+features, linearONNX(t, "MatMul", 1, 1, 0.5)), "outputs: load.percent", "saved as load@1")
	wants(t, "the second upload", f.model("add "+features, linearONNX(t, "MatMul", 2, 1, 0.5)), "saved as load@2")
	f.model("assign pumps --group pumps")
	f.model("assign load@1 --group pumps")
	f.model("add --features amps,amps,amps,flow,flow --outputs label,_,_,_", classifierONNX(t))
	f.model("assign state --group pumps")
	f.refusesMistakes()
	try(t, "rule", "set", "idle", "load.percent < 20", "--api", f.node.URL())

	f.send(20)
	f.dry = true
	f.send(10)
	before := f.anomalies()
	if len(before) != 1 || before[0].DeviceID != "p0" || before[0].Closed != nil || !strings.Contains(before[0].Detail, "flow is 5 (expected") {
		t.Fatalf("the anomalies are %+v, want an open one that names the flow of p0", before)
	}
	f.send(30)
	killed := c.Nodes()[1]
	if err := killed.Kill(); err != nil {
		t.Fatal(err)
	}
	f.send(10)
	f.scored("load.percent")
	switched := f.sent
	f.model("assign load --group pumps")
	if err := killed.Start(); err != nil {
		t.Fatal(err)
	}
	f.send(10)
	testenv.Eventually(t, "the resize succeeds", func() bool {
		f.send(1)
		_, _, code := try(t, "shards", "resize", "4", "--api", f.node.URL())
		return code == 0
	})
	f.send(10)
	r := newRepository(t)
	testenv.Eventually(t, "the backup succeeds", func() bool { // leaders are still moving to the restarted node
		_, _, code := try(t, r.args(f.node, "create")...)
		return code == 0
	})
	killAll(t, c)

	f.node = standby(t, func(o *devcluster.Options) { o.Nodes, o.Database = 1, database }).Nodes()[0]
	r.run(t, f.node, "restore")
	f.send(10)
	f.hasExactly("pumps.score", f.tried("pumps", healthyPumpRows, f.sent))
	f.hasExactly("load.percent", f.tried("load@1", healthyPumpRows, switched), f.tried("load@2", switched, f.sent))
	if after := f.anomalies(); len(after) != 1 || after[0].ID != before[0].ID || after[0].Closed != nil {
		t.Fatalf("the anomalies are %+v, want only %s, still open", after, before[0].ID)
	}
	wants(t, "/models", consolePage(t, f.node, "/models"), "load", "group pumps (version 2)")
	wants(t, "/models/pumps", consolePage(t, f.node, "/models/pumps"), `id="on-p5"`, "flow is 5 (expected")
	wants(t, "/models/load", consolePage(t, f.node, "/models/load"), "load.percent", ">idle</a>")
	f.hasLabels()
	if d, err := f.client().Device(t.Context(), "p0"); err != nil || len(d.Latest)-len(d.Outputs) != 2 {
		t.Errorf("the outputs of p0 are %q of %d sensors, want all but two: %v", d.Outputs, len(d.Latest), err)
	}
	f.recoversAndEnds()
	f.ignoresErrorCodes()
}

func (f *pumpFleet) hasLabels() {
	rows := f.tried("state", healthyPumpRows, f.sent)
	f.hasExactly("state.label", rows)
	label := strings.Split(rows[len(rows)-1], ",")[2]
	if !slices.Contains([]string{"broken", "ok", "worn"}, label) {
		f.t.Errorf("the label is %q, want the name of a class", label)
	}
	wants(f.t, "/models/state", consolePage(f.t, f.node, "/models/state"), ">"+label+"</td>")
}

func (f *pumpFleet) refusesMistakes() {
	t, file := f.t, linearONNX(f.t, "MatMul", 1, 1)
	for want, args := range map[string][]string{
		"Einsum":                       {"add", linearONNX(t, "Einsum", 1), "--features", "flow"},
		"input columns have no names":  {"add", file},
		"but 1 features are given":     {"add", file, "--features", "flow"},
		"outputs cannot be inputs":     {"add", file, "--features", "flow,pumps.score"},
		"choose another name":          {"add", file, "--features", "flow,amps", "--name", "pumps"},
		"has no version 3":             {"assign", "load@3", "--all"},
		"is in use":                    {"delete", "load@1"},
		`"temp" has no valid readings`: {"train", "x", "--group", "pumps", "--sensors", "flow,temp"},
	} {
		fails(t, f.node, want, append([]string{"model"}, args...)...)
	}
}

func consolePage(t *testing.T, n *devcluster.Node, path string) string {
	t.Helper()
	res, err := http.Get(n.URL() + path)
	if err != nil {
		t.Fatal(err)
	}
	defer res.Body.Close()
	page, _ := io.ReadAll(res.Body) // the caller checks the content
	return string(page)
}

func (f *pumpFleet) recoversAndEnds() {
	t := f.t
	f.dry = false
	f.send(40)
	f.dry = true
	f.send(10)
	if list := f.anomalies(); len(list) != 2 || list[0].Closed != nil || list[1].Closed == nil {
		t.Fatalf("after a recovery and another fault, the anomalies are %+v", list)
	}
	f.model("unassign pumps --group pumps")
	testenv.Eventually(t, "the anomaly closes", func() bool { return f.anomalies()[0].Closed != nil })
	f.model("delete pumps")

	// A device that returns after its deletion starts without history.
	if err := f.client().DeleteDeviceData(t.Context(), "p1"); err != nil {
		t.Fatal(err)
	}
	f.model("unassign load --all")
	f.model("assign load --all")
	f.ids, f.began = []string{"p1"}, f.began.Add(3*time.Minute)
	asAdmin(t, f.node, "device register p1 --token")
	f.send(7)
	if rows := f.scored("load.percent"); len(rows) != 3 {
		t.Errorf("7 readings with a window of 5 give the outputs %q", rows)
	}
	if consumers := succeeds(t, f.node, "feed", "consumers"); strings.Contains(consumers, "model:pumps") {
		t.Errorf("a deleted model keeps its consumer:\n%s", consumers)
	}
}

// ignoresErrorCodes sends the same readings from a device with a declaration and from one without.
func (f *pumpFleet) ignoresErrorCodes() {
	t := f.t
	probe := v1.Setting{
		SettingID: v1.SettingID{Kind: "sensor", Name: "probe"},
		Spec:      []byte(`{"sensor":"flow","devices":"id = \"declared\"","error_codes":[-127]}`),
	}
	if _, err := f.client().Apply(t.Context(), v1.ApplyRequest{Settings: []v1.Setting{probe}}); err != nil {
		t.Fatal(err)
	}
	f.model("add --name smooth --features flow:mean:2 --outputs mean", linearONNX(t, "MatMul", 1))
	f.model("assign smooth --all")
	f.sent = 3
	for id, want := range map[string][]string{"declared": {"2"}, "other": {"-63", "-62"}} {
		var lines []byte
		for row, flow := range []int{1, -127, 3} {
			lines = fmt.Appendf(lines, `{"device_id":%q,"timestamp":%d,"sensors":{"flow":%d}}`+"\n", id, f.timeOf(row).Unix(), flow)
		}
		testenv.Eventually(t, "the readings are accepted", func() error {
			counts, err := f.client().Publish(t.Context(), lines, "")
			if err != nil {
				return err
			}
			return testenv.Expect(counts.Applied+counts.Duplicate == f.sent)
		})
		f.ids = []string{id}
		served := f.scored("smooth.mean")
		tried := strings.Fields(f.model("try --csv smooth --device " + id))[1:]
		hasValue := func(row, value string) bool { return strings.HasSuffix(row, ","+value) }
		if !slices.EqualFunc(served, want, hasValue) || !slices.Equal(tried, served) {
			t.Errorf("%s: served %q and tried %q, want the values %q", id, served, tried, want)
		}
	}
}
