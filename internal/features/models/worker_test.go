package models

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"math"
	"math/rand/v2"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/testutil"
	"pgregory.net/rapid"

	"github.com/sluice-iot/sluice/anomaly/baseline"
	"github.com/sluice-iot/sluice/anomaly/scoring"
	v1 "github.com/sluice-iot/sluice/api/v1"
	"github.com/sluice-iot/sluice/shard/device/anomalies"
	"github.com/sluice-iot/sluice/shard/device/sensor"
	"github.com/sluice-iot/sluice/shard/machine"
	"github.com/sluice-iot/sluice/store"
	"github.com/sluice-iot/sluice/telemetry"
)

var errCrash = errors.New("crash")

// shard is the state of the device "d" in memory. Its calls fail from a chosen one on, as if the worker's node had died.
type shard struct {
	Settings
	text string

	mu       sync.Mutex
	points   []store.Point // sorted
	feed     []store.Record
	findings []telemetry.Anomaly
	quiet    []string // IDs of findings
	calls    int      // until the crash; negative for none
}

func (s *shard) crashed() bool {
	if s.calls > 0 {
		s.calls--
	}
	return s.calls == 0
}

func (s *shard) Texts(context.Context, string) map[string]string {
	return map[string]string{"m": s.text}
}

func (s *shard) store(points ...store.Point) {
	for _, p := range points {
		if i, found := slices.BinarySearchFunc(s.points, p, func(a, b store.Point) int { return a.Compare(&b) }); !found {
			s.points, s.feed = slices.Insert(s.points, i, p), append(s.feed, store.Record{Device: "d", Point: p})
		}
	}
}

func (s *shard) publish(pub *telemetry.Publish, done func(telemetry.Result)) {
	messages, err := pub.Messages(telemetry.NewScanner(), nil)
	if err != nil || s.crashed() {
		done(telemetry.Result{Unknown: 1})
		return
	}
	var quality telemetry.Quality
	if messages[0].Backfill == telemetry.BackfillQuiet {
		quality = telemetry.QualityImported
	}
	for _, r := range messages[0].Readings {
		s.store(store.Point{Time: messages[0].Time, Sensor: r.Sensor, Value: r.Value.Float64(), Quality: quality})
	}
	done(telemetry.Result{Applied: 1})
}

func (s *shard) Readings(_ context.Context, q store.Query) (out []store.Point, _ error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.crashed() {
		return nil, errCrash
	}
	for i := range s.points {
		if q.Desc {
			i = len(s.points) - 1 - i
		}
		if q.Matches(&s.points[i]) && len(out) < q.Limit {
			out = append(out, s.points[i])
		}
	}
	return out, nil
}

func (s *shard) Devices(context.Context, machine.DeviceQuery) ([]machine.Device, error) {
	d := machine.Device{ID: "d", Open: slices.DeleteFunc(slices.Clone(s.findings), func(a telemetry.Anomaly) bool { return a.Closed != 0 })}
	for _, p := range slices.Backward(s.points) {
		if !slices.ContainsFunc(d.Latest, func(l machine.Latest) bool { return l.Sensor == p.Sensor }) {
			d.Latest = append(d.Latest, machine.Latest{Sensor: p.Sensor, Time: p.Time, Value: p.Value, Quality: p.Quality})
		}
	}
	return []machine.Device{d}, nil
}

func (s *shard) Anomalies(_ context.Context, f anomalies.Filter) ([]telemetry.Anomaly, error) {
	found := slices.DeleteFunc(slices.Clone(s.findings), func(a telemetry.Anomaly) bool { return a.Opened >= f.To || f.Open != nil && a.Closed != 0 })
	slices.SortFunc(found, anomalies.NewestFirst)
	return found[:min(len(found), f.Limit)], nil
}

func (s *shard) PostFindings(_ context.Context, list []telemetry.Anomaly) ([]anomalies.Outcome, error) {
	if s.crashed() {
		return nil, errCrash
	}
	for _, f := range list {
		if i := slices.IndexFunc(s.findings, func(a telemetry.Anomaly) bool { return a.ID == f.ID }); i < 0 {
			s.findings = append(s.findings, f)
		} else if a := &s.findings[i]; a.Closed == 0 {
			a.Closed, a.Severity = f.Closed, max(a.Severity, f.Severity)
		}
	}
	return make([]anomalies.Outcome, len(list)), nil
}

func (s *shard) PostQuietFindings(ctx context.Context, list []telemetry.Anomaly) ([]anomalies.Outcome, error) {
	known := len(s.findings)
	outcomes, err := s.PostFindings(ctx, list)
	for _, a := range s.findings[known:] {
		s.quiet = append(s.quiet, a.ID)
	}
	return outcomes, err
}

// outputs returns the stored values of a series by time.
func (s *shard) outputs(series string) map[int64][]float64 {
	values := map[int64][]float64{}
	for _, p := range s.points {
		if p.Sensor == series {
			values[p.Time] = append(values[p.Time], p.Value)
		}
	}
	return values
}

var detector = sync.OnceValue(func() *scoring.Model {
	random, rows := rand.New(rand.NewPCG(1, 1)), make([][]float64, 150)
	for i := range rows {
		rows[i] = []float64{random.NormFloat64(), random.NormFloat64()}
	}
	trained, err := baseline.Train([]string{"a", "b"}, [][][]float64{rows})
	if err != nil {
		panic(err)
	}
	file, _ := trained.MarshalBinary()
	model, err := scoring.Load(file, scoring.Spec{})
	if err != nil {
		panic(err)
	}
	return model
})

// rig feeds a shard to successive workers of the detector.
type rig struct {
	*shard
	manager             *Manager
	worker              *worker
	sensors             sensor.Registry
	position, committed int
}

func newRig() *rig {
	r := &rig{shard: &shard{}, manager: NewManager(slog.New(slog.DiscardHandler), prometheus.NewRegistry(), nil)}
	r.restart()
	return r
}

func (r *rig) restart() {
	doc := &document{name: "m", Kind: scoring.KindDetector, Assignments: []v1.ModelAssignment{{Version: 1}}}
	_ = doc.add(doc.Kind, version{ModelVersion: v1.ModelVersion{ModelSpec: v1.ModelSpec(detector().Spec)}})
	r.text, _ = doc.text()
	w := newWorker(r.manager, &Deps{Settings: r.shard, Shards: r.shard, Publish: r.publish}, "m", nil)
	w.Sensors = &r.sensors
	w.text, w.doc, w.series, w.models = r.text, doc, doc.series(), map[int]*scoring.Model{1: detector()}
	r.worker, r.position, r.calls = w, r.committed, -1
}

func (r *rig) page(limit int) {
	end := min(r.position+limit, len(r.feed))
	if err := r.worker.score(context.Background(), r.feed[r.position:end]); err != nil {
		r.restart()
	} else {
		r.position = end
	}
}

// play stores the points, while pages of random sizes are scored by workers that crash.
func (r *rig) play(random *rand.Rand, points []store.Point) {
	for len(points) > 0 {
		n := min(len(points), 1+random.IntN(12))
		r.store(points[:n]...)
		points = points[n:]
		switch random.IntN(8) {
		case 0:
			r.calls = 1 + random.IntN(8)
		case 1, 2:
			r.committed = r.position
		}
		for range random.IntN(3) {
			r.page(1 + random.IntN(40))
		}
	}
	for r.calls = -1; r.position < len(r.feed); {
		r.page(1 + random.IntN(40))
	}
}

func minute(i int) int64 { return time.Date(2026, 1, 1, 0, i, 0, 0, time.UTC).UnixMicro() }

// recording has faults of sensor a from row 20 to 29, and from 70 on. With gaps, b is absent from some rows.
func recording(random *rand.Rand, gaps bool) (points []store.Point) {
	for i := range 80 {
		a := random.NormFloat64() / 4
		if i/10 == 2 || i >= 70 {
			a += 20 + float64(i%10)
		}
		points = append(points, store.Point{Time: minute(i), Sensor: "a", Value: a})
		if !gaps || i%79 == 0 || random.IntN(3) > 0 {
			points = append(points, store.Point{Time: minute(i), Sensor: "b", Value: random.NormFloat64() / 4})
		}
	}
	return points
}

func describeAnomalies(list []telemetry.Anomaly) (texts []string) {
	for _, a := range list {
		texts = append(texts, fmt.Sprintf("%s %v to %v: %v", a.Sensor, v1.Time(a.Opened), v1.Time(a.Closed), a.Severity))
	}
	return texts
}

func TestCrashesDoNotChangeTheResultsOfOrderedReadings(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		random := rand.New(rand.NewPCG(rapid.Uint64().Draw(t, "seed"), 0))
		points := recording(random, rapid.Bool().Draw(t, "gaps"))
		var rows []scoring.Row
		stream := detector().Features.NewStream()
		for i := range points {
			stream.Add(&points[i], func() { rows = append(rows, stream.Row()) })
		}
		results, _ := detector().Run(context.Background(), rows)
		var want []telemetry.Anomaly
		for _, a := range observe(&scoring.Alerts{Model: "m", Device: "d"}, false, rows, results) {
			want = append(want, *a)
		}

		r := newRig()
		r.play(random, points)
		for k, series := range []string{"m.score", "m.alert"} {
			got := r.outputs(series)
			for i, row := range rows {
				if want := results[i].Values[k : k+1]; !slices.Equal(got[row.Time], want) || len(got) != 80 {
					t.Fatalf("%s has %d times, and %v at row %d; want 80 and %v", series, len(got), got[row.Time], i, want)
				}
			}
		}
		if got, want := describeAnomalies(r.findings), describeAnomalies(want); len(want) != 2 || !slices.Equal(got, want) {
			t.Fatalf("the anomalies are\n%q, want two:\n%q", got, want)
		}
	})
}

func TestEveryRowIsScoredOnceInAnyOrder(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		random := rand.New(rand.NewPCG(rapid.Uint64().Draw(t, "seed"), 0))
		points := recording(random, false)
		switch rapid.SampledFrom([]string{"backlog", "by sensor", "newest first", "shuffled"}).Draw(t, "order") {
		case "backlog":
			points = slices.Concat(points[:10], points[100:120], points[10:100], points[120:])
		case "by sensor":
			slices.SortStableFunc(points, func(a, b store.Point) int { return int(a.Sensor[0]) - int(b.Sensor[0]) })
		case "newest first":
			slices.Reverse(points)
		case "shuffled":
			rows := slices.Collect(slices.Chunk(slices.Clone(points), 2))
			random.Shuffle(len(rows), func(i, j int) { rows[i], rows[j] = rows[j], rows[i] })
			points = slices.Concat(rows...)
		}
		r := newRig()
		r.play(random, points)
		scores := r.outputs("m.score")
		for i := range 80 {
			if len(scores[minute(i)]) != 1 {
				t.Fatalf("row %d has the scores %v", i, scores[minute(i)])
			}
		}
		for i := 80; i < 100; i++ {
			r.store(store.Point{Time: minute(i), Sensor: "a"}, store.Point{Time: minute(i), Sensor: "b"})
		}
		r.page(math.MaxInt32)
		r.worker.sweep(context.Background())
		if len(r.findings) == 0 || slices.ContainsFunc(r.findings, func(a telemetry.Anomaly) bool { return a.Closed == 0 }) {
			t.Fatalf("after the recovery, the anomalies are %q; want some, all closed", describeAnomalies(r.findings))
		}
	})
}

func TestLateRowIsScoredWhenItsSensorsArriveSeparately(t *testing.T) {
	r := newRig()
	for _, p := range slices.Backward(recording(rand.New(rand.NewPCG(1, 2)), false)[:6]) {
		r.store(p)
		r.page(100)
	}
	if scores := r.outputs("m.score"); len(scores) != 3 {
		t.Errorf("the scores are %v, want one for each of three rows", scores)
	}
}

func TestImportedFaultsAreQuietUntilLiveRowsContinueThem(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		random := rand.New(rand.NewPCG(rapid.Uint64().Draw(t, "seed"), 0))
		r, points := newRig(), recording(random, false)
		for i := range 2 * 75 {
			points[i].Quality = telemetry.QualityImported
		}
		r.play(random, points)
		f := r.findings
		if len(f) != 3 || !slices.Equal(r.quiet, []string{f[0].ID, f[1].ID}) || f[1].Closed != minute(75) || f[2].Opened != minute(75) || f[2].Closed != 0 {
			t.Fatalf("the anomalies are %q, of which %d are quiet; want two quiet ones, and one from row 75", describeAnomalies(f), len(r.quiet))
		}
	})
}

func TestLiveReadingsReadTheStoreOnlyOnce(t *testing.T) {
	r := newRig()
	for row := range slices.Chunk(recording(rand.New(rand.NewPCG(1, 2)), false), 2) {
		r.store(row...)
		r.page(100)
		r.calls = 1000
	}
	r.store(store.Point{Time: minute(80), Sensor: "a"}, store.Point{Time: minute(80), Sensor: "b"})
	if r.page(100); r.calls != 999 || testutil.ToFloat64(r.manager.metrics.resumes) != 1 {
		t.Errorf("a row took %d calls, and the history was read %v times; want one publish, and once", 1000-r.calls, testutil.ToFloat64(r.manager.metrics.resumes))
	}
}

func TestAnOldReadingDoesNotScoreTheHistorySince(t *testing.T) {
	r := newRig()
	for i := 1; i <= 3*replayPointsMax/2; i++ {
		r.points = append(r.points, store.Point{Time: minute(i), Sensor: "a"}, store.Point{Time: minute(i), Sensor: "b"})
	}
	for _, i := range []int{0, 2 * replayPointsMax} {
		r.store(store.Point{Time: minute(i), Sensor: "a"}, store.Point{Time: minute(i), Sensor: "b"})
	}
	if r.page(100); len(r.outputs("m.score")) != 2 || testutil.ToFloat64(r.manager.metrics.resumes) != 2 {
		t.Errorf("%d rows are scored, after %v jumps; want 2 and 2", len(r.outputs("m.score")), testutil.ToFloat64(r.manager.metrics.resumes))
	}
}

func TestAnAnomalyMarkedNormalStaysClosedUntilTheNextFault(t *testing.T) {
	r, points := newRig(), recording(rand.New(rand.NewPCG(1, 2)), false)
	r.store(points[:46]...)
	r.page(1000)
	r.findings[0].Normal, r.findings[0].Closed = true, minute(22)
	r.store(points[46:]...)
	if r.page(1000); len(r.findings) != 2 || r.findings[1].Opened < minute(70) {
		t.Errorf("the anomalies are %q", describeAnomalies(r.findings))
	}
}

func TestTheMostSpecificAssignmentWins(t *testing.T) {
	d := &document{Assignments: []v1.ModelAssignment{{Version: 4}, {Version: 3, Group: "canary"}, {Version: 2, Group: "pumps"}, {Version: 1, Device: "old"}}}
	for _, c := range []struct {
		id, groups string
		want       int
	}{{"old", "canary", 1}, {"x", "pumps", 2}, {"x", "pumps,canary", 3}, {"x", "fans", 4}} {
		if got := d.assigned(&machine.Device{ID: c.id, Attributes: []telemetry.Attribute{{Key: telemetry.FleetGroup, Value: c.groups}}}); got != c.want {
			t.Errorf("%+v: got version %d", c, got)
		}
	}
}

func TestDetectorThatIsMostlyInAlertAsksForRetraining(t *testing.T) {
	r, random, next := newRig(), rand.New(rand.NewPCG(1, 1)), 0
	r.manager.workers["m"] = r.worker
	for _, phase := range []struct {
		rows, alarms int
		offset       float64
	}{{200, 0, 0}, {50, 0, 20}, {300, 1, 20}, {400, 0, 0}} {
		for end := next + phase.rows; next < end; next++ {
			r.store(store.Point{Time: minute(next), Sensor: "a", Value: phase.offset + random.NormFloat64()/4},
				store.Point{Time: minute(next), Sensor: "b", Value: random.NormFloat64() / 4})
		}
		r.page(math.MaxInt32)
		if got := r.manager.Alarms(); len(got) != phase.alarms {
			t.Errorf("after %d rows, the alarms are %v, want %d", next, got, phase.alarms)
		}
	}
}
