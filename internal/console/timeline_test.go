package console

import (
	"fmt"
	"net/http"
	"testing"

	"github.com/sluice-iot/sluice/api/v1/rbac"
	"github.com/sluice-iot/sluice/telemetry"
)

func TestDevicePageShowsStates(t *testing.T) {
	s := newSite(t, rbac.Viewer)
	s.cluster.InsertSeries("d", "hvac", 1e15, false, "<b>heat", s.cluster.Bad(-999), false, "cool")
	s.cluster.InsertSeries("d", "off again", 1e15, "dry", "", false)
	s.cluster.InsertSeries("d", "t", 1e15, 20.0)
	s.cluster.InsertSeries("d", "broken", 1e15, s.cluster.Bad(-200))
	b := s.browser(rbac.None)
	b.get("/devices/d").has(http.StatusOK, ">cool</td>", "&lt;b&gt;heat", "!<b>heat", "bad quality", "2 s (40 %), 2 times", "M0.0 0h200.0v1H0.0zM600.0 0h200.0", "!data-plot")
	b.get("/devices/d?sensor=off+again&period=1h").has(http.StatusOK, ">dry<", ">(empty)<", ">off<")
	b.get("/devices/d?sensor=t").has(http.StatusOK, "data-plot", "!lanes", "!>-200<")
	b.get("/devices/d/readings").has(http.StatusOK, ">-200<", ">-999<", ">bad<", "&lt;b&gt;heat", `!\u001`)
	b.get("/devices/d/readings?sensor=broken").has(http.StatusOK, ">-200<", "!>-999<")
}

func TestTimelineOfManyStatesStaysSmall(t *testing.T) {
	s := newSite(t, rbac.Viewer)
	var values []any
	for i := range intervalsPlotted/2 + 1 {
		values = append(values, float64(i), fmt.Sprint("state ", i%50))
	}
	s.cluster.InsertSeries("d", "s", 1e15, append(values, "last")...)
	b := s.browser(rbac.None)
	r := b.get("/devices/d?period=6h").has(http.StatusOK, ">numbers<", "38 more states", "from=2001-09-09T04%3A33%3A20", `!title="last"`)
	if len(r.body) > 100<<10 {
		t.Errorf("the page has %d bytes", len(r.body))
	}
	b.get("/devices/d?period=6h&from=2001-09-09T04:33:20Z").has(http.StatusOK, `title="last"`, "!too many changes")
}

func TestCorrectedDeadLetterKeepsItsMarksAndTime(t *testing.T) {
	draft := draftReading{Time: "@5", Sensor: "s", Value: "FAULT", IsText: true, Status: telemetry.StatusStale}
	payload, err := draft.message("d")
	must(t, err)
	msgs, err := telemetry.NewScanner().Parse("", payload, 1e15, nil)
	must(t, err)
	want := telemetry.Key{Sensor: "s", Status: telemetry.StatusStale, IsText: true, Text: "FAULT"}
	if m := msgs[0]; m.HasUptime() || len(m.Marked) != 1 || m.Marked[0].Sensor != want.String() {
		t.Errorf("%s is read as %+v", payload, m)
	}
}
