package device

import (
	"bytes"
	"math/rand/v2"
	"slices"
	"testing"

	"github.com/sluice-iot/sluice/internal/lib/feature"
)

// TestSeriesAreFoundInAnyOrder has devices with few sensors and with many, which name them in any order.
func TestSeriesAreFoundInAnyOrder(t *testing.T) {
	r := rand.New(rand.NewPCG(1, 2))
	g := NewRegistry()
	for _, sensors := range []uint32{1, searched, searched + 1, 5 * searched} {
		for range 2 { // the second time with numbers that are free again
			dev := g.Add("device", 1)
			series := map[uint32]uint32{}
			for range 40 * sensors {
				sensor := r.Uint32N(sensors)
				n := g.SeriesOf(dev, sensor)
				if was, ok := series[sensor]; ok && n != was {
					t.Fatalf("%d sensors: %d has the series %d and %d", sensors, sensor, was, n)
				}
				if s := g.Series.Peek(n); s.Device != dev || s.Sensor != sensor {
					t.Fatalf("%d sensors: series %d is %+v, want that of sensor %d", sensors, n, s, sensor)
				}
				series[sensor] = n
			}
			if int(g.Sensors(dev)) != len(series) {
				t.Fatalf("%d series for %d sensors", g.Sensors(dev), len(series))
			}
			g.Remove(dev)
		}
	}
	if len(g.bySensor) > 0 {
		t.Errorf("%d series of removed devices are found", len(g.bySensor))
	}
}

// Replicas must agree on the order, whether they began from a snapshot or not: a resize renumbers the series in it.
func TestSnapshotKeepsTheOrderOfSeriesWithReusedNumbers(t *testing.T) {
	for _, raisedFirst := range []bool{true, false} {
		g := NewRegistry()
		if raisedFirst {
			g.Raise(feature.SeriesOrder)
		}
		early, middle, kept := g.Add("early", 1), g.Add("middle", 1), g.Add("kept", 1)
		for _, dev := range []uint32{early, kept, middle, kept} {
			g.SeriesOf(dev, g.Number(string(rune('a'+g.Series.Len()))))
		}
		g.Remove(early)
		g.Remove(middle)
		for _, sensor := range []string{"x", "y", "z"} {
			g.SeriesOf(kept, g.Number(sensor))
		}
		if got, want := slices.Collect(g.EachSeries(kept)), []uint32{1, 3, 0, 2, 4}; !raisedFirst && !slices.Equal(got, want) {
			t.Errorf("below the level: series %v, want %v as in the previous release", got, want)
		}
		g.Raise(feature.SeriesOrder)

		var snapshot bytes.Buffer
		restored := NewRegistry()
		if err := g.View().Write(Writer{W: &snapshot}); err != nil {
			t.Fatal(err)
		}
		if err := restored.Restore(g.Version(), Reader{R: &snapshot}); err != nil {
			t.Fatal(err)
		}
		if got, want := slices.Collect(g.EachSeries(kept)), slices.Collect(restored.EachSeries(kept)); len(got) != 5 || !slices.Equal(got, want) {
			t.Errorf("raised first %v: series %v, but %v after a snapshot", raisedFirst, got, want)
		}
	}
}
