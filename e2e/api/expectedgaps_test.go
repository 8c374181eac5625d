package api_test

import (
	"math"
	"testing"

	v1 "github.com/sluice-iot/sluice/api/v1"
	"github.com/sluice-iot/sluice/internal/httpapi"
	"github.com/sluice-iot/sluice/store"
)

func TestABurstOfFirstReadingsGivesNoAbsurdBand(t *testing.T) {
	n := start(t, httpapi.Config{})
	at := int64(seriesBegins * 1e6)
	for i := range 260 {
		at += 300
		if i >= 15 {
			at += 10e6
		}
		n.cluster.Insert("pump-1", store.Point{Time: at, Received: at, Sensor: "t", Value: 70 + math.Sin(float64(i))})
	}
	got := n.expected(t, "before=260").Readings
	for i, r := range got {
		if r.High-r.Low > 100 {
			t.Fatalf("reading %d has the band %v to %v", i, r.Low, r.High)
		}
	}
	if last := got[len(got)-1]; !(last.Low < 70 && 70 < last.High) {
		t.Errorf("after the warm-up, the band is %v to %v", last.Low, last.High)
	}
}

func TestThinningCountsTheReadingsThatItOmits(t *testing.T) {
	n := start(t, httpapi.Config{})
	scoredSeries(n, 1000, -1)
	total := 0
	for page := (v1.ExpectedList{More: true}); page.More; {
		page = n.expected(t, "step=100s&limit=10&cursor=%s", page.Next)
		total += len(page.Readings) + page.Omitted
	}
	if total != 1000 {
		t.Errorf("the pages stand for %d readings, want 1000", total)
	}
}
