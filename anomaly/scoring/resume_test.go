package scoring

import (
	"context"
	"testing"

	"github.com/sluice-iot/sluice/store"
	"github.com/sluice-iot/sluice/telemetry"
)

func TestResumeDoesNotReadAYearOfErrorCodes(t *testing.T) {
	const year = 365 * 24 * 60
	count := 0
	read := func(_ context.Context, q store.Query) (page []store.Point, _ error) {
		for i := int64(0); i < year && len(page) < q.Limit; i++ {
			p := store.Point{Sensor: "a", Time: i, Value: 7}
			if q.Desc {
				p.Time = year - 1 - i
			}
			if p.Time >= 10 {
				p.Quality = telemetry.QualityBad
			}
			if q.After == nil || p.Time != q.After.Time && p.Time < q.After.Time == q.Desc {
				page = append(page, p)
			}
		}
		count += len(page)
		return page, nil
	}
	f, err := ParseFeatures([]string{"a:change:2"}, "")
	if err != nil {
		t.Fatal(err)
	}
	s, err := f.Resume(t.Context(), read, "d", year)
	if err != nil {
		t.Fatal(err)
	}
	if count > 2*invalidMax || s.Lacks() == "" {
		t.Errorf("read %d readings, and reported %q", count, s.Lacks())
	}
	if first := s.First()["a"]; len(first) != 2 || first[0] != 7 {
		t.Errorf("the earliest readings are %v, want 7 and 7", first)
	}
}
