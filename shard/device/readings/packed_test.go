package readings

import (
	"bytes"
	"errors"
	"fmt"
	"math"
	"math/rand/v2"
	"slices"
	"testing"

	"github.com/cespare/xxhash/v2"

	"github.com/sluice-iot/sluice/internal/lib/wire"
	"github.com/sluice-iot/sluice/telemetry"
)

// habits is how a device sends, drawn anew now and then.
type habits struct {
	step, jitter, delay int64
	unit                int64
	sensors             int
	parts               int // of the sensors that are in a message: one in so many
	digits              uint8
	noise               int64
	floats              int // one value in so many
	again               int // one message in so many
	wild                int // one time in so many
}

func drawn(r *rand.Rand) habits {
	pick := func(of ...int64) int64 { return of[r.IntN(len(of))] }
	return habits{
		step: pick(0, 1000, second/10, second, 10*second, -second), jitter: pick(0, 0, 1000, 50_000, 5*second), delay: pick(1, 20_000, 600*second),
		unit: pick(1, 1000, 1000, second), sensors: int(pick(1, 1, 4, 4, 14, 40)), parts: int(pick(1, 1, 1, 2, 5)), digits: uint8(pick(0, 1, 2, 6)),
		noise: pick(1, 30, 1000, 1<<50), floats: int(pick(1, 50, 1<<30, 1<<30)), again: int(pick(5, 100)), wild: int(pick(100, 1<<30, 1<<30)),
	}
}

// TestPackedWindowDecidesAsAFlatOneDoes sends the same messages to a window and to one that keeps all identities in a row,
// as it was up to release 4e0a2cd. Replicas of both kinds have to agree on every repeat, and on the bytes of a snapshot.
func TestPackedWindowDecidesAsAFlatOneDoes(t *testing.T) {
	var c codec // of a shard, whose devices all differ
	for seed := range uint64(25) {
		r := rand.New(rand.NewPCG(seed, 1))
		c.coarse = false
		var w window
		var flat flatWindow
		var sent []message
		var views []func() string
		var sensors []column
		h, now, at := drawn(r), epoch2026, epoch2026
		for step := range 1500 {
			c.coarse = c.coarse || seed%2 == 1 && r.IntN(300) == 0 // the shard reaches feature.Packed
			if r.IntN(300) == 0 {
				h = drawn(r)
			}
			now += max(h.step, 0) + r.Int64N(h.delay)
			at += h.step
			m := message{time: (at + r.Int64N(2*h.jitter+1) - h.jitter) / h.unit * h.unit, received: now}
			if r.IntN(h.wild) == 0 {
				m.time = int64(r.Uint64())
			}
			for k := range h.sensors {
				if r.IntN(h.parts) > 0 {
					continue
				}
				v := telemetry.Value{Kind: telemetry.KindDecimal, Mantissa: 2000 + r.Int64N(h.noise), Scale: uint8(r.IntN(int(h.digits) + 1))}
				if r.IntN(h.floats) == 0 {
					v = telemetry.FloatValue(r.NormFloat64())
				}
				salt := column{salt: xxhash.Sum64String(fmt.Sprint("sensor", k))}
				if !slices.Contains(sensors, salt) {
					sensors = append(sensors, salt)
				}
				x := readingOf(salt.salt, v)
				if x.identity() != identity(salt.salt, v.Float64()) {
					t.Fatalf("seed %d: identity of %v", seed, v)
				}
				m.readings = append(m.readings, x)
			}
			if len(sent) > 0 && r.IntN(h.again) == 0 {
				old := sent[max(0, len(sent)-1-r.IntN(200))]
				m.time, m.readings = old.time, slices.Clone(old.readings[r.IntN(len(old.readings)+1):])
			}
			if len(m.readings) == 0 {
				continue
			}
			sent = append(sent, message{m.time, m.received, slices.Clone(m.readings)})
			var identities, fresh []uint64
			var readings []reading
			for _, x := range m.readings {
				identities = append(identities, x.identity())
			}
			seen, want := make([]bool, len(identities)), make([]bool, len(identities))
			if w.passedBy(m.time, now) != flat.passedBy(m.time, now) {
				t.Fatalf("seed %d step %d: %d messages and %d has left, want %d and %d", seed, step, w.messages, w.passed, flat.messages, flat.passed)
			}
			if w.mayHold(m.time) {
				w.repeated(&c, m.time, identities, seen)
			}
			if flat.mayHold(m.time) {
				flat.repeated(m.time, identities, want)
			}
			if !slices.Equal(seen, want) {
				t.Fatalf("seed %d step %d: %v of a message are repeats, want %v", seed, step, seen, want)
			}
			for i := range seen {
				if !seen[i] {
					fresh, readings = append(fresh, identities[i]), append(readings, m.readings[i])
				}
			}
			shared := len(views) > 0
			if len(fresh) > 0 {
				w.push(&c, &message{m.time, now, readings}, shared)
				kept := now
				if c.coarse {
					if kept = coarsened(m.time, now); kept < now || kept >= now+1<<coarseShift {
						t.Fatalf("seed %d step %d: a message received at %d is kept with %d", seed, step, now, kept)
					}
				}
				flat.push(m.time, kept, now, fresh, shared)
			}
			switch r.IntN(200) {
			case 0: // a snapshot
				var restored window
				restored.decode(&c, wire.NewReader(w.append(nil, &scan{}, c.shapes)), sensors)
				restored.passed = w.passed
				w = restored
			case 196, 197, 198, 199: // a native snapshot
				in := wire.NewReader(w.appendNative(appendShapes(nil, c.shapes)))
				before := w
				c, w = codec{coarse: c.coarse}, window{}
				if err := errors.Join(c.readShapes(in), w.readNative(&c, in), in.Err()); err != nil || w.readings != before.readings {
					t.Fatalf("seed %d step %d: %d readings, want %d: %v", seed, step, w.readings, before.readings, err)
				}
			case 1:
				if a, b := w.putBack(&c, now-second), flat.putBack(now-second, shared); a != b {
					t.Fatalf("seed %d step %d: %d was received last, want %d", seed, step, a, b)
				}
			case 2, 3: // a view, which reads later what is now
				w, shapes, want := w, c.shapes, flat.append(nil)
				views = append(views, func() string {
					if got := w.append(nil, &scan{}, shapes); !bytes.Equal(got, want) {
						return fmt.Sprintf("%x, want %x", got, want)
					}
					return ""
				})
			case 4, 5, 6:
				for _, v := range views {
					if s := v(); s != "" {
						t.Fatalf("seed %d: a view from before step %d: %s", seed, step, s)
					}
				}
				views = nil
			}
		}
		if got, want := w.append(nil, &scan{}, c.shapes), flat.append(nil); !bytes.Equal(got, want) {
			t.Fatalf("seed %d: %d messages\n%x, want %d\n%x", seed, w.messages, got, flat.messages, want)
		}
	}
	if c.taken < shapesMax/2 {
		t.Errorf("%d sensors in shapes: their bound was not reached", c.taken)
	}
}

// TestWindowsAreSmallWhateverTheRhythm: the first 64 messages of a device and the frames that it takes to get to know it are
// in the window for a while, and are left out.
func TestWindowsAreSmallWhateverTheRhythm(t *testing.T) {
	r := rand.New(rand.NewPCG(1, 2))
	var readings []reading
	sense := func() []reading {
		readings = readings[:0]
		for k, noise := range []float64{10, 5, 1, 5} {
			readings = append(readings, reading{column{uint64(k+1) * prime1, 2}, 2000 + int64(noise*r.NormFloat64())})
		}
		return readings
	}
	steady := func(i int64) int64 { return epoch2026 + i*10*second + r.Int64N(20)*1000 }
	at := epoch2026
	for _, c := range []struct {
		what string
		most int // bytes; identities would take 3,072, or 1,536 with one sensor in a message
		next func(i int64) (int64, []reading)
	}{
		{"regular", 380, func(i int64) (int64, []reading) { return steady(i), sense() }},
		{"microseconds", 550, func(i int64) (int64, []reading) { return steady(i) + r.Int64N(1000), sense() }},
		{"one sensor after the other", 420, func(i int64) (int64, []reading) { return steady(i), sense()[i%4 : i%4+1] }},
		{"sensors at random", 430, func(i int64) (int64, []reading) { k := r.IntN(4); return steady(i), sense()[k : k+1] }},
		{"four messages at a time", 520, func(i int64) (int64, []reading) { return epoch2026 + i/4*10*second, sense()[i%4 : i%4+1] }},
		{"no rhythm", 630, func(int64) (int64, []reading) { at += int64(600*r.ExpFloat64()) * second; return at, sense() }},
		{"gaps", 540, func(int64) (int64, []reading) { at += 10 * second * max(1, r.Int64N(40)-35); return at, sense() }},
		{"another interval now and then", 520, func(i int64) (int64, []reading) { at += second * []int64{1, 10, 60}[i/200%3]; return at, sense() }},
		{"a counter", 530, func(i int64) (int64, []reading) {
			m := sense()
			m[0].mantissa = 1e8 + 300*i
			return steady(i), m
		}},
		{"all digits", 2500, func(i int64) (int64, []reading) {
			m := sense()
			for k := range m {
				m[k] = readingOf(m[k].salt, telemetry.FloatValue(20+r.NormFloat64()))
			}
			return steady(i), m
		}},
	} {
		var w window
		all := codec{coarse: true}
		size, n := 0, 0
		for i := range int64(3000) {
			at, m := c.next(i)
			w.push(&all, &message{at, at + 5000 + int64(20_000*r.ExpFloat64()), m}, false)
			if i > 200 {
				size, n = size+cap(w.bytes), n+1
			}
		}
		if size/n > c.most {
			t.Errorf("%s: %d bytes, want at most %d", c.what, size/n, c.most)
		}
	}
}

func TestIdentitiesLeadBackToTheirReadings(t *testing.T) {
	r := rand.New(rand.NewPCG(1, 2))
	for range 10_000 {
		c := column{salt: r.Uint64()}
		v := telemetry.Value{Kind: telemetry.KindDecimal, Mantissa: r.Int64N(1<<20) - 1<<19, Scale: uint8(r.IntN(5))}
		x, ok := c.named(identity(c.salt, v.Float64()))
		if !ok || math.Float64bits(x.number()) != math.Float64bits(v.Float64()) || x.scale > v.Scale {
			t.Fatalf("%v became %v, %v", v, x, ok)
		}
	}
	if x, ok := (&column{}).named(identity(0, math.Pi)); ok {
		t.Fatalf("pi became %v", x)
	}
}

// BenchmarkWindow is what a message takes of a device that reports every ten seconds, beside a window that keeps all
// identities in a row.
func BenchmarkWindow(b *testing.B) {
	r := rand.New(rand.NewPCG(1, 2))
	var ms []message
	for i := range int64(4096) {
		t := epoch2026 + i*10*second + r.Int64N(20)*1000
		m := message{time: t, received: t + 5_000 + int64(20_000*r.ExpFloat64())}
		for k, noise := range []float64{10, 5, 1, 5} {
			m.readings = append(m.readings, reading{column{uint64(k+1) * prime1, 2}, 2000 + int64(noise*r.NormFloat64())})
		}
		ms = append(ms, m)
	}
	b.Run("flat", func(b *testing.B) {
		var w flatWindow
		var identities []uint64
		for i := range b.N {
			m := later(ms, i)
			identities = identities[:0]
			for _, x := range m.readings {
				identities = append(identities, x.identity())
			}
			w.push(m.time, m.received, m.received, identities, false)
		}
	})
	b.Run("packed", func(b *testing.B) {
		var w window
		c := codec{coarse: true}
		for i := range b.N {
			w.push(&c, later(ms, i), false)
		}
		b.ReportMetric(float64(cap(w.bytes)), "B")
	})
}

// later is the i-th message of a device that repeats ms for ever.
func later(ms []message, i int) *message {
	m := &ms[i%len(ms)]
	if i >= len(ms) {
		m.time += int64(len(ms)) * 10 * second
		m.received += int64(len(ms)) * 10 * second
	}
	return m
}
