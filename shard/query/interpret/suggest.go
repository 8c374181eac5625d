package interpret

import (
	"fmt"
	"maps"
	"math"
	"slices"
	"time"

	"github.com/sluice-iot/sluice/internal/lib/duration"
	"github.com/sluice-iot/sluice/shard/device/sensor"
)

// History is the readings of one series, in order of time. A state may have no Values.
type History struct {
	Times  []int64 // microseconds, of the values if there are any
	Values []float64
}

const (
	// readingsMin is the least evidence for a suggestion.
	readingsMin = 20
	// regularShare of the gaps must be within gapTolerance of the median for a reporting interval.
	regularShare, gapTolerance = 0.8, 0.2
	// risesPerFall tells a counter from a measurement.
	risesPerFall = 5
	// codeDistance is the least distance of an error code from the other values, in their ranges.
	codeDistance = 2
)

// usualCodes are those of 1-Wire probes, weather stations and integer registers.
var usualCodes = []float64{-32768, -9999, -999, -127, -99, 85, 255, 999, 6553.5, 9999, 32767, 65535, 4294967295}

// Suggest derives a declaration from some series of a sensor, with a sentence of evidence for each field. The declaration has no
// type if the readings are too few, or if they do not tell which of several totals is right.
func Suggest(name string, isState bool, histories []History, now int64) (d sensor.Declaration, evidence []string) {
	var values, gaps []float64
	readings, future := 0, 0
	for _, h := range histories {
		values = append(values, h.Values...)
		readings += len(h.Times)
		past, _ := slices.BinarySearch(h.Times, now+time.Hour.Microseconds())
		if past > 0 {
			future += len(h.Times) - past
		}
		for i := 1; i < len(h.Times); i++ {
			gaps = append(gaps, float64(h.Times[i]-h.Times[i-1]))
		}
	}
	d.Sensor = name
	note := func(format string, args ...any) { evidence = append(evidence, fmt.Sprintf(format, args...)) }
	note("%d readings of %d series", readings, len(histories))
	switch {
	case isState:
		d.Type = sensor.Discrete
		note("type: the values are texts or Booleans")
	case readings < readingsMin:
		note("too few readings for a suggestion")
	case future > 1:
		d.Type = sensor.Planned
		note("type: %d readings lie in the future; check that the clock is right", future)
	default:
		suggestCodes(&d, values, note)
		suggestType(&d, histories, note)
		compareTotals(&d, histories, note)
	}
	if readings >= readingsMin && len(gaps) > 0 {
		suggestInterval(&d, gaps, note)
	}
	return d, evidence
}

func suggestCodes(d *sensor.Declaration, values []float64, note func(string, ...any)) {
	low, high := math.Inf(1), math.Inf(-1)
	counts := map[float64]int{}
	for _, x := range values {
		if slices.Contains(usualCodes, x) {
			counts[x]++
		} else {
			low, high = min(low, x), max(high, x)
		}
	}
	for _, code := range slices.Sorted(maps.Keys(counts)) {
		if low < high && (max(low-code, code-high) > codeDistance*(high-low) || code < 0 && low >= 0) {
			d.ErrorCodes = append(d.ErrorCodes, code)
			note("error_codes: %.10g occurs %d times, and other values are from %.10g to %.10g", code, counts[code], low, high)
		}
	}
}

// steps counts how consecutive values change.
type steps struct {
	rises, resets, misreads, falls int
	peakMin, peakMax               float64 // of the values before resets
	riseMax                        float64
}

func (s *steps) add(values []float64) {
	for i := 1; i < len(values); i++ {
		previous, x := values[i-1], values[i]
		switch {
		case x > previous:
			s.rises++
			s.riseMax = max(s.riseMax, x-previous)
		case i >= 2 && values[i-2] <= x, i+1 < len(values) && previous <= values[i+1]:
			s.misreads++
		case x < previous/2:
			s.resets++
			s.peakMin, s.peakMax = min(s.peakMin, previous), max(s.peakMax, previous)
		default:
			s.falls++
		}
	}
}

func suggestType(d *sensor.Declaration, histories []History, note func(string, ...any)) {
	s := steps{peakMin: math.Inf(1)}
	for _, h := range histories {
		valid := slices.DeleteFunc(slices.Clone(h.Values), func(x float64) bool { return !d.Allows(x) })
		s.add(slices.Compact(valid))
	}
	falls := s.resets + s.misreads + s.falls
	switch {
	case s.rises < readingsMin/2 || s.rises < risesPerFall*falls || s.falls > s.resets+1:
		d.Type = sensor.Measurement
		note("type: %d rises and %d falls; use amount if each reading is the consumption since the previous one", s.rises, falls)
	case s.resets == 0:
		d.Type = sensor.LifetimeCounter
		note("type: %d rises, %d misreadings and no reset", s.rises, s.misreads)
	default:
		d.Type = sensor.ResettingCounter
		note("type: %d rises and %d resets, from values between %.10g and %.10g", s.rises, s.resets, s.peakMin, s.peakMax)
		suggestModulus(d, &s, note)
	}
}

func suggestModulus(d *sensor.Declaration, s *steps, note func(string, ...any)) {
	for _, modulus := range []float64{1 << 8, 1 << 16, 1 << 24, 1 << 32} {
		if s.peakMax < modulus && modulus-s.peakMin <= s.riseMax && s.riseMax < modulus/4 {
			d.Modulus = modulus
			note("modulus: every reset is within one step of %.10g", modulus)
		}
	}
}

func suggestInterval(d *sensor.Declaration, gaps []float64, note func(string, ...any)) {
	slices.Sort(gaps)
	median := gaps[len(gaps)/2]
	first, _ := slices.BinarySearch(gaps, median*(1-gapTolerance))
	end, _ := slices.BinarySearch(gaps, median*(1+gapTolerance))
	share := float64(end-first) / float64(len(gaps))
	if share < regularShare {
		note("no interval: the readings are irregular, as from a device that reports changes")
		return
	}
	interval := (time.Duration(median) * time.Microsecond).Round(time.Second)
	d.Interval = duration.Format(min(max(interval, time.Second), sensor.IntervalMax))
	note("interval: %.0f%% of the gaps are close to it", 100*share)
}
