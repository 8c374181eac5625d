package anomaly

import (
	"math"
	"math/bits"
)

// This file belongs to the earlier detector, which only levels below feature.Minimum run. See EARLIER.md.

// weights of the features in the combined surprise. Equal but for three: an
// innovation alone is one reading and the rest are many, the deviation much of what spike and level see, the spread ratio much
// of what a run of spikes gives.
var weights = [features]float64{0.8, 0.7, 1, 0.8, 1, 1, 1}

// tells weighs the features where the cause is named: an innovation says more
// than what it drags along.
var tells = [features]float64{1.4, 0.7, 1, 0.8, 0.8, 1, 1}

// smallest mean excess of each feature, in its own unit: below this a difference
// means nothing to a person, however regular the series has been.
var excessMin = [features]float32{0.15, 0.1, 0.05, 0.08, 0.05, 0.5, 0.03}

// measure moves the running means by the reading x, the n-th, and gives its features if one
// of them may be above its quantile or is to move it. Four of five readings say nothing.
func (s *State) measure(r *reading, x float64, n uint32, out *Verdict) (tells bool) {
	spike, dev := math.Abs(x-r.expected)/r.scale, (x-r.base)/r.wide
	cut := clip(dev, 6) // one wild reading is a spike, no level
	short, long := toward(float64(s.short), cut, shortMean), toward(float64(s.long), cut, longMean)
	spread := toward(float64(s.spread), smaller(spike, 8), shortMean)
	s.short, s.long, s.spread = float32(short), float32(long), float32(spread)
	if r.weight > 0 { // sensors that share a day follow one another through it
		cut = clip((x-s.level)/(s.plain+r.unit), 6)
	}
	out.Expected, out.dev = r.expected, float32(cut)

	run := uint32(0)
	if x == s.prev {
		run = min(s.run+1, countCap)
	}
	r.ended, s.run = s.run, run

	dev, short, long = math.Abs(dev), math.Abs(short), math.Abs(long)
	q := &s.q
	steady := float64(q[featureSpread]) // its inverse is compared without a division, and a little too soon
	if spike <= float64(q[featureSpike]) && dev <= float64(q[featureDev]) && short <= float64(q[featureLevel]) &&
		long <= float64(q[featureDrift]) && spread-1 <= steady && mul(spread+0.05, steady+1/1.05) > 1+1e-9 &&
		x <= s.hi && x >= s.lo && run == 0 && r.ended == 0 && !lowers(n) {
		return false
	}
	if spread >= 1 {
		spread--
	} else {
		spread = 1/(spread+0.05) - 1/1.05
	}
	same := 0.0
	if run < s.n/2 { // what has said nothing else for half of its life is not stuck
		same = float64(run)
	}
	v := &r.features
	v[featureSpike], v[featureDev], v[featureLevel], v[featureSpread] = spike, dev, short, spread
	v[featureRange], v[featureRun], v[featureDrift] = s.outside(x, r.unit), same, long
	return true
}

// outside is how far x is out of the range seen, in spans.
func (s *State) outside(x, unit float64) float64 {
	switch {
	case x > s.hi:
		return (x - s.hi) / (s.hi - s.lo + unit)
	case x < s.lo:
		return (s.lo - x) / (s.hi - s.lo + unit)
	}
	return 0
}

// mixture combines features: each above its own quantile counts in mean
// excesses (an exponential tail, in nats), the largest fully and the others by
// two thirds, so that agreement counts but cannot replace strength. top is the
// feature that names the cause, by its strength and by how much it tells.
type mixture struct {
	sum, best, plain float64
	top              int
}

// add takes the feature j, which is c > 0 mean excesses above its quantile.
func (m *mixture) add(j int, c, weight, tells float64, excused uint8) {
	if c > softCap {
		c = softCap + mul(softCap, ln(c/softCap))
	}
	if excused > 0 {
		c *= 2 / (2 + float64(excused))
	}
	if cc := mul(c, tells); cc > m.plain {
		m.plain, m.top = cc, j
	}
	c = mul(c, weight)
	m.sum += c
	m.best = larger(m.best, c)
}

func (m *mixture) surprise() float64 { return mul(1-agreement, m.best) + mul(agreement, m.sum) }

// surprise combines the features of a reading, and teaches them to their tails;
// ended is the length of the run of equal values before it. Most features of most
// readings lie below their quantile: that way is kept short.
func (s *State) surprise(v *[features]float64, n, ended uint32, masked uint8) (u float64, top int) {
	run := s.q[featureRun]
	above := s.lower(v, n)
	if s.run > 0 || ended > 0 { // a run teaches in a way of its own, see learnRun
		s.q[featureRun] = run
		above |= 1 << featureRun
	}
	if above == 0 {
		return 0, 0
	}
	var m mixture
	for ; above != 0; above &= above - 1 {
		j := bits.TrailingZeros8(above)
		if over := v[j] - float64(s.q[j]); over > 0 && masked&(1<<j) == 0 {
			m.add(j, over/float64(s.ex[j]), weights[j], tells[j], s.excused[j])
		}
		s.learnFeature(j, v[j], ended, n)
	}
	return m.surprise(), m.top
}

const (
	lowerEvery = 8   // readings: a quantile falls by eight small steps at once, which saves a tenth of the work
	lowerEach  = 256 // readings before that
)

// lowers reports whether the n-th reading moves quantiles that it does not reach.
func lowers(n uint32) bool { return n <= lowerEach || n%lowerEvery == 0 }

// lower moves the quantiles of the features that do not reach them, and returns the
// set of the others. It calls nothing, so that all it needs stays in registers.
func (s *State) lower(v *[features]float64, n uint32) (above uint8) {
	pace, fall := 30/float64(n), tailRate // pace: see young
	switch {
	case n <= learnTailsAfter || !lowers(n):
		fall = 0
	case n > lowerEach:
		fall *= lowerEvery
	}
	qs, exs := &s.q, &s.ex
	for j, x := range v {
		if q := float64(qs[j]); x > q {
			above |= 1 << j
		} else if fall > 0 {
			qs[j] = lowered(q, float64(exs[j]), larger(learnings[j].q, pace), fall)
		}
	}
	return above
}

// coarsen keeps the mean excesses from falling below what coarse values can tell.
// A series of whole degrees, or one that is on or off, has no readings between its
// steps; how rare the next step is, nothing can say before it was there a few
// times. A surprise that is measured in steps therefore counts by them, however
// regular the few values are that were seen.
func (s *State) coarsen(f *forecast, v *[features]float64) {
	if s.moves < grainAfter {
		return
	}
	g := mul(grainPart, float64(s.grain))
	if v[featureSpike] > float64(s.q[featureSpike]) {
		s.ex[featureSpike] = larger32(s.ex[featureSpike], float32(smaller(g/f.scale, grainMax)))
	}
	if v[featureDev] > float64(s.q[featureDev]) {
		s.ex[featureDev] = larger32(s.ex[featureDev], float32(smaller(g/f.wide, grainMax)))
	}
	if v[featureRange] > float64(s.q[featureRange]) {
		s.ex[featureRange] = larger32(s.ex[featureRange], float32(smaller(g/(s.hi-s.lo+f.unit), grainMax)))
	}
}

// rarity bounds the surprise of a step of a series that hardly ever moves, a switch
// or a command: how rare it is, nothing can say better than the steps there were.
// What goes farther than any before is not bounded.
func (s *State) rarity(x float64) float64 {
	switch d := mul(0.5, s.hi-s.lo); {
	case s.moves >= movesMost || movesSparse*uint32(s.moves) >= s.n:
		return unbounded
	case s.moves == 0:
		return ln(float64(s.n)) + firstMove
	case x > s.hi+d || x < s.lo-d:
		return unbounded
	}
	return mul(knownMove, ln(float64(s.n)/float64(s.moves))+nextMove)
}

// learnGrain follows the smallest step that the series makes.
func (s *State) learnGrain(step float64) {
	if step == 0 {
		return
	}
	g := float64(s.grain)
	if g == 0 || step < g {
		g = step
	}
	s.grain = float32(smaller(g+mul(grainForget, g), grainMax))
	s.moves = min(s.moves+1, movesMost)
}

// learning is how the tail of a feature follows its readings, from about the
// thousandth on; before, both shares fall with the number of readings.
type learning struct {
	q  float64 // what a reading moves the quantile by, in mean excesses
	ex float64 // the share of the new in the mean excess
}

// A smoothed feature says much the same for as many readings as it remembers, 16
// the short means and 100 the long one: fewer of them are news, and a tail that
// took every reading for one would make a fault the norm while it lasts. New
// extremes are the rarer the longer a series is known, so that a share which
// falls with the number of readings would leave their size as it was in the
// first hours, when anything was one.
var learnings = [features]learning{
	featureSpike: usual, featureDev: usual, featureLevel: {0.009, 0.006}, featureSpread: {0.009, 0.006},
	featureRange: {0.03, 0.2}, featureRun: usual, featureDrift: {0.003, 0.002},
}

var usual = learning{0.03, 0.02}

// runShare: see learnRun; a run of a quarter of the history teaches as any reading.
const runShare = 4

// learnFeature teaches one feature as the n-th reading has it.
func (s *State) learnFeature(j int, v float64, ended, n uint32) {
	switch {
	case n <= learnTailsAfter:
	case j == featureRun:
		s.learnRun(ended, n)
	default:
		learnings[j].of(young(n)).learn(v, 1, &s.q[j], &s.ex[j], excessMin[j])
	}
}

// learnRun teaches the length of the run of equal values that has just ended, as
// one observation, however long it was. A run that still goes on teaches by its
// share of the history only: a sensor that is stuck for a day in a month must
// not make that its habit, one that has said nothing else since its beginning
// must.
func (s *State) learnRun(ended, n uint32) {
	gain, run := 1.0, ended
	if s.run > 0 {
		run = s.run
		gain = smaller(mul(runShare, float64(run))/float64(n), 1)
	}
	usual.of(young(n)).learn(float64(run), gain, &s.q[featureRun], &s.ex[featureRun], excessMin[featureRun])
}

const (
	cutExcess = 4.0       // an excess counts at most so many means in their mean: faults must not become the norm
	cutMean   = 1.0186574 // what that takes from the mean of an exponential tail: 1/(1 - e^-4)
)

// young is what a tail moves by after n readings, at least.
func young(n uint32) learning {
	return learning{30 / float64(n), 1 / (1 + mul(tailRate, float64(n)))}
}

// of is the faster of l and what a young tail does.
func (l learning) of(y learning) learning { return learning{larger(l.q, y.q), larger(l.ex, y.ex)} }

// learn moves a quantile by a step of its mean excess (Robbins-Monro) and the
// mean excess by the winsorised excess; gain is what the reading counts for.
func (l learning) learn(v, gain float64, q, ex *float32, least float32) {
	qj, exj := float64(*q), float64(*ex)
	over := v - qj
	if over <= 0 {
		*q = lowered(qj, exj, mul(l.q, gain), tailRate)
		return
	}
	*q = float32(qj + mul(pull(qj, exj, mul(l.q, gain)), 1-tailRate))
	exj = toward(exj, mul(cutMean, smaller(over, mul(cutExcess, exj))), mul(l.ex, gain))
	*ex = larger32(float32(exj), least)
}

// pull is the step that a reading of so much weight moves a quantile by.
func pull(q, ex, gain float64) float64 { return mul(gain, ex+mul(0.2, q)) }

// lowered is a quantile behind a reading that does not reach it.
func lowered(q, ex, gain, fall float64) float32 {
	return float32(larger(q-mul(pull(q, ex, gain), fall), 0))
}
