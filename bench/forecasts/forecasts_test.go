package forecasts

import (
	"fmt"
	"math"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/sluice-iot/sluice/internal/testing/testenv"
)

func TestAccuracyAndCoverageStayWithinTheirLimits(t *testing.T) {
	dir := testenv.Recording(t, "forecast")
	r, err := Run(t.Context(), dir)
	if err != nil || len(r.Datasets) != len(maseMax) {
		t.Fatalf("got %+v, %v", r, err)
	}
	for _, d := range r.Datasets {
		if t.Logf("%+v", d); d.Sluice.MASE > maseMax[d.Name] || !d.Sluice.calibrated() {
			t.Errorf("%s: %+v", d.Name, d.Sluice)
		}
		if published := 1.193; d.Name == "m4_hourly" && math.Abs(d.SeasonalNaive.MASE-published) > 0.001 {
			t.Errorf("the baseline has MASE %v, published: %v", d.SeasonalNaive.MASE, published)
		}
	}
}

func TestScoresOfAStraightLine(t *testing.T) {
	run := func(skip int) (*Result, error) {
		text := "series,time,value\n"
		for i := range 200 {
			if i != skip {
				text += fmt.Sprintf("a,%d,%d\n", 1_767_225_600+3600*i, i)
			}
		}
		file := filepath.Join(t.TempDir(), "line.csv")
		if err := os.WriteFile(file, []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
		return Run(t.Context(), file)
	}
	// Repeating the last day is one day's rise too low on the first day, and two on the second.
	if r, err := run(-1); err != nil || math.Abs(r.Datasets[0].SeasonalNaive.MASE-1.5) > 1e-9 || r.Datasets[0].Sluice.MASE > 1e-6 {
		t.Errorf("got %+v, %v", r, err)
	}
	if _, err := run(7); err == nil || !strings.Contains(err.Error(), "value 8 is not one hour after") {
		t.Errorf("a gap gives %v", err)
	}
}
