package anomaly

import (
	"bytes"
	"errors"
	"math"
	"math/rand/v2"
	"testing"
	"unsafe"

	"github.com/sluice-iot/sluice/internal/lib/prefetch"
	"github.com/sluice-iot/sluice/internal/testing/testenv"
)

// deviceAlarms counts the alerts of devices whose sensors are stationary noise
// of a kind, per device and 30 days, over three months of a message each 5
// minutes. shared is how much of the noise all sensors have in common.
func deviceAlarms(p Params, kind, devices, sensors int, shared float64) float64 {
	const cadence, messages = 300 * second, 3 * month / (300 * second)
	d := New(p)
	n := 0
	var row Row
	for dev := range devices {
		r := rand.New(rand.NewPCG(uint64(dev), 17))
		states, own := make([]State, sensors), make([]noise, sensors)
		for i := range states {
			states[i].SetSensors(sensors)
			own[i] = noises()[kind]
		}
		common := noises()[kind]
		var s DeviceState
		for i := range int64(messages) {
			row.Reset()
			c := common.next(r)
			for k := range states {
				d.Add(&row, &states[k], i*cadence, 50+shared*c+(1-shared)*own[k].next(r))
			}
			if d.Finish(&s, &row, i*cadence).Alert == Opened {
				n++
			}
		}
	}
	return float64(n) / float64(3*devices)
}

// The promise is per device: its sensors and the view of them together keep
// within a factor of two of the target, whatever the noise, for one to thirty
// sensors, whether they are independent, coupled or the same. The seeds are
// fixed; 48 alarms and more are expected of each cell, so that a factor of
// two is more than four standard errors away from one.
func TestFalseAlarmRateOfDevicesIsWithinTwiceTheTarget(t *testing.T) {
	testenv.Extended(t)
	cells := []struct {
		devices, sensors int
		shared           float64
	}{{4, 1, 0}, {3, 2, 0}, {3, 5, 0}, {3, 5, 0.5}, {3, 5, 0.8}, {2, 10, 1}, {2, 15, 0.3}, {2, 30, 0}, {2, 30, 0.6}, {2, 30, 0.9}}
	p := DefaultParams()
	p.AlarmsPerDeviceMonth = 8
	low, high, sum, n := 9.0, 0.0, 0.0, 0.0
	for _, c := range cells {
		for kind, g := range noises() {
			got := deviceAlarms(p, kind, c.devices, c.sensors, c.shared) / p.AlarmsPerDeviceMonth
			t.Logf("%2d sensors, %.1f shared, %-18s %.2f of the target", c.sensors, c.shared, g.name, got)
			low, high, sum, n = min(low, got), max(high, got), sum+got, n+1
			if got > 2 || got < 0.5 {
				t.Errorf("%d sensors, %.1f shared, %s: %.2f of the target, want 0.5 to 2", c.sensors, c.shared, g.name, got)
			}
		}
	}
	t.Logf("%.2f to %.2f of the target, %.2f at the mean", low, high, sum/n)
}

// coupled steps a device of four sensors that follow one another; broken says
// from which message on the last one goes its own way.
func coupled(rep uint64, n, broken int) (first int, cause Cause, top int) {
	d := New(DefaultParams())
	r := rand.New(rand.NewPCG(rep, 23))
	var states [4]State
	var s DeviceState
	var row Row
	for i := range states {
		states[i].SetSensors(len(states))
	}
	common, own := 0.0, 0.0
	for i := range n {
		at := int64(i) * 300 * second
		common = 0.9*common + r.NormFloat64()
		own = 0.9*own + r.NormFloat64()
		row.Reset()
		for k := range states {
			x := float64(10*k) + common
			if k == 3 && i >= broken {
				x = float64(10*k) + own
			}
			d.Add(&row, &states[k], at, x+0.1*r.NormFloat64())
		}
		v := d.Finish(&s, &row, at)
		if v.Alert == Opened && i >= broken {
			return i - broken, v.Cause, v.Top
		}
	}
	return -1, CauseNone, -1
}

// A sensor that stays within its own range but no longer moves with the others
// is seen by nobody but the view of the device.
func TestDeviceSeesASensorThatNoLongerMovesWithTheOthers(t *testing.T) {
	found, named, pointed := 0, 0, 0
	const reps = 20
	for rep := range uint64(reps) {
		first, cause, top := coupled(rep, 5000, 4000)
		if first < 0 || first > 300 {
			continue
		}
		found++
		if cause == CauseDecoupled {
			named++
		}
		if top == 3 {
			pointed++
		}
	}
	t.Logf("found %d of %d, cause named %d, sensor named %d", found, reps, named, pointed)
	if found < reps*9/10 || named < found*8/10 || pointed < found*8/10 {
		t.Errorf("found %d of %d, cause named %d, sensor named %d", found, reps, named, pointed)
	}
}

// Five sensors that break together are one alert, and their shares add up.
func TestOneIncidentOfADeviceIsOneAlert(t *testing.T) {
	d := New(DefaultParams())
	opened := 0
	const reps = 20
	for rep := range uint64(reps) {
		r := rand.New(rand.NewPCG(rep, 29))
		var states [5]State
		var s DeviceState
		var row Row
		for i := range states {
			states[i].SetSensors(len(states))
		}
		closed := false
		for i := range 3400 {
			at := int64(i) * 300 * second
			row.Reset()
			for k := range states {
				x := r.NormFloat64()
				if i >= 3000 && i < 3020 {
					x += 20
				}
				d.Add(&row, &states[k], at, x)
			}
			v := d.Finish(&s, &row, at)
			if v.Alert == Opened && i >= 3000 {
				opened++
				sum := 0.0
				for k := range row.Len() {
					sum += row.Share(k)
				}
				if math.Abs(sum-1) > 1e-9 || v.Severity < 50 || row.Share(v.Top) < 0.15 {
					t.Errorf("shares add up to %v, severity %v, verdict %+v", sum, v.Severity, v)
				}
			}
			closed = closed || v.Alert == Closed
		}
		if !closed {
			t.Error("the alert did not close")
		}
	}
	if opened < reps || opened > reps+reps/2 {
		t.Errorf("%d alerts for %d incidents", opened, reps)
	}
}

func TestDeviceStateContinuesAfterDecoding(t *testing.T) {
	if got := unsafe.Sizeof(DeviceState{}); got > 256 {
		t.Errorf("a DeviceState takes %d bytes, want at most 256", got)
	}
	d := New(DefaultParams())
	r := rand.New(rand.NewPCG(1, 31))
	var a, b [3]State
	var sa, sb DeviceState
	var ra, rb Row
	for i := range 3000 {
		at := int64(i) * 60 * second
		ra.Reset()
		rb.Reset()
		for k := range a {
			x := r.NormFloat64()
			d.Add(&ra, &a[k], at, x)
			d.Add(&rb, &b[k], at, x)
		}
		if va, vb := d.Finish(&sa, &ra, at), d.Finish(&sb, &rb, at); va != vb {
			t.Fatalf("message %d: original %+v, decoded %+v", i, va, vb)
		}
		if i%100 != 0 {
			continue
		}
		wire := AppendDevice(nil, &sb)
		var back DeviceState
		if rest, err := DecodeDevice(append(wire, 7), &back); err != nil || !bytes.Equal(rest, []byte{7}) || back != sb {
			t.Fatalf("message %d: rest %x, error %v", i, rest, err)
		}
		sb = back
	}
	wire := AppendDevice(nil, &sa)
	for n := range wire {
		var into DeviceState
		if _, err := DecodeDevice(wire[:n], &into); !errors.Is(err, ErrState) {
			t.Fatalf("first %d bytes: %v", n, err)
		}
	}
}

// Version 2 did not count the messages above the threshold of an episode: all of
// the rest goes on. Version 1 had no tail of the whole: its alert begins anew.
func TestOlderDeviceStateStartsWarm(t *testing.T) {
	d := New(DefaultParams())
	r := rand.New(rand.NewPCG(2, 31))
	var states [3]State
	var s DeviceState
	var row Row
	step := func(i int) DeviceVerdict {
		row.Reset()
		for k := range states {
			d.Add(&row, &states[k], int64(i)*60*second, r.NormFloat64())
		}
		return d.Finish(&s, &row, int64(i)*60*second)
	}
	for i := range 3000 {
		step(i)
	}
	two := encoder{dst: []byte{2}}
	walkDevice(&two, &s)
	var back DeviceState
	if rest, err := DecodeDevice(two.dst, &back); err != nil || len(rest) != 0 || back.whole.q != s.whole.q || back.habit != s.habit || back.target != 0 || back.whole.over != 0 {
		t.Fatalf("rest %d bytes, error %v, state %+v", len(rest), err, back)
	}
	three := encoder{dst: []byte{3}}
	walkDevice(&three, &s)
	walkThirdDevice(&three, &s)
	if rest, err := DecodeDevice(three.dst, &back); err != nil || len(rest) != 0 || back.whole != s.whole || back.lasting != 0 {
		t.Fatalf("version 3: rest %d bytes, error %v, state %+v", len(rest), err, back)
	}
	four := encoder{dst: []byte{4}}
	walkDevice(&four, &s)
	walkThirdDevice(&four, &s)
	walkFourthDevice(&four, &s)
	if rest, err := DecodeDevice(four.dst, &back); err != nil || len(rest) != 0 || back.whole != s.whole || back.target != 0 {
		t.Fatalf("version 4: rest %d bytes, error %v, state %+v", len(rest), err, back)
	}
	five := encoder{dst: append([]byte{5}, four.dst[1:]...)}
	walkFifthDevice(&five, &s)
	if rest, err := DecodeDevice(five.dst, &back); err != nil || len(rest) != 0 || back.alarm != s.alarm || back.partners != (partners{}) {
		t.Fatalf("version 5: rest %d bytes, error %v, state %+v", len(rest), err, back)
	}
	e := encoder{dst: []byte{deviceFirst}}
	walkFirstDevice(&e, &s)
	if rest, err := DecodeDevice(e.dst, &back); err != nil || len(rest) != 0 {
		t.Fatalf("rest %d bytes, error %v", len(rest), err)
	}
	if back.n != s.n || back.tail != s.tail || back.whole.count != 0 || back.open {
		t.Errorf("state %+v", back)
	}
	s = back
	for i := range 2 * crestReady {
		if v := step(3000 + i); v.Warmup {
			t.Fatalf("message %d: warm-up begins again", i)
		}
	}
	if s.whole.count < crestReady {
		t.Errorf("the tail has learned from %d messages", s.whole.count)
	}
}

// A device whose messages are mostly without any surprise has a low threshold;
// such a message must not have what keeps an alert open.
func TestNothingIsNoSurpriseOfADevice(t *testing.T) {
	c := crest{q: 0.2, mean: 3, sq: 18, rate: 0.02, count: 5000, eps: 50}
	if got := c.nats(0); got != 0 {
		t.Errorf("no surprise has %v nats", got)
	}
	was := 0.0
	for u := 0.05; u < 60; u += 0.05 {
		got := c.nats(u)
		if got < was {
			t.Fatalf("%v nats at %v, %v before", got, u, was)
		}
		was = got
	}
}

// The first step of a switch is a surprise, one like those before it hardly any, and one
// that goes farther than ever is not bounded.
func TestAStepLikeThoseBeforeSaysLittle(t *testing.T) {
	s := State{counts: counts{n: 10_000}, hi: 1}
	first := s.rarity(1)
	s.moves = 4
	if known, far := s.rarity(1), s.rarity(5); first < 10 || known > 0.5*first || far != unbounded {
		t.Errorf("the first step has %.1f nats, the fifth %.1f, a larger one %.1f", first, known, far)
	}
}

// What is coarse counts by its steps: a switch that is on for a minute now and
// then is no surprise once it was on some dozens of times, three steps beyond are.
func TestASwitchBecomesUsual(t *testing.T) {
	d := New(DefaultParams())
	r := rand.New(rand.NewPCG(4, 37))
	var s State
	late := 0
	on := 0.0
	for i := range 30_000 {
		if r.IntN(200) == 0 {
			on = 1 - on
		}
		if d.Step(&s, int64(i)*60*second, on).Alert == Opened && i > 15_000 {
			late++
		}
	}
	if late > 1 {
		t.Errorf("%d alerts in ten days of a switch that does what it did before", late)
	}
	if v := d.Step(&s, 30_000*60*second, 8); v.Severity < 50 {
		t.Errorf("eight where there was only on and off: %+v", v)
	}
}

func TestMessageAllocatesNothing(t *testing.T) {
	d := New(DefaultParams())
	var states [4]State
	var s DeviceState
	row := Row{sensors: make([]rowSensor, 0, len(states))}
	i := int64(0)
	got := testing.AllocsPerRun(2000, func() {
		i++
		row.Reset()
		for k := range states {
			d.Add(&row, &states[k], i*second, float64((i*int64(k+3))%17))
		}
		d.Finish(&s, &row, i*second)
	})
	if got != 0 {
		t.Errorf("%v allocations per message, want 0", got)
	}
}

// A message of four readings: four steps and the view of the device.
func BenchmarkMessageOfFour(b *testing.B) {
	r := rand.New(rand.NewPCG(1, 7))
	var xs [4096]float64
	for i := range xs {
		xs[i] = 50 + r.NormFloat64()
	}
	d := New(DefaultParams())
	var states [4]State
	var s DeviceState
	var row Row
	b.ReportAllocs()
	i := 0
	for b.Loop() {
		row.Reset()
		for k := range states {
			d.Add(&row, &states[k], int64(i)*10*second, xs[(i*4+k)&4095])
		}
		d.Finish(&s, &row, int64(i)*10*second)
		i++
	}
}

// Eight thousand devices in turn, 18 MB of states that are asked for a little ahead, as a
// shard does. The sensors of half of them follow a drive, and most change slowly.
func BenchmarkMessageOfManyDevices(b *testing.B) {
	type device struct {
		sensors [4]State
		whole   DeviceState
	}
	const kinds, long, warm = 48, 512, 3000
	var series [kinds][long][4]float64
	r := rand.New(rand.NewPCG(1, 7))
	for kind := range series {
		shared, lasting := 0.9*float64(kind%2), 0.8*float64(min(kind%3, 1))
		var x [4]float64
		for i := range long {
			drive := r.NormFloat64()
			for k := range x {
				x[k] = lasting*x[k] + shared*drive + (1-shared/2)*r.NormFloat64()
			}
			series[kind][i] = x
		}
	}
	d := New(DefaultParams())
	var row Row
	send := func(v *device, kind, i int) {
		row.Reset()
		for k, x := range &series[kind][i%long] {
			d.Add(&row, &v.sensors[k], int64(i)*60*second, 20+x)
		}
		d.Finish(&v.whole, &row, int64(i)*60*second)
	}
	fleet := make([]device, 167*kinds)
	for n := range fleet {
		if n >= kinds {
			fleet[n] = fleet[n-kinds]
			continue
		}
		for i := range warm {
			send(&fleet[n], n, i)
		}
	}
	i := 0
	for b.Loop() {
		n := i % len(fleet)
		ahead := &fleet[(n+4)%len(fleet)]
		prefetch.Lines(unsafe.Pointer(ahead), unsafe.Sizeof(*ahead))
		send(&fleet[n], n%kinds, warm+i/len(fleet))
		i++
	}
}
