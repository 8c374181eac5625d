package anomaly

import "math"

// Trend is what the detector knows of the last hours and weeks of a series, in 56 bytes. A reading only adds to the sums of the
// current window; everything else changes when the window ends. The zero value is a fresh series. It holds no pointer.
type Trend struct {
	// A counter needs no squares, and keeps the time of its last reset there, in hours.
	span, sum, squares float32 // of the window: hours, and the integrals of the deviation from mean and of its square
	mean, scale        float32 // of past windows: mean and standard deviation

	related [groupSize / 2]int16 // correlations with the next sensors of its group, in unitRelated
	age     uint16               // windows learned from, saturating
	flags   uint16
	means   [trackers]int16 // in unitMean
	bands   [trackers]envelope

	still uint8 // windows in a row without a change, saturating
	busy  uint8 // windows in a row in which a counter did not pause, saturating; of a gauge, what is left of relationRest
	// The longest normal runs: still below the mean, and still above it (of a counter: busy). Resting at the bottom is
	// normal for much longer than standing still at the top: a lamp at night, a closed door.
	longest [2]uint8
	credit  uint8 // see classify
	place   uint8 // among the sensors of its device, from 1 on; 0 for none
}

// Trend.flags
const (
	flagBegun    = 1 << iota // see inherit
	flagCounter              // mean and scale are of the increase per hour
	flagEverFell             // as a counter never does
	flagMoved                // in this window
	flagFell                 // in this window, other than by a reset
	flagHigh                 // it stands still above its mean
	flagHeld                 // its readings keep an alert open, see hold
	flagFaulty               // its windows do
	flagEarlier              // that alert is the earlier one of two

	flagsAlert = flagHeld | flagFaulty
	flagsAll   = flagEarlier<<1 - 1 // the remaining bits are fields
)

func (t *Trend) is(flags uint16) bool { return t.flags&flags != 0 }

// alert is the index into DeviceTrend.holds of the alert that the series takes part in.
func (t *Trend) alert() int { return int(bit(t.is(flagEarlier))) }

// set sets or clears flags.
func (t *Trend) set(flags uint16, on bool) {
	if t.flags &^= flags; on {
		t.flags |= flags
	}
}

const (
	gapLeast     = 75 * minute // a shorter pause is bridged whatever the cadence: a device may send one burst per hour
	gapLeast13   = 30 * minute // see Detector.Level13
	deviationMax = 1e15        // keeps sums of squares within a float32
	firstIgnored = 2           // readings of a series that no window has: sensors report nonsense at power-up
)

// add takes the time from the previous reading to x into the window. A gauge is taken to keep its value until the next
// reading, so that devices which report only changes get the right mean.
func (t *Trend) add(level13 bool, k kind, prev, x float64, dt int64, cadence float64) {
	hours := mul(float64(dt), 1.0/hour)
	if k == kindCounter {
		t.addIncrease(prev, x, hours)
		return
	}
	t.flags |= bit(x != prev)*flagMoved | bit(x < prev)*flagFell // either at random: no branch
	if dt > gapLeast13 && (level13 || dt > gapLeast) && float64(dt) > mul(gapFactor, cadence) && (k != kindBoolean || x == prev) {
		return
	}
	if t.age == 0 && t.span == 0 {
		t.mean = float32(prev)
	}
	d := clip(prev-float64(t.mean), deviationMax)
	area := mul(d, smaller(hours, spanMost))
	t.span += float32(smaller(hours, spanMost))
	t.sum += float32(area)
	t.squares = float32(smaller(float64(t.squares)+mul(area, d), sumMax))
}

func (t *Trend) addIncrease(prev, x, hours float64) {
	if x < prev { // the increase is unknown
		t.flags |= flagMoved | bit(x > mul(0.1, prev))*flagFell
		return
	}
	t.flags |= bit(x != prev) * flagMoved
	t.span += float32(hours)
	t.sum += float32(clip(x-prev-mul(float64(t.mean), hours), deviationMax))
}

// discard forgets the current window.
func (t *Trend) discard() {
	if t.span, t.sum = 0, 0; !t.is(flagCounter) {
		t.squares = 0
	}
	t.flags &^= flagMoved | flagFell
}

// unit is the scale, but no less than a few steps of the mean as a float32.
func (t *Trend) unit() float64 {
	return larger(float64(t.scale), mul(1e-6, math.Abs(float64(t.mean)))+1e-30)
}

// group has a bit for the group of related sensors that the series is in.
func (t *Trend) group() uint64 { return 1 << ((int(t.place) + groupSize - 1) / groupSize) }

const unitMean = 1.0 / 1024

func (t *Trend) running(j int) float64 { return mul(float64(t.means[j]), unitMean) }

func (t *Trend) setRunning(j int, v float64) {
	t.means[j] = int16(math.Floor(mul(clip(v, deviationMost), 1/unitMean) + 0.5))
}

// forget returns a statistic to the middle of its envelope.
func (t *Trend) forget(j int) {
	t.bands[j].peak = 0
	t.setRunning(j, t.bands[j].centre())
}

// recover forgets the running means, which a fault that has ended would keep unusual for hours.
func (t *Trend) recover() {
	for j := range trackers {
		t.forget(j)
	}
	t.still, t.busy = 0, 0
	t.flags &^= flagFaulty
}

// recoverRelation forgets what the fault of a related sensor has done to the statistics of this one.
func (t *Trend) recoverRelation() {
	t.forget(trackResidual)
	t.forget(trackMisfit)
	if !t.is(flagCounter) {
		t.busy = 0
	}
	if t.bands[trackMean].peak == 0 && t.bands[trackSpread].peak == 0 && t.still == 0 && t.busy <= t.longest[1] {
		t.flags &^= flagFaulty
	}
}

// relearn makes the series learn its mean, scale and relations anew; the old ones count for keep windows. The envelopes stay,
// because they are relative to those.
func (t *Trend) relearn(keep uint16) {
	most := &t.longest[bit(t.is(flagHigh))]
	*most = max(*most, t.still)
	if t.is(flagCounter) {
		t.longest[1] = max(t.longest[1], t.busy)
	}
	t.recover()
	t.discard()
	t.age = min(t.age, keep)
}
