package anomaly

import (
	"bytes"
	"math"
	"math/rand/v2"
	"testing"
)

// untidySensor returns a source of readings with a random shape, scale and resolution, and with occasional faults.
func untidySensor(rnd *rand.Rand) func(t int64) float64 {
	pick := func(from ...float64) float64 { return from[rnd.IntN(len(from))] }
	shape, period := rnd.IntN(12), pick(3, 12, 90)
	scale, offset := pick(1, 1, 1, -1, 0.01, 1e6, 1e-40, 1e35), pick(0, 0, 20, -5, 1e9)
	resolution, faultEvery := pick(0, 0, 0.1, 1, 4), int(pick(50, 1000, 1e6))
	var i, walk, shift, last, stuck float64
	return func(t int64) float64 {
		i++
		noise := rnd.NormFloat64()
		walk = mul(0.98, walk) + noise
		shapes := [12]float64{
			noise, noise, walk, 0, math.Exp(noise), math.Mod(i, 300), -i / 100, float64(bit(walk > 3)),
			noise + mul(8, math.Sin(float64(t)/(day/(2*math.Pi)))),
			noise + mul(8, math.Sin(i/(period/(2*math.Pi)))),
			noise + math.Mod(float64(t)/hour, 40),
			float64(bit(noise > 2.5)),
		}
		x := shapes[shape] + shift
		switch rnd.IntN(4 * faultEvery) {
		case 0:
			x += pick(30, -30, 1e12, 1e300)
		case 1:
			shift = pick(0, 0, 15, -15)
		case 2:
			stuck = i + pick(5, 200)
		}
		if resolution > 0 {
			x = mul(resolution, math.Round(x/resolution))
		}
		if i > stuck {
			last = clip(mul(scale, x+offset), 1e305)
		}
		return last
	}
}

// twins are one device, scored with AddLasting and with AddAll.
type twins struct {
	d                    *Detector
	scalar, vector       Monitor
	scalarRow, vectorRow Row
	readings, stepped    int
}

func (w *twins) step(t *testing.T, now int64, message []Reading, exceeded int) {
	w.scalar.Begin(&w.scalarRow, message)
	w.vector.Begin(&w.vectorRow, message)
	for _, x := range message {
		w.scalar.Add(w.d, &w.scalarRow, now, x)
	}
	for _, s := range w.vectorRow.unpacked { // so that the use of a field that addStepped omits is noticed
		*s = State{}
	}
	if !w.vector.AddAll(w.d, &w.vectorRow, now, message) {
		t.Fatalf("AddAll refused %v", message)
	}
	w.scalarRow.Exceed(exceeded, -1, 1)
	w.vectorRow.Exceed(exceeded, -1, 1)
	want, got := w.scalar.Finish(w.d, &w.scalarRow, now), w.vector.Finish(w.d, &w.vectorRow, now)
	if got != want || w.vectorRow.evidence != w.scalarRow.evidence {
		t.Fatalf("message %v: %+v because of %+v, want %+v because of %+v", message, got, w.vectorRow.evidence, want, w.scalarRow.evidence)
	}
	for i, x := range message {
		w.compareSensor(t, i, x, want.Warmup)
	}
	if !bytes.Equal(AppendMonitor(nil, &w.vector), AppendMonitor(nil, &w.scalar)) {
		t.Fatalf("message %v leaves\n%+v, want\n%+v", message, w.vector, w.scalar)
	}
}

func (w *twins) compareSensor(t *testing.T, i int, x Reading, warmup bool) {
	w.readings++
	w.stepped += int(bit(w.vectorRow.sensors[i].stepped))
	want, got := *w.scalarRow.Verdict(i), *w.vectorRow.Verdict(i)
	if warmup && got.Cause == CauseNone {
		want.Cause = CauseNone
	}
	if got != want {
		t.Fatalf("reading %v: verdict %+v, want %+v", x, got, want)
	}
	if warmup {
		return
	}
	for _, cause := range []Cause{CauseJoint, CauseDecoupled} {
		w.scalarRow.Explain(&DeviceVerdict{Top: i, Cause: cause})
		w.vectorRow.Explain(&DeviceVerdict{Top: i, Cause: cause})
		if got, want := w.vectorRow.evidence, w.scalarRow.evidence; got != want {
			t.Fatalf("reading %v: evidence %+v, want %+v", x, got, want)
		}
	}
}

// age moves the counts of all series close to the limits at which they saturate.
func (w *twins) age() {
	for _, m := range []*Monitor{&w.scalar, &w.vector} {
		for i := range m.series {
			if p := &m.series[i].packed; p.episode>>8 > 0 {
				p.n = []uint32{levelLong, countCap}[i%2] - 100
				p.episode = (tailCount-100)<<8 | p.episode&0xff
				p.age = cycleAgeMax - 3
			}
		}
	}
}

func compareTwins(t *testing.T, seed uint64) *twins {
	rnd := rand.New(rand.NewPCG(seed, 1))
	w := &twins{d: New(Params{AlarmsPerDeviceMonth: 30, Warmup: []int{200, 200, 64, 70}[rnd.IntN(4)], CloseAfter: 24})}
	if rnd.IntN(8) == 0 {
		w.d = w.d.Level13()
	}
	sensors := make([]func(int64) float64, 2+rnd.IntN(8))
	for i := range sensors {
		sensors[i] = untidySensor(rnd)
	}
	now, every := rnd.Int64N(20000*day), []int64{1000, 10 * second, 3 * minute, 15 * minute}[rnd.IntN(4)]
	lastJoins, agedAt := 400*rnd.IntN(2), 600+rnd.IntN(3000)
	for i := range 2000 {
		if rnd.IntN(100) > 0 {
			now += every + rnd.Int64N(every/10)
		} else {
			now += every * rnd.Int64N(8)
		}
		var message []Reading
		for k, next := range sensors {
			if rnd.IntN(50) > 0 && (k < len(sensors)-1 || i >= lastJoins) {
				message = append(message, Reading{uint32(k), next(now)})
			}
		}
		if i == agedAt {
			w.age()
		}
		w.step(t, now, message, rnd.IntN(5*i+50))
	}
	return w
}

// Replicas on different CPUs depend on this.
func TestAddAllEqualsAddLasting(t *testing.T) {
	t.Parallel()
	readings, stepped := 0, 0
	for seed := range uint64(24) {
		w := compareTwins(t, seed)
		readings += w.readings
		stepped += w.stepped
	}
	if hasVector && stepped < readings/3 {
		t.Errorf("the vector code took %d of %d readings, want at least a third", stepped, readings)
	}
}

func FuzzAddAll(f *testing.F) {
	f.Add(uint64(1000))
	f.Fuzz(func(t *testing.T, seed uint64) { compareTwins(t, seed) })
}
