package anomaly

// This file belongs to the earlier detector, which only levels below feature.Minimum run. See EARLIER.md.

// State is what the detector knows of one series. The zero value is a fresh
// series. It holds no pointer and is a plain value: copying it forks the series.
// FORMAT.md has the order of the fields in a snapshot; here it leaves no gaps.
//
// State belongs to the earlier detector (EARLIER.md), and is not part of the supported API. Use Series or Monitor.
type State struct {
	// time
	last    int64   // device time of the newest reading, us
	cadence float64 // mean time between readings, us
	counts
	sensors uint16 // sensors of the device, 0 counts as 1
	rising  uint16 // steps in a row that did not fall, saturating: a counter
	day     int32  // present day since the epoch

	// model: x = level + season + AR(1) deviation + bias + noise
	level, prev, dprev float64 // slow level; newest value; its deviation from level and season
	cov, vr            float64 // lag-1 covariance and variance of the deviation
	bias               float64 // mean of the innovation (trend per reading)
	noise              float64 // mean |innovation|
	plain, seasonal    float64 // mean |x - level| without and with the season
	hi, lo             float64 // range seen, shrinking over weeks
	binSum, daySum     float64 // sums of x - level over the present hour and day
	side               int16   // readings in a row far above (>0) or below (<0) the level, saturating
	bin                uint8   // present hour of day
	moves              uint8   // steps seen, saturating
	noiseHigh          float32 // noise where the forecast is above the level, and below it:
	noiseLow           float32 // a busy hour is noisier than a quiet one
	profile            [hours]float32
	week               [weekdays]float32
	seen               [hours]uint8 // visits of the hour, saturating
	weekSeen           [weekdays]uint8
	short, spread      float32 // short means of the deviation and of |innovation|, in scales
	long               float32 // long mean of the deviation
	grain              float32 // smallest step between two readings, forgotten over weeks; 0 before the first
	cycle              cycle   // what comes again and again, other than the day

	// first stage of tails: per feature a quantile and the mean excess over it
	q, ex [features]float32

	// second stage: tail of the combined surprise, over separate episodes
	tail tail

	alarm

	partner // the device's view: how this series moves with the others of its device

	number  uint8           // of the series among those of its device, see partners; 0 for none
	excused [features]uint8 // how often an operator called a feature normal, see Excuse
}

// counts are numbers of readings, saturating.
type counts struct {
	n          uint32 // learned from
	run        uint32 // steps in a row with the same value
	binN, dayN uint32 // in binSum and daySum
}

// alarm is the alert of a series or of a device.
type alarm struct {
	target  float32 // nats that the target demands of a reading
	aim     float32 // nats that an alert takes: the target's, less while the history is short
	earn    float32 // e^-aim: what a reading without alert lowers the habit by; 0 = compute anew
	bar     float32 // what the innovation alone must reach, in mean excesses; 0 = compute anew
	habit   float32 // nats the threshold is raised by alerts of the past
	peak    float32 // decaying peak of the surprise, nats
	worst   float32 // worst surprise of the open alert, nats
	lasting float32 // mean score of the last readings, about five
	slow    float32 // and of about a hundred
	quiet   uint16  // quiet readings in a row while an alert is open
	open    bool
	causeOf Cause // of the open alert
}

// SetSensors tells the series how many sensors its device has, so that together
// they keep to the device's target. 1 until told. The number takes effect with
// the next reading; calling it again with the same number costs nothing.
func (s *State) SetSensors(n int) {
	if n := sensorsOf(n); s.sensors != n {
		s.sensors, s.bar = n, 0
	}
}

// Readings is how many readings the series has learned from.
func (s *State) Readings() int { return int(s.n) }

// Cadence is the mean time between readings in microseconds, 0 when unknown.
func (s *State) Cadence() int64 { return int64(s.cadence) }

// Open reports whether an alert of the series is open, and of which cause.
func (s *State) Open() (Cause, bool) { return s.causeOf, s.open }
