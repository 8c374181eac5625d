package compare

import (
	"reflect"
	"testing"

	"github.com/sluice-iot/sluice/bench/report"
)

func TestLatencyIsPlottedAtTheAcknowledgedRateOfSteadyLoads(t *testing.T) {
	s := &System{Name: "ours", Loads: map[string]*Measure{}}
	plotted := func() []report.Series {
		var r report.Report
		(&Result{Systems: []*System{s}}).latencyByRate(&r)
		if len(r.Blocks) == 0 {
			return nil
		}
		return r.Blocks[0].(*report.Lines).Series
	}
	s.add("40000", Sample{Rate: 31_000, P50: 80, P99: 200})
	s.add("4000", Sample{Rate: 90_000, P50: 30, P99: 70})
	s.add("2000-after", Sample{Rate: 2000, P50: 9, P99: 50})
	if got := plotted(); got != nil {
		t.Errorf("one steady load gives the plot %v", got)
	}
	s.add("500", Sample{Rate: 500, P50: 1, P99: 3})
	rates := []float64{500, 31_000}
	want := []report.Series{{Name: "ours, p50", X: rates, Y: []float64{1, 80}}, {Name: "ours, p99", X: rates, Y: []float64{3, 200}}}
	if got := plotted(); !reflect.DeepEqual(got, want) {
		t.Errorf("got %v, want %v", got, want)
	}
}
