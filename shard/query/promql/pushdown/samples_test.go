package pushdown

import (
	"context"
	"errors"
	"testing"
	"testing/synctest"
	"time"

	"github.com/sluice-iot/sluice/shard/device"
	"github.com/sluice-iot/sluice/store/scan"
)

// generatedSource has slices of 1,000 readings of the sensor x for each device.
type generatedSource struct {
	slices int
	delay  time.Duration // per slice
}

func (g generatedSource) Scan(_ context.Context, r *scan.Request, visit func(*scan.Slice) error) error {
	s := scan.Series{Name: "x", Columns: scan.Columns{Times: make([]int64, 1000), Values: make([]float64, 1000)}}
	for n := range len(r.Devices) * g.slices {
		for i := range s.Times {
			s.Times[i] = micros(int64(n*len(s.Times) + i))
		}
		time.Sleep(g.delay)
		if err := visit(&scan.Slice{Device: n / g.slices, Series: []scan.Series{s}}); err != nil {
			return err
		}
	}
	return nil
}

var twoSeries = &SampleRequest{Window{To: 1 << 40}, []Ref{{Device: "a", Sensor: "x"}, {Device: "b", Sensor: "x"}}}

func TestSlowPageEndsEarly(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		page, err := Read(t.Context(), generatedSource{slices: 2, delay: pageTime}, twoSeries)
		if err != nil || len(page) != 1 || len(page[0]) != 2000 {
			t.Errorf("got %d series, %v, want all samples of the first", len(page), err)
		}
	})
}

func TestEndlessSeriesIsRefused(t *testing.T) {
	if _, err := Read(t.Context(), generatedSource{slices: 1 << 20}, twoSeries); !errors.Is(err, device.ErrInvalid) {
		t.Errorf("got %v, want a refusal", err)
	}
}
