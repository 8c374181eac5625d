package anomaly

// These margins adapt the limits of a series to its shape and its age.
const (
	// Values of Series.tail.
	tailNormal = 5 * octave / 2 // normal noise stays below it
	tailBursts = 5 * octave     // the series rests between bursts

	sparseAbove = 5 * minute // cadence
	youngFor    = 50 * hour  // the youngAt readings of a sparse series count as older if they span more
)

// history is the time that the readings of the series span, without gaps.
func (s *Series) history() float64 { return mul(float64(s.n), float64(s.cadence)) }

// tail is the magnitude by which the largest jump of a usual period exceeds the median step.
func (s *Series) tail() int { return int(s.usual[signalJump]) - int(s.jitter) }

// shapeMargin widens the limits of series whose peaks say less about the next one than those of normal noise do.
func (d *Detector) shapeMargin(s *Series, signal int) int {
	t := d.tuning
	if signal == signalRun { // values that move by about their resolution repeat by chance
		return t.restMargin * int(bit(int(s.jitter) < magnitude(s.grain)+2*octave))
	}
	margin := part(min(max(s.tail()-2*octave, 0), 3*octave), t.tailMargin)
	if signal == signalBelow || signal == signalShort || signal == signalLong {
		return margin
	}
	if signal == signalJump {
		margin += part(min(max(s.tail()-tailBursts, 0), 2*octave), t.spikeMargin)
	}
	burst := min(max(int(s.usual[signalAbove])-int(s.usual[signalBelow]), 0), 2*octave)
	return margin + part(burst, t.burstMargin)
}

// firstDayMargin allows for the parts of a daily cycle that a series has not seen. A cycle hardly shows in the first two hours.
func (d *Detector) firstDayMargin(s *Series, signal int) int {
	switch history := s.history(); {
	case history < 2*hour || history > day+2*hour:
		return 0
	case signalsOfLevel&(1<<signal) != 0:
		return d.tuning.firstDay
	}
	return d.tuning.firstDay / 3
}

// sparseRelief lowers the limits of single readings if those are rare, because the target counts alerts per month. The peaks of
// normal noise hardly depend on the number of readings, so only a longer tail gets it.
func (d *Detector) sparseRelief(s *Series) int {
	sparse := min(magnitude(s.cadence/sparseAbove)-magnitudeOne, 4*octave)
	return max(min(part(sparse, d.tuning.sparseRelief), s.tail()-tailNormal), 0)
}
