package anomaly

import (
	"math"
	"testing"
)

func TestDailyJobOfANewSeriesAlertsTwice(t *testing.T) {
	r := newRecording(t, 5*minute)
	r.until(300, func(h, noise float64) []float64 {
		return []float64{noise + 200*float64(bit(h > 24 && math.Mod(h, 24) == 10))}
	})
	r.from(0, 2)
}

func TestModerateStepOfPlainNoiseStaysOpen(t *testing.T) {
	r := newRecording(t, 3*minute)
	r.until(110, func(h, noise float64) []float64 {
		return []float64{50 + noise + 5*float64(bit(h >= 80 && h < 100))}
	})
	if x := r.from(80, 1)[0]; x.closed < 100 || x.end != EndRecovered {
		t.Errorf("the alert for hours 80 to 100 closed at %.1f with the reason %d", x.closed, x.end)
	}
}

func TestHourlySeriesForgetsAFaultOfItsWarmUp(t *testing.T) {
	r := newRecording(t, hour)
	r.until(1001, func(h, noise float64) []float64 {
		return []float64{50 + noise + 20*float64(bit(h == 150)) + 10*float64(bit(h == 1000))}
	})
	r.wantAlert(1000)
}
