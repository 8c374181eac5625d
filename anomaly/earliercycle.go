package anomaly

import "math"

// This file belongs to the earlier detector, which only levels below feature.Minimum run. See EARLIER.md.

// cycle finds what comes again and again at a pace of its own: a stroke, a beat, a
// batch. A cycle begins where the series passes a height on one side of its level.
// When beginnings follow one another regularly, the profile that otherwise is one
// of the day becomes one of the cycle; each beginning sets its clock, so that
// cycles may be longer or shorter than the one before.
type cycle struct {
	period float32 // mean readings from one beginning to the next
	swing  float32 // mean difference of a cycle from that
	age    float32 // readings since the present one began
	count  uint8   // beginnings seen at the present height, saturating
	height uint8   // index into heights
	armed  bool    // the series was below the height: passing it is a beginning
	on     bool    // the profile is that of the cycle
}

const (
	cyclesLeast   = 10      // beginnings before a height is judged
	cyclesLong    = 16      // memory of period and swing, cycles
	cyclesMost    = 200     // of count
	cycleJudged   = 1000    // readings after which its profile must be of use
	cycleUseless  = 0.7     // of the mean deviation that a profile leaves: it explains nothing
	cycleRegular  = 0.12    // swing of a regular cycle, in periods
	cycleLost     = 0.3     // swing at which the day takes over again
	cycleShortest = 8.0     // readings; what is shorter the autoregression knows as well
	cycleOverdue  = 3       // periods after which a cycle that has not begun tells nothing
	cycleAgeMax   = 1 << 20 // readings; that old is one whose beginning nobody saw
	cycleArm      = 0.75    // of the mean deviation below the height arms it: noise passes it once, not ten times
	visitsCycle   = 16      // memory of the profile in cycles
	cycleMemory   = 512     // of how much the profile explains, readings
	cycleSensors  = 4       // of a device, at most: with more, modes of operation change the cycles
)

// heights are tried in turn, in mean deviations from the level: a wave passes the
// first ones once in a period, a heart only the last. side is their sign.
var heights = [...]struct{ at, side float64 }{{0.5, 1}, {0.5, -1}, {1.5, 1}, {1.5, -1}, {3, 1}, {3, -1}}

// phase sets m to where the next reading stands in the cycle.
func (s *State) phase(m *moment) {
	phase := (float64(s.cycle.age) + 1) / float64(s.cycle.period)
	if phase >= cycleOverdue {
		m.day, m.bin, m.lost = s.day, s.bin, true
		return
	}
	if phase >= 1 {
		phase -= float64(int(phase))
	}
	at := mul(phase, hours)
	h := uint8(at)
	m.set(s.day, h, at-float64(h))
}

// turn moves the cycle on by the reading x; regular says that no reading is
// missing before it.
func (s *State) turn(x float64, regular bool) {
	c := &s.cycle
	if c.age < cycleAgeMax {
		c.age++
	}
	if !regular {
		c.age, c.armed = cycleAgeMax, false
	}
	h := &heights[c.height]
	height, now := mul(h.at, s.plain), mul(h.side, x-s.level)
	if !c.armed {
		c.armed = now < height-mul(cycleArm, s.plain)
		return
	}
	if now <= height {
		return
	}
	was := mul(h.side, s.prev-s.level)
	late := 0.0 // how long ago it passed the height, in readings
	if was < height {
		late = (now - height) / (now - was)
	}
	length := float64(c.age) - late
	c.armed, c.age = false, float32(late)
	s.began(length)
}

// began learns that a cycle ended after so many readings.
func (s *State) began(length float64) {
	c := &s.cycle
	period := float64(c.period)
	switch {
	case c.count == 0: // nobody saw the beginning of the first one
		c.count = 1
		return
	case length >= cycleAgeMax-1 || length > 4*period && c.on: // readings are missing, or it stood still
		return
	case c.count == 1:
		period = length
	}
	off := length - period
	if c.count >= cyclesLeast { // one odd cycle is a fault
		off = clip(off, mul(3, float64(c.swing))+1)
	}
	off = clip(off, period)
	a := larger(1/float64(c.count), 1.0/cyclesLong)
	c.period = float32(period + mul(a, off))
	c.swing = float32(toward(float64(c.swing), math.Abs(off), a))
	c.count = min(c.count+1, cyclesMost)
	if c.count >= cyclesLeast {
		s.judgeCycle(float64(c.swing) / float64(c.period))
	}
}

// judgeCycle decides whose profile it is, the day's or the cycle's, once the cycle is
// known; swing is in periods. What is irregular is looked for at the next height.
func (s *State) judgeCycle(swing float64) {
	c := &s.cycle
	useless := s.dayN > cycleJudged && s.seasonal > mul(cycleUseless, s.plain)
	switch {
	case c.on && swing <= cycleLost && !useless:
		return
	case !c.on && swing <= cycleRegular:
		if c.period >= cycleShortest && s.sensors <= cycleSensors && s.seasonal > mul(cycleUseless, s.plain) && !s.daily() {
			s.renewProfile(true)
		}
		return
	case c.on:
		s.renewProfile(false)
	}
	*c = cycle{period: c.period, age: c.age, height: (c.height + 1) % uint8(len(heights))}
}

// daily reports that the cycle is the day, which the calendar knows better.
func (s *State) daily() bool {
	d := mul(float64(s.cycle.period), s.cadence)
	return d > 0.9*day && d < 1.1*day
}

// renewProfile lets the profile begin anew, as one of the cycle or of the day.
func (s *State) renewProfile(cyclic bool) {
	s.cycle.on = cyclic
	s.profile, s.seen = [hours]float32{}, [hours]uint8{}
	s.week, s.weekSeen = [weekdays]float32{}, [weekdays]uint8{}
	s.binSum, s.binN, s.daySum, s.dayN = 0, 0, 0, 0
	s.seasonal = s.plain
}
