package api_test

import (
	"fmt"
	"math"
	"math/rand/v2"
	"slices"
	"testing"
	"time"

	"github.com/sluice-iot/sluice/anomaly"
	v1 "github.com/sluice-iot/sluice/api/v1"
	"github.com/sluice-iot/sluice/internal/features/query"
	"github.com/sluice-iot/sluice/internal/httpapi"
	"github.com/sluice-iot/sluice/internal/node/simhost"
	"github.com/sluice-iot/sluice/store"
	"github.com/sluice-iot/sluice/telemetry"
)

const seriesBegins = 1_767_225_600 // 2026-01-01, seconds

// scoredSeries gives pump-1 a reading a second with a spike at one of them, and returns what a detector says of each.
func scoredSeries(n *node, readings, spike int) (want []v1.ExpectedReading) {
	random, detector := rand.New(rand.NewPCG(1, 2)), anomaly.New(anomaly.DefaultParams())
	var monitor anomaly.Monitor
	var row anomaly.Row
	points := make([]store.Point, readings)
	for i := range points {
		p := store.Point{Time: int64(seriesBegins+i) * 1e6, Sensor: "t", Value: 20 + 3*math.Sin(float64(i)/300) + 0.1*random.NormFloat64()}
		if i == spike {
			p.Value += 5
		}
		monitor.Step(detector, &row, p.Time, []anomaly.Reading{{Value: p.Value}})
		v := row.Verdict(0)
		p.Received, p.Score = p.Time, v.Score
		points[i] = p
		want = append(want, v1.ExpectedReading{Time: v1.Time(p.Time), Value: v1.Float(p.Value), Score: p.Score, Expected: v1.Float(v.Expected), Low: v1.Float(v.Low), High: v1.Float(v.High), Warmup: v.Warmup})
	}
	n.cluster.Insert("pump-1", points...)
	return want
}

func (n *node) expected(t *testing.T, format string, args ...any) v1.ExpectedList {
	t.Helper()
	r := n.get("/api/v1/devices/pump-1/expected?sensor=t&" + fmt.Sprintf(format, args...))
	if r.status != 200 {
		t.Fatalf("%s: %d %s", fmt.Sprintf(format, args...), r.status, r.body)
	}
	return decode[v1.ExpectedList](t, r)
}

func TestExpectedIsWhatTheDetectorSaid(t *testing.T) {
	n := start(t, httpapi.Config{})
	want := scoredSeries(n, 2000, 1500)
	for query, part := range map[string][]v1.ExpectedReading{
		"before=50":                                              want[1950:],
		fmt.Sprint("from=", seriesBegins+1900):                   want[1900:],
		fmt.Sprint("before=9&to=", seriesBegins+500):             want[491:500],
		fmt.Sprint("before=5&limit=20&from=", seriesBegins+1500): want[1495:1515],
	} {
		if got := n.expected(t, "%s", query); !slices.Equal(got.Readings, part) || !got.Whole {
			t.Errorf("%s: %d readings from %+v, want %d from %+v", query, len(got.Readings), got.Readings[:min(1, len(got.Readings))], len(part), part[0])
		}
	}

	page := n.expected(t, "limit=7")
	got := page.Readings
	for page.More {
		page = n.expected(t, "limit=333&cursor=%s", page.Next)
		got = append(got, page.Readings...)
	}
	if !slices.Equal(got[16:], want[16:]) || !math.IsNaN(float64(got[15].Low)) || page.Learned != len(want) {
		t.Errorf("page by page: %d readings, learned from %d, the 16th is %+v", len(got), page.Learned, got[15])
	}

	// The last cursor brings what comes later, also behind a reading of a wrong clock.
	n.cluster.Insert("pump-1", store.Point{Time: time.Now().AddDate(1, 0, 0).UnixMicro(), Sensor: "t", Quality: telemetry.QualityFuture})
	page = n.expected(t, "cursor=%s", page.Next)
	n.cluster.Insert("pump-1", store.Point{Time: (seriesBegins + 2000) * 1e6, Sensor: "t", Value: 21})
	if page = n.expected(t, "cursor=%s", page.Next); len(page.Readings) != 1 || page.Readings[0].Value != 21 || !(page.Readings[0].Low < page.Readings[0].High) {
		t.Errorf("followed: %+v", page.Readings)
	}
}

func TestThinningKeepsTheSpikeAndInventsNothing(t *testing.T) {
	n := start(t, httpapi.Config{})
	want := scoredSeries(n, 3000, 1234)
	var got []v1.ExpectedReading
	for page := (v1.ExpectedList{More: true}); page.More; got = append(got, page.Readings...) {
		if page = n.expected(t, "from=%d&step=100s&limit=10&cursor=%s", seriesBegins+100, page.Next); len(page.Readings) > 10 {
			t.Fatalf("%d readings on a page of 10", len(page.Readings))
		}
	}
	if len(got) < 2*29 || len(got) > 3*29 || !slices.Contains(got, want[1234]) {
		t.Errorf("%d readings of 29 steps; the spike is among them: %v", len(got), slices.Contains(got, want[1234]))
	}
	for i, r := range got {
		if r != want[int64(r.Time)/1e6-seriesBegins] || i > 0 && r.Time <= got[i-1].Time {
			t.Fatalf("%+v is no reading, or out of order", r)
		}
	}
}

// What the manual says of a band that rests on a part of the history.
func TestBandOfALongSeriesIsCloseToTheShards(t *testing.T) {
	t.Run("files", func(t *testing.T) { bandIsClose(t, start(t, httpapi.Config{}), query.ExpectedHistory+1, 0.1) })
	t.Run("database", func(t *testing.T) {
		n := start(t, httpapi.Config{}, func(api *simhost.API) { api.Query.InDatabase = true })
		bandIsClose(t, n, query.ExpectedHistoryInDatabase+1001, 0.1)
	})
}

func bandIsClose(t *testing.T, n *node, learned int, within float64) {
	want := scoredSeries(n, 3*query.ExpectedHistory, -1)
	got := n.expected(t, "before=1000")
	want = want[len(want)-1000:]
	if got.Whole || len(got.Readings) != len(want) || got.Learned != learned {
		t.Fatalf("%d readings, whole %v, learned from %d", len(got.Readings), got.Whole, got.Learned)
	}
	worst := 0.0
	for i, r := range got.Readings {
		worst = max(worst, math.Abs(float64((r.High-want[i].High)/(want[i].High-want[i].Low))), math.Abs(float64((r.Low-want[i].Low)/(want[i].High-want[i].Low))))
	}
	if t.Logf("an edge is off by up to %.3f of the width", worst); worst > within {
		t.Fail()
	}
}

func TestExpectedAndSearchSayWhatIsWrong(t *testing.T) {
	n := start(t, httpapi.Config{})
	scoredSeries(n, 30, -1)
	cursor := n.expected(t, "limit=20").Next
	for path, words := range map[string]string{
		"/api/v1/devices/pump-1/expected":                           "sensor is required",
		"/api/v1/devices/pump-1/expected?sensor=t&before=0":         "1 to 10000",
		"/api/v1/devices/pump-1/expected?sensor=t&step=-1s":         "30s",
		"/api/v1/devices/pump-1/expected?sensor=u&cursor=" + cursor: "invalid cursor",
		"/api/v1/devices?search=a+b+c+d+e+f+g+h+i":                  "8 words",
	} {
		wantProblem(t, n.get(path), 400, words)
	}
	wantProblem(t, n.get("/api/v1/devices/nobody/expected?sensor=t"), 404, "nobody")
	wantProblem(t, n.get("/api/v1/alerts/0-9-9"), 404, "0-9-9", "see GET /api/v1/alerts")
	n.cluster.AddAlert(v1.EventOpened, telemetry.Anomaly{ID: "0-9-9", Device: "pump-1", Opened: 1})
	if a := decode[v1.Anomaly](t, n.get("/api/v1/alerts/0-9-9")); a.DeviceID != "pump-1" {
		t.Errorf("the anomaly is %+v", a)
	}
}
