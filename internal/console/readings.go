package console

import (
	"cmp"
	"math"
	"strconv"
	"time"

	"github.com/sluice-iot/sluice/anomaly"
	v1 "github.com/sluice-iot/sluice/api/v1"
	"github.com/sluice-iot/sluice/telemetry"
)

// How templates write readings.

// exact has all the digits that a meter or a position needs, without the noise of arithmetic.
func exact(f v1.Float) string {
	if math.IsNaN(float64(f)) {
		return "–"
	}
	return strconv.FormatFloat(float64(f), 'g', 15, 64)
}

// reading is a value as the device has written it.
func reading(r v1.Reading) string {
	if r.Text != nil {
		return cmp.Or(visible(*r.Text), emptyState)
	}
	if r.Quality&telemetry.QualityBool != 0 {
		return strconv.FormatBool(r.Value != 0)
	}
	return exact(r.Value)
}

// score is that of a reading.
func score(r v1.Reading) string {
	if r.Quality&telemetry.QualityMarked != 0 {
		return absent
	}
	if r.Quality&telemetry.QualityWarmup != 0 {
		return "learning"
	}
	return points(v1.Float(r.Score))
}

func points(score v1.Float) string { return strconv.FormatFloat(float64(score), 'f', 2, 64) }

// beside writes a forecast with the digits that tell the edges of the band of an anomaly apart.
func beside(a v1.Anomaly, f v1.Float) string {
	width := float64(a.High - a.Low)
	if !(width > 1e-12) || math.IsNaN(float64(f)) || math.Abs(float64(f)) > 1e15 {
		return exact(f)
	}
	return strconv.FormatFloat(float64(f), 'f', max(0, 2-int(math.Floor(math.Log10(width)))), 64)
}

// given reports whether a number is one: other programs need not tell all.
func given(f v1.Float) bool { return !math.IsNaN(float64(f)) }

func grade(severity any) string { return anomaly.Grade(float(severity)) }

// step is how long one of a message took, in milliseconds; nothing if it has not happened.
func step(ms *v1.Float) string {
	if ms == nil {
		return ""
	}
	return formatDuration(time.Duration(float64(*ms) * float64(time.Millisecond)))
}
