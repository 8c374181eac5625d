package anomaly

import "math"

// A sawtooth changes slowly in one direction and jumps back: a counter that is reset on a schedule, a tank that is refilled, a bin
// that is emptied. Its jumps are too rare for the tails to learn, so from the third one on they count as predicted.

// A field is a small number in the upper bits of Trend.flags. All are 0 at feature level 13.
type field struct{ shift, most uint16 }

var (
	fieldSchedule = field{9, 3} // of a counter: the period of its resets

	fieldJumps   = field{9, 3}  // of a gauge: consecutive jumps in one direction, saturating
	fieldUpward  = field{11, 1} // that direction
	fieldAbove   = field{12, 1} // the side of its mean on which it was last
	fieldTransit = field{13, 7} // windows near the mean since then, saturating
)

func (t *Trend) field(f field) uint16 { return t.flags >> f.shift & f.most }

func (t *Trend) setField(f field, v uint16) {
	t.flags = t.flags&^(f.most<<f.shift) | min(v, f.most)<<f.shift
}

const (
	unscheduled = iota
	resetDaily
	resetWeekly
	resetMonthly
)

const (
	resetSlack = 1.25 // hours, for daylight saving time
	monthLeast = 28   // days
	monthMost  = 31

	jumpsLearned = 2
	sawtoothSide = 0.5 // standard deviations from the mean at which a side begins
	sawtoothMost = 3.0 // and at which a jump overshoots; an ideal sawtooth reaches 1.7
	sawtoothOver = 0.1 // unless it exceeds the known range by less than this share

	// Any level within the range of a sawtooth is normal.
	sawtoothMasked = counterMasked &^ (1 << featureRange)
)

// scheduleOf returns the schedule that has so many days between two resets.
func scheduleOf(days float64) uint16 {
	switch {
	case days == 1:
		return resetDaily
	case days == weekdays:
		return resetWeekly
	case days >= monthLeast && days <= monthMost:
		return resetMonthly
	}
	return unscheduled
}

// scheduledReset records that a counter was reset between two readings, and reports whether that was on schedule.
func (t *Trend) scheduledReset(before, after int64, cadence float64) bool {
	from, to, last := float64(before)/hour, float64(after)/hour, float64(t.squares)
	slack, known := resetSlack+cadence/hour, t.field(fieldSchedule)
	days := math.Floor((to + slack - last) / 24)
	period := [...]float64{resetDaily: 1, resetWeekly: weekdays, resetMonthly: monthMost}[known]
	due := days
	switch known {
	case resetWeekly:
		due = mul(weekdays, math.Floor(days/weekdays))
	case resetMonthly: // 0 days is a backlog that repeats the latest reset
		due = mul(smaller(days, monthMost), float64(bit(days >= monthLeast)))
	}
	switch at := last + mul(24, due); {
	case known != unscheduled && at >= from-slack && at <= to+slack:
		t.squares = float32(smaller(larger(at, from), to))
		return true
	case known != unscheduled && days >= 0 && days < period: // an additional reset leaves the schedule unchanged
		return false
	}
	t.setField(fieldSchedule, scheduleOf(days)*bit(last != 0 && last+mul(24, days) >= from-slack))
	t.squares = float32(to)
	return false
}

// countJumps follows a gauge from one side of its mean to the other; z is the deviation of a window. Any crossing that does not fit
// a sawtooth restarts the count.
func (t *Trend) countJumps(z float64) {
	transit, above := t.field(fieldTransit), bit(z > 0)
	if math.Abs(z) < sawtoothSide {
		t.setField(fieldTransit, transit+1)
		return
	}
	switch same := above == t.field(fieldUpward); {
	case above == t.field(fieldAbove):
	case transit <= 1: // the window of the jump has readings from both sides
		t.setField(fieldJumps, t.field(fieldJumps)*bit(same)+1)
		t.setField(fieldUpward, above)
	case same || transit < fieldTransit.most:
		t.setField(fieldJumps, 0)
	}
	t.setField(fieldAbove, above)
	t.setField(fieldTransit, 0)
}

// routineJump reports whether the reading x is a scheduled reset, or part of the usual jump of a sawtooth.
func (t *Trend) routineJump(s *State, k kind, time int64, x float64) bool {
	if k == kindCounter {
		return x < s.prev && x >= 0 && x <= mul(0.1, s.prev) && time >= s.last && t.scheduledReset(s.last, time, s.cadence)
	}
	if k != kindSawtooth {
		return false
	}
	change, deviation, inside := x-s.prev, x-float64(t.mean), s.outside(x, s.unit()) < sawtoothOver
	if t.field(fieldUpward) == 0 {
		change, deviation = -change, -deviation
	}
	return change > mul(winsor, s.noise) && (inside || deviation < mul(sawtoothMost, t.unit()))
}
