package anomaly

// This file has the units, limits and types that the detector shares with the earlier one.

const (
	second = 1_000_000 // us
	hour   = 3600 * second
	day    = 24 * hour
	month  = 30 * day

	winsor      = 4.0   // updates of the model see at most so many scales of one reading
	sideAdopt   = 256   // readings in a row beyond sideFar that make a new level the norm
	sideSure    = 2     // in a row with which the next is forecast from all of a reading's deviation
	sideFar     = 3.0   // in mean absolute deviations
	levelLong   = 20000 // slowest level, readings; with the profile the level need not follow the day
	levelShort  = 400   // fastest level, readings
	noiseLong   = 1000  // memory of the noise scale and of the autocorrelation, readings
	visitsLong  = 6     // memory of the profile in visits of an hour (days), of the weekday in weeks
	rangeLong   = 20000 // memory of the range, readings
	halvesAfter = 128   // readings before the noise of the high and the low half are told apart
	gapFactor   = 4     // more than so many mean steps between readings is a gap
	countCap    = 1 << 30
	valueMax    = 1e36 // larger magnitudes are treated as this one (the profile is float32)
)

// forecast is what the model says of a reading before it is seen.
type forecast struct {
	base     float64 // level and season
	season   float64 // the season as known, before weighting
	expected float64 // base, the previous reading's share and the trend
	unit     float64 // smallest scale that makes sense for this series
	scale    float64 // noise scale, never 0
	wide     float64 // scale of deviations from base, never 0
	high     float64 // 0..1, where the forecast lies between the low and the high half of the series
	weight   float64 // 0..1, how much the season is believed
}

// moment is where a reading stands in the profile. The sensors of a message share
// that of the day.
type moment struct {
	day     int32
	weekday uint8
	bin     uint8
	other   uint8   // the neighbour of the bin that is nearer
	lost    bool    // nothing is known of the season
	off     float64 // distance from the centre of the bin towards the other one's, 0 to 1/2
}

// set makes m the position within, in [0, 1), of a bin of the profile.
func (m *moment) set(d int32, bin uint8, within float64) {
	m.day, m.weekday = d, weekday(d)
	m.bin, m.lost = bin, false
	m.other, m.off = bin+1, within-0.5
	if m.off < 0 {
		m.other, m.off = bin+hours-1, -m.off
	}
	if m.other >= hours {
		m.other -= hours
	}
}

// clock sets m to the moment of device time (UTC) in its day.
func (m *moment) clock(t int64) {
	dd := t / day
	r := t - dd*day
	if r < 0 {
		r += day
		dd--
	}
	hh := r / hour
	m.set(int32(dd), uint8(hh), float64(r-hh*hour)/hour)
}

func weekday(d int32) uint8 {
	w := d % weekdays
	if w < 0 {
		w += weekdays
	}
	return uint8(w)
}

// The features of a reading, in the order of State.q and State.ex.
const (
	featureSpike  = 0 // |innovation| in noise scales
	featureDev    = 1 // |deviation from level and season|
	featureLevel  = 2 // |short mean of the deviation|
	featureSpread = 3 // ratio of the short mean of |innovation| to its long mean, or the inverse
	featureRange  = 4 // distance outside of the range seen, in spans
	featureRun    = 5 // length of a run of equal values
	featureDrift  = 6 // |long mean of the deviation|

	tailRate  = 0.02 // a feature is surprising above its own 98 % quantile
	shortMean = 0.06 // memory of the short means: about 16 readings
	longMean  = 0.01 // memory of the long mean: about 100 readings
	softCap   = 12.0 // nats of one feature beyond which its surprise grows as a logarithm
	agreement = 0.65 // what the features behind the largest count for
)

const (
	grainAfter  = 16    // steps after which the smallest is believed
	grainPart   = 0.5   // of it, the least mean excess: one step further is two nats
	grainForget = 0.001 // that it grows by at each step
	grainMax    = 1e37
)

const (
	movesMost   = 200 // steps that are counted
	movesSparse = 10  // readings per step from which a series hardly ever moves
	firstMove   = 2.3 // nats: the first step in n readings is as rare as one in 10 n
	nextMove    = 1.0 // nats: a step like k before is as rare as e times one in n/k,
	knownMove   = 0.5 // and says half of that: someone switches it
	unbounded   = 1e3 // nats
)

// Newest is the newest reading of a series: of those with the latest time the one that came last.
type Newest struct {
	Time  int64
	Value float64
}

const (
	sumMax = 1e38 // a float32 holds it
	// outward keeps the ends of the range from being rounded inward, where the very reading that set one
	// would lie outside.
	outward = 1 + 1.0/(1<<23)
)

func bit(b bool) uint16 {
	if b {
		return 1
	}
	return 0
}

const (
	features = 7  // see the feature* constants
	hours    = 24 // bins of the time-of-day profile
	weekdays = 7
)

func sensorsOf(n int) uint16 { return uint16(min(max(n, 1), 65535)) }
