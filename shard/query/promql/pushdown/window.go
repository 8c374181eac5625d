package pushdown

import (
	"iter"
	"math"
	"time"

	"github.com/prometheus/prometheus/model/value"
)

// The adaptive look-back. Prometheus drops a series five minutes after its last sample, which hides a device that reports hourly.
// One long look-back would instead keep a dead device in every average. So the engine looks back by LookbackMax, and the shard
// inserts a staleness marker once a series has missed two of its own readings. That time depends only on earlier readings, so
// instant and range queries agree.
const (
	LookbackMin = int64(5 * time.Minute / time.Millisecond)
	LookbackMax = int64(8 * 24 * time.Hour / time.Millisecond) // covers weekly reports

	lookbackFirst = int64(25 * time.Hour / time.Millisecond) // while the interval of a series is unknown
	intervals     = 8                                        // the longest of this many recent intervals counts
)

// Window selects the samples of a series. Times are milliseconds.
type Window struct {
	From, To int64 // inclusive
	// Step, unless 0, keeps only the last sample at or before each time From + n * Step.
	Step int64
	// Lookback, unless 0, adds the last sample before From, if it is at most that much older.
	Lookback int64
	// Adaptive adds staleness markers. It requires a Lookback of LookbackMax.
	Adaptive bool
	// Lookahead adds the first sample after To, within Lookback.
	Lookahead bool
}

// Bounds returns the period in which readings affect the result, in microseconds; to is exclusive.
func (w *Window) Bounds() (from, to int64) {
	from, to = w.From-w.Lookback, w.To+1
	if w.Adaptive {
		from -= LookbackMax
	}
	if w.Lookahead {
		to += w.Lookback
	}
	return micros(from), micros(to)
}

// recent returns the part of Bounds that suffices for a series that reports often and regularly.
func (w *Window) recent() (from, to int64) {
	return micros(w.From - min(w.Lookback, LookbackMin)), micros(w.To + 1)
}

// NeedsOnlyLatest reports whether the window sees nothing but the latest reading of a sensor. That is the case for most series
// of an instant query about the present.
func (w *Window) NeedsOnlyLatest(s *Sensor) bool {
	return s.Known && w.Lookback > 0 && !w.Lookahead && s.Time <= w.From && w.To-s.Time < min(w.Lookback, LookbackMin)
}

// Steps yields each time From + n * Step at which one of the window's samples is current, and its value.
func (w *Window) Steps(samples []Sample) iter.Seq2[int64, float64] {
	return func(yield func(int64, float64) bool) {
		t := w.From
		for i, s := range samples {
			end := min(s.Time+w.Lookback, w.To+1)
			if i+1 < len(samples) {
				end = min(end, samples[i+1].Time)
			}
			for t = nextStep(t, w.Step, s.Time); t < end && !value.IsStaleNaN(s.Value); t += w.Step {
				if !yield(t, s.Value) {
					return
				}
			}
		}
	}
}

// nextStep returns the first time start + n * step that is not before t. It mostly avoids a division.
func nextStep(start, step, t int64) int64 {
	switch {
	case t <= start:
		return start
	case t <= start+step:
		return start + step
	}
	return start + (t-start+step-1)/step*step
}

// Millis converts the time of a reading to that of its sample.
func Millis(micros int64) int64 {
	if micros < 0 {
		return (micros+1)/1000 - 1
	}
	return micros / 1000
}

func micros(millis int64) int64 {
	const most = math.MaxInt64/1000 - 1
	return min(max(millis, -most), most) * 1000
}
