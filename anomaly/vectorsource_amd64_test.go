package anomaly

import (
	"math"

	"github.com/sluice-iot/sluice/anomaly/internal/avx2"
)

// This file is the source of stepVector. Each method follows the method of State with the same name, operation by operation,
// and rejects the readings that would take one of its rare branches.

type vec = avx2.Float

type kernel struct {
	*avx2.Program
	x, prev       vec
	before, n     vec // readings without and with this one
	level, hi, lo vec // before this reading
	cadence       vec // after it

	base, season, expected, unit, scale, wide, high, weight vec // see forecast
}

func towardVec(m, x, a vec) vec { return m.Add(x.Sub(m).Mul(a)) }

func clipVec(x, limit vec) vec { return limit.Neg().Max(limit.Min(x)) }

func clipTo(x vec, limit float64) vec { return x.AtMost(limit).AtLeast(-limit) }

func pullVec(q, ex, gain vec) vec { return q.Times(0.2).Add(ex).Mul(gain) }

func (k *kernel) inverse(x vec) vec { return k.Const(1).Div(x) }

func (k *kernel) step() {
	k.x, k.prev = k.Argument(argument("value")), k.Argument(argument("previous"))
	k.Reject(k.x.Abs().Max(k.prev.Abs()).Is(">", valueMax))
	k.before = k.integer("n")
	k.n = k.before.Plus(1).AtMost(countCap)
	k.setInteger("n", k.n)
	k.tick()
	k.predict()
	k.judge()
	k.band()
	k.learnGrain()
	k.counter()
	k.measure()
	k.learn()
}

func (k *kernel) tick() {
	dt, cadence := k.Argument(argument("elapsed")), k.mean(atCadence)
	k.Reject(dt.Is("<=", 0).Or(dt.Compare(">", cadence.Times(gapFactor))))
	k.cadence = towardVec(cadence, dt, k.inverse(k.before.AtMost(256)))
	k.setMean(atCadence, k.cadence)
	k.Result(argument("cadence"), k.cadence)
}

func (k *kernel) predict() {
	own, _ := k.bin("profile", "bin")
	other, visits := k.bin("profile", "other")
	weekday, _ := k.bin("week", "weekday")
	k.season = towardVec(own, visits.Is(">", 0).Select(other, own), k.SharedArgument(momentArgument("off"))).Add(weekday)

	k.level = k.Get(packedBits("level", 32, 32)).AsUpperHalf().WithLowerHalf(k.Get(packedBits("level", 0, 32)))
	k.hi, k.lo = k.level.Add(k.single("hi")), k.level.Add(k.single("lo"))
	k.unit = k.hi.Sub(k.lo).Times(1e-4).Add(k.level.Abs().Times(1e-9)).Plus(1e-30)

	plain, seasonal := k.single("plain"), k.single("seasonal")
	believed := seasonal.Compare("<", plain)
	k.weight = believed.Then(k.Const(1).Sub(seasonal.Div(plain)).Times(4).AtMost(1))
	k.base = believed.Select(k.level.Add(k.weight.Mul(k.season)), k.level)
	k.wide = seasonal.Min(plain).Add(k.unit)

	cov := k.square("cov")
	phi := cov.Is(">", 0).Then(cov.Div(k.square("vr").Add(k.unit.Mul(k.unit))).AtMost(1))
	k.expected = k.base.Add(phi.Mul(k.single("dprev")).Add(k.mean(atBias)))
	k.high = clipTo(k.expected.Sub(k.level).Times(0.5).Div(plain.Add(k.unit)), 0.5).Plus(0.5)
	noise := k.mean(atNoise)
	byHalf := towardVec(k.mean(atNoiseLow), k.mean(atNoiseHigh), k.high).Max(noise.Times(0.2))
	k.scale = k.before.Is(">", halvesAfter).Select(byHalf, noise).Add(k.unit)
}

func (k *kernel) band() {
	bar := k.integer("bar")
	bar = bar.Is("==", 0).Select(k.Const(softCap), bar.Times(unitBar))
	ex := k.ratio(excessField(featureSpike)).AtLeast(float64(excessMin[featureSpike]))
	width := ex.Mul(bar).Add(k.mean(atQ + 3*featureSpike)).Mul(k.scale)
	k.Result(argument("expected"), k.expected)
	k.Result(argument("low"), k.expected.Sub(width))
	k.Result(argument("high"), k.expected.Add(width))
}

func (k *kernel) measure() {
	spike, dev := k.x.Sub(k.expected).Abs().Div(k.scale), k.x.Sub(k.base).Div(k.wide)
	cut := clipTo(dev, 6)
	fromLevel := clipTo(k.x.Sub(k.level).Div(k.single("plain").Add(k.unit)), 6)
	k.Result(argument("dev"), k.weight.Is(">", 0).Select(fromLevel, cut))
	short := towardVec(k.signed("short").Times(unitScales), cut, k.Const(shortMean))
	long := towardVec(k.signed("long").Times(unitScales), cut, k.Const(longMean))
	spread := towardVec(k.integer("spread").Times(unitScales), spike.AtMost(8), k.Const(shortMean))
	k.setScales("short", short)
	k.setScales("long", long)
	k.setScales("spread", spread)
	k.Result(argument("short"), short)
	k.Result(argument("spread"), spread)

	run := k.x.Compare("==", k.prev).Then(k.integer("run").Plus(1).AtMost(countCap))
	k.setInteger("run", run)
	k.surprise(run, [features]vec{
		featureSpike:  spike,
		featureDev:    dev.Abs(),
		featureLevel:  short.Abs(),
		featureSpread: spread.Is(">=", 1).Select(spread.Plus(-1), k.inverse(spread.Plus(0.05)).Plus(-1/1.05)),
		featureRange:  k.x.Sub(k.hi).Max(k.lo.Sub(k.x)).AtLeast(0).Div(k.hi.Sub(k.lo).Add(k.unit)),
		featureRun:    run.Compare("<", k.Get(packedField("n")).Shift(-1).FromInt()).Then(run),
		featureDrift:  long.Abs(),
	})
}

// surprise rejects a reading that has a feature above its quantile, and lowers the quantiles otherwise.
func (k *kernel) surprise(run vec, v [features]vec) {
	each := k.n.Is("<=", lowerEach)
	lowers := each.Or(k.n.Int().And(lowerEvery-1).FromInt().Is("==", 0)).And(k.n.Is(">", learnTailsAfter))
	fall := each.Select(k.Const(tailRate), k.Const(tailRate*lowerEvery))
	pace := k.Const(30).Div(k.n)
	counts := k.n.Compare(">", k.SharedArgument(argument("ignoredUpTo")))
	for j := range features {
		q := k.mean(atQ + 3*j)
		k.Reject(v[j].Compare(">", q).And(counts))
		pull := pullVec(q, k.ratio(excessField(j)), pace.AtLeast(learnings[j].q))
		q = lowers.Select(q.Sub(pull.Mul(fall)).AtLeast(0), q)
		if j == featureRun {
			q = k.learnRun(run, pace, q)
		}
		k.setMean(atQ+3*j, q)
	}
}

// learnRun returns the quantile of featureRun, which is withoutRun unless a run goes on or ends.
func (k *kernel) learnRun(run, pace, withoutRun vec) vec {
	q, ex := k.mean(atQ+3*featureRun), k.ratio(excessField(featureRun))
	running := run.Is(">", 0)
	length := running.Select(run, k.integer("run"))
	learns := length.Is(">", 0).And(k.n.Is(">", learnTailsAfter))
	gain := running.Select(run.Times(runShare).Div(k.n).AtMost(1), k.Const(1))
	over := length.Sub(q)
	above := over.Is(">", 0)

	share := k.inverse(k.n.Times(tailRate).Plus(1)).AtLeast(usual.ex).Mul(gain)
	raised := towardVec(ex, over.Min(ex.Times(cutExcess)).Times(cutMean), share).AtLeast(float64(excessMin[featureRun]))
	k.setRatio(excessField(featureRun), learns.And(above).Select(raised, ex))

	pull := pullVec(q, ex, pace.AtLeast(usual.q).Mul(gain))
	return learns.Select(above.Select(q.Add(pull.Times(1-tailRate)), q.Sub(pull.Times(tailRate)).AtLeast(0)), withoutRun)
}

// judge is tail.pass, and tail.learn for a reading without surprise that ends no episode.
func (k *kernel) judge() {
	calmField, countField := packedBits("episode", 0, 8), packedBits("episode", 8, 24)
	judged, in := k.n.Compare(">", k.SharedArgument(argument("judgedAfter"))), k.mark(markIn)
	calm, count := k.Get(calmField).FromInt(), k.Get(countField).FromInt()
	k.Reject(judged.And(k.integer("bar").Is("==", 0).Or(count.Is("==", 0)).Or(in.And(calm.Is(">=", episodeGap-1)))))
	k.Set(calmField, calm.Add(judged.And(in).Count()).Int())
	next := count.Add(judged.Count())
	k.Set(countField, next.Sub(next.Is(">", tailCount).Then(k.Const(renew))).Int())

	threshold, mean := k.single("threshold"), k.ratio(packedField("mean"))
	rate := k.Const(0.7).Div(count.Plus(100).Sqrt())
	step := mean.Div(rate.Mul(count.Plus(40)).AtMost(episodesMax)).Single().FromSingle()
	q := in.Select(threshold, threshold.Sub(step.Times(renew).Mul(rate.Single().FromSingle())).AtLeast(0.2))
	q = q.Add(count.Is("<", tailCount).Then(mean.Div(count.Plus(100)).Times(renew * 0.5)))
	renews := judged.And(k.Get(countField).And(renew-1).FromInt().Is("==", 0))
	k.setSingle("threshold", renews.Select(q, threshold))
}

func (k *kernel) learnGrain() {
	step, grain := k.x.Sub(k.prev).Abs(), k.mean(atGrain)
	moved := step.Is("!=", 0)
	g := grain.Is("==", 0).Select(step, step.Min(grain))
	k.setMean(atGrain, moved.Select(g.Add(g.Times(grainForget)).AtMost(grainMax), grain))
	k.setInteger("moves", k.integer("moves").Add(moved.Count()).AtMost(movesMost))
}

func (k *kernel) counter() {
	field := packedBits("marks", 0, markHeight)
	rising := k.Get(field).FromInt()
	now := k.x.Compare(">=", k.prev).Then(rising.Add(k.x.Compare(">", k.prev).Count()))
	k.Reject(rising.Is(">=", 64).And(now.Compare("<", rising)))
	k.Set(field, now.AtMost(risingMost).Int())
}

func (k *kernel) sides(dev vec) vec {
	side, far := k.signed("side"), k.wide.Times(sideFar)
	k.Reject(side.Abs().Is(">=", sideAdopt))
	next := dev.Compare("<", far.Neg()).Select(side.AtMost(0).Plus(-1), side.Sub(clipTo(side, 1)))
	next = dev.Compare(">", far).Select(side.AtLeast(0).Plus(1), next)
	k.setInteger("side", next)
	return next
}

func (k *kernel) learn() {
	fresh := k.n.Is("<", 64)
	most := fresh.Select(k.Const(math.Inf(1)), k.Const(winsor))
	slow := k.inverse(k.n).Max(k.cadence.Times(1.0 / day).AtLeast(1.0 / levelLong).AtMost(1.0 / levelShort))
	side := k.sides(k.x.Sub(k.base))
	cd := clipVec(k.x.Sub(k.base), most.Mul(k.wide))
	ce := clipVec(k.x.Sub(k.expected), most.Mul(k.scale))
	k.learnNoise(fresh, cd, ce)

	level := k.level.Add(slow.Mul(cd))
	k.Set(packedBits("level", 0, 32), level.Half(0))
	k.Set(packedBits("level", 32, 32), level.Half(1))
	carried := side.Abs().Is("<", sideSure).Select(k.expected.Add(ce), k.x)
	k.setSingle("dprev", carried.Sub(level.Add(k.weight.Mul(k.season))))
	k.setSingle("hi", k.hi.Sub(k.hi.Sub(level).Times(1.0/rangeLong)).Max(k.x).Sub(level).Times(outward))
	k.setSingle("lo", k.lo.Sub(k.lo.Sub(level).Times(1.0/rangeLong)).Min(k.x).Sub(level).Times(outward))

	far := k.season.Abs()
	raw := clipVec(k.x.Sub(level), most.Mul(k.single("plain").Add(k.unit)).Add(far))
	plain := towardVec(k.single("plain"), raw.Abs(), slow)
	k.setSingle("plain", plain)
	k.Result(argument("plain"), plain)
	least := k.x.Sub(level).Sub(k.season).Abs().Min(raw.Abs().Add(far))
	k.setSingle("seasonal", towardVec(k.single("seasonal"), least, slow))
	for _, period := range []string{"bin", "day"} {
		k.setSingle(period+"Sum", clipTo(k.single(period+"Sum").Add(raw), sumMax))
		k.Set(packedField(period+"N"), k.Get(packedField(period+"N")).Plus(1))
	}
	k.turn(level, plain)
}

// learnNoise is the part of learn that moves at the fast pace.
func (k *kernel) learnNoise(fresh avx2.Mask, cd, ce vec) {
	fast, off := k.inverse(k.n).AtLeast(1.0/noiseLong), ce.Abs()
	noise := towardVec(k.mean(atNoise), off, fast)
	k.setMean(atNoise, noise)
	k.setMean(atNoiseHigh, fresh.Select(noise, towardVec(k.mean(atNoiseHigh), off, fast.Times(2).Mul(k.high))))
	k.setMean(atNoiseLow, fresh.Select(noise, towardVec(k.mean(atNoiseLow), off, fast.Times(2).Mul(k.Const(1).Sub(k.high)))))
	k.setMean(atBias, k.mean(atBias).Add(fast.Mul(ce)))
	p := clipVec(k.single("dprev"), k.wide.Times(winsor))
	k.setSquare("cov", towardVec(k.square("cov"), p.Mul(cd), fast))
	k.setSquare("vr", towardVec(k.square("vr"), p.Mul(p), fast))
}

func (k *kernel) turn(level, plain vec) {
	index := k.Get(packedBits("marks", markHeight, 3))
	at := k.Const(heights[0].at)
	for i := 2; i < len(heights); i += 2 { // they come in pairs, one for each side
		at = index.FromInt().Is(">=", float64(i)).Select(k.Const(heights[i].at), at)
	}
	side := index.And(1).FromInt().Times(-2).Plus(1)
	height, now, was := at.Mul(plain), side.Mul(k.x.Sub(level)), side.Mul(k.prev.Sub(level))
	armed := k.mark(markArmed)
	begins := armed.And(now.Compare(">", height))
	arms := now.Compare("<", height.Sub(plain.Times(cycleArm)))
	k.Set(packedBits("marks", markArmed, 1), armed.Or(arms).AndNot(begins).Count().Int())

	age := k.single("age")
	age = age.Add(age.Is("<", cycleAgeMax).Count()).Single().FromSingle()
	late := was.Compare("<", height).Then(now.Sub(height).Div(now.Sub(was)))
	k.setSingle("age", begins.Select(late, age))
	k.began(begins, age.Sub(late))
}

func (k *kernel) began(begins avx2.Mask, length vec) {
	count, period, swing := k.integer("cycles"), k.mean(atPeriod), k.ratio(packedField("swing"))
	k.Reject(begins.And(count.Is(">=", cyclesLeast-1).Or(length.Is(">=", cycleAgeMax-1))))
	k.setInteger("cycles", count.Add(begins.Count()))
	learns := begins.And(count.Is(">", 0))
	from := count.Is("==", 1).Select(length, period)
	off := clipVec(length.Sub(from), from)
	share := k.inverse(count).AtLeast(1.0 / cyclesLong)
	k.setMean(atPeriod, learns.Select(from.Add(share.Mul(off)), period))
	k.setRatio(packedField("swing"), learns.Select(towardVec(swing, off.Abs(), share), swing))
}
