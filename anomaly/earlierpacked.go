package anomaly

// This file belongs to the earlier detector, which only levels below feature.Minimum run. See EARLIER.md.

// Packed is what a series keeps between two readings: a State in 256 bytes, without the digits that decide
// nothing and without the newest reading, which whoever keeps series has anyway. The zero value is a fresh
// series. It holds no pointer. DESIGN.md says which precision is needed.
//
// Its fields belong to four parts, so that a reading pays only for those that it moves: the model (every reading),
// the tails (one that is surprising, and every 16th), the alert (one that is alone in its message) and the season (the
// first of an hour). They have the names of State, and an order that leaves no gaps.
//
// Packed belongs to the earlier detector (EARLIER.md), and is not part of the supported API. Use Series.
type Packed struct {
	// model
	level float64
	counts
	cov, vr                     square
	dprev, plain, seasonal      float32
	hi, lo                      float32 // less the level
	binSum, daySum, age         float32
	today                       uint32 // day<<8 | bin: within 22,000 years of 1970
	episode                     uint32 // tail.count<<8 | tail.calm
	marks                       uint16 // see the mark* constants
	side                        int16
	short, spread, long, strain uint16 // in unitScales
	swing                       ratio
	sensors                     uint16
	excused                     uint16 // two bits for each feature, see excuses
	ballot
	moves, cycles, number uint8
	means                 [1 + 3*meansPacked]byte // see the at* constants

	// tails
	ex            [features]ratio
	threshold     float32 // tail.q
	mean, sq, top ratio
	target, aim   uint16 // in unitNats
	bar           uint16 // in unitBar

	// alert
	habit   float32
	worst   ratio
	lasting brief
	quiet   uint16
	fading  [1 + 3*2]byte // twice the Cause and 1 while it is open, then peak and slow, see put24

	// season, see packSeason
	exponent uint8
	profile  [hours]uint16
	week     [weekdays]uint16
}

// Where the fields of Packed.marks begin, above 10 bits of rising.
const (
	markHeight = 10 // 3 bits
	markArmed  = 13
	markOn     = 14
	markIn     = 15
)

// Where get24 finds the numbers of Packed.means. Its first byte is 0.
const (
	atCadence = 3 * iota
	atBias
	atNoise
	atNoiseHigh
	atNoiseLow
	atGrain
	atPeriod
	atSlope
	atResid
	atQ // and those of the other features

	meansPacked = atQ/3 + features
)

// Pack makes p the packed form of s.
func (p *Packed) Pack(s *State) {
	p.packModel(s)
	p.packTold(s)
	p.packTails(s)
	p.packAlert(s)
	p.packSeason(s)
}

// Unpack makes s the series that p holds.
func (p *Packed) Unpack(s *State, newest Newest) {
	p.unpackModel(s, newest)
	p.unpackTold(s)
	p.unpackTails(s)
	p.unpackAlert(s)
	p.unpackSeason(s)
}

// SetSensors is State.SetSensors.
func (p *Packed) SetSensors(n int) {
	if n := sensorsOf(n); p.sensors != n {
		p.sensors, p.bar = n, 0
	}
}

func (p *Packed) cadence() float64 { return float64(get24(p.means[atCadence:])) }

// Excuse is State.Excuse.
func (p *Packed) Excuse(c Cause) {
	var s State
	p.unpackTold(&s)
	s.Excuse(c)
	p.packTold(&s)
}

func (p *Packed) packModel(s *State) {
	p.level, p.counts, p.ballot = s.level, s.counts, s.ballot
	p.cov, p.vr = squareOf(s.cov), squareOf(s.vr)
	p.dprev, p.plain, p.seasonal = float32(s.dprev), float32(s.plain), float32(s.seasonal)
	p.hi, p.lo = float32((s.hi-s.level)*outward), float32((s.lo-s.level)*outward)
	p.binSum, p.daySum = float32(clip(s.binSum, sumMax)), float32(clip(s.daySum, sumMax))
	p.age, p.swing = s.cycle.age, ratioOf(s.cycle.swing)
	p.today = uint32(s.day)<<8 | uint32(s.bin)
	p.episode = s.tail.count<<8 | uint32(uint8(s.tail.calm))
	p.marks = s.rising | uint16(s.cycle.height)<<markHeight | bit(s.cycle.armed)<<markArmed | bit(s.cycle.on)<<markOn | bit(s.tail.in)<<markIn
	p.side, p.moves, p.cycles, p.number = s.side, s.moves, s.cycle.count, s.number
	p.short, p.long = units(s.short, unitScales), units(s.long, unitScales)
	p.spread, p.strain = units(s.spread, unitScales), units(s.strain, unitScales)
	b := &p.means
	put24(b[atQ+3*featureDrift:], s.q[featureDrift])
	put24(b[atQ+3*featureRun:], s.q[featureRun])
	put24(b[atQ+3*featureRange:], s.q[featureRange])
	put24(b[atQ+3*featureSpread:], s.q[featureSpread])
	put24(b[atQ+3*featureLevel:], s.q[featureLevel])
	put24(b[atQ+3*featureDev:], s.q[featureDev])
	put24(b[atQ+3*featureSpike:], s.q[featureSpike])
	put24(b[atResid:], s.resid)
	put24(b[atSlope:], s.slope)
	put24(b[atPeriod:], s.cycle.period)
	put24(b[atGrain:], s.grain)
	put24(b[atNoiseLow:], s.noiseLow)
	put24(b[atNoiseHigh:], s.noiseHigh)
	put24(b[atNoise:], float32(s.noise))
	put24(b[atBias:], float32(s.bias))
	put24(b[atCadence:], float32(s.cadence))
	b[0] = 0
}

// unpackModel has one field to a line: with more, the compiler runs out of registers.
func (p *Packed) unpackModel(s *State, newest Newest) {
	b := &p.means
	s.last = newest.Time
	s.prev = clip(newest.Value, valueMax)
	s.level = p.level
	s.hi = p.level + float64(p.hi)
	s.lo = p.level + float64(p.lo)
	s.cov = p.cov.float()
	s.vr = p.vr.float()
	s.dprev = float64(p.dprev)
	s.bias = float64(get24(b[atBias:]))
	s.counts = p.counts
	s.ballot = p.ballot
	s.plain = float64(p.plain)
	s.seasonal = float64(p.seasonal)
	s.binSum = float64(p.binSum)
	s.daySum = float64(p.daySum)
	s.cycle.age = p.age
	s.cycle.swing = p.swing.float()
	s.day, s.bin = int32(p.today)>>8, uint8(p.today)
	s.tail.count, s.tail.calm = p.episode>>8, uint16(uint8(p.episode))
	marks := p.marks
	s.rising = marks & (1<<markHeight - 1)
	s.cycle.height = uint8(marks >> markHeight & 7)
	s.cycle.armed = marks&(1<<markArmed) != 0
	s.cycle.on = marks&(1<<markOn) != 0
	s.tail.in = marks&(1<<markIn) != 0
	s.side, s.moves, s.cycle.count, s.number = p.side, p.moves, p.cycles, p.number
	s.short = float32(int16(p.short)) * unitScales
	s.long = float32(int16(p.long)) * unitScales
	s.spread = float32(p.spread) * unitScales
	s.strain = float32(p.strain) * unitScales
	s.cadence = float64(get24(b[atCadence:]))
	s.noise = float64(get24(b[atNoise:]))
	s.noiseHigh = get24(b[atNoiseHigh:])
	s.noiseLow = get24(b[atNoiseLow:])
	s.grain = get24(b[atGrain:])
	s.cycle.period = get24(b[atPeriod:])
	s.slope = get24(b[atSlope:])
	s.resid = get24(b[atResid:])
	s.q[featureSpike] = get24(b[atQ+3*featureSpike:])
	s.q[featureDev] = get24(b[atQ+3*featureDev:])
	s.q[featureLevel] = get24(b[atQ+3*featureLevel:])
	s.q[featureSpread] = get24(b[atQ+3*featureSpread:])
	s.q[featureRange] = get24(b[atQ+3*featureRange:])
	s.q[featureRun] = get24(b[atQ+3*featureRun:])
	s.q[featureDrift] = get24(b[atQ+3*featureDrift:])
	s.tail.pi, s.tail.step, s.earn = 0, 0, 0 // follow from others when they are needed
}

// excuses are the values that State.excused takes.
var excuses = [4]uint8{0, excuseStep, 2 * excuseStep, excuseMax}

// packTold packs what the series was told and did not learn.
func (p *Packed) packTold(s *State) {
	p.sensors, p.excused = s.sensors, 0
	for j, k := range s.excused {
		p.excused |= uint16(min((k+excuseStep-1)/excuseStep, 3)) << (2 * j)
	}
}

func (p *Packed) unpackTold(s *State) {
	s.sensors = p.sensors
	clear(s.excused[:])
	for j, all := 0, p.excused; all != 0 && j < features; j, all = j+1, all>>2 {
		s.excused[j] = excuses[all&3]
	}
}

func (p *Packed) packTails(s *State) {
	for j, ex := range &s.ex {
		p.ex[j] = ratioOf(ex)
	}
	p.threshold = float32(s.tail.q)
	p.mean, p.sq, p.top = ratioOf(s.tail.mean), ratioOf(s.tail.sq), ratioOf(s.tail.top)
	p.target, p.aim, p.bar = units(s.target, unitNats), units(s.aim, unitNats), units(s.bar, unitBar)
}

func (p *Packed) unpackTails(s *State) {
	s.ex[featureSpike] = p.ex[featureSpike].float()
	s.ex[featureDev] = p.ex[featureDev].float()
	s.ex[featureLevel] = p.ex[featureLevel].float()
	s.ex[featureSpread] = p.ex[featureSpread].float()
	s.ex[featureRange] = p.ex[featureRange].float()
	s.ex[featureRun] = p.ex[featureRun].float()
	s.ex[featureDrift] = p.ex[featureDrift].float()
	s.tail.q = float64(p.threshold)
	s.tail.mean = p.mean.float()
	s.tail.sq = p.sq.float()
	s.tail.top = p.top.float()
	s.target = float32(p.target) * unitNats
	s.aim = float32(p.aim) * unitNats
	s.bar = float32(p.bar) * unitBar
}

func (p *Packed) packAlert(s *State) {
	p.habit, p.worst, p.lasting, p.quiet = s.habit, ratioOf(s.worst), briefOf(s.lasting), s.quiet
	put24(p.fading[3:], s.slow)
	put24(p.fading[:], s.peak)
	p.fading[0] = uint8(s.causeOf)<<1 | uint8(bit(s.open))
}

func (p *Packed) unpackAlert(s *State) {
	s.habit, s.worst, s.lasting, s.quiet = p.habit, p.worst.float(), p.lasting.float(), p.quiet
	s.peak, s.slow = get24(p.fading[:]), get24(p.fading[3:])
	s.causeOf, s.open = Cause(p.fading[0]>>1), p.fading[0]&1 != 0
}
