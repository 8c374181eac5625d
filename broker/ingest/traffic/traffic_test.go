package traffic

import (
	"math"
	"math/rand/v2"
	"slices"
	"strconv"
	"testing"
	"time"

	"github.com/sluice-iot/sluice/telemetry"
)

func TestEveryLatencyIsInItsBucket(t *testing.T) {
	for d := time.Duration(0); d < 2*time.Minute; d += d/50 + time.Microsecond {
		if b := bucketOf(d); d < startOf(b) || d >= startOf(b+1) {
			t.Fatalf("%v is in bucket %d, %v to %v", d, b, startOf(b), startOf(b+1))
		}
	}
	if bucketOf(-time.Second) != 0 || bucketOf(math.MaxInt64) != buckets-1 {
		t.Error("what is out of range is not in the outer buckets")
	}
}

func TestRatesFollowTheTrafficAndEndWithIt(t *testing.T) {
	var w Window
	var c Counts
	for range 7 {
		c.Count(telemetry.Applied, time.Millisecond)
	}
	c.Count(telemetry.Unknown, time.Minute)
	for now := time.Duration(0); now < 30*time.Second; now += 250 * time.Millisecond {
		w.Add(now, &c)
		if r := w.Rates(now); now >= time.Second && (math.Abs(r.Outcomes[telemetry.Applied]-28) > 1e-9 || r.Longest != time.Millisecond) {
			t.Fatalf("at %v: %+v, want 28 a second within 1 ms", now, r)
		}
	}
	for now, want := range map[time.Duration]float64{35 * time.Second: 14, 40 * time.Second: 0, time.Hour: 0} {
		if got := w.Rates(now).Outcomes[telemetry.Applied]; math.Abs(got-want) > 1e-9 {
			t.Errorf("at %v: %v a second, want %v", now, got, want)
		}
	}
}

// The mean of the nodes' quantiles would be another number.
func TestQuantilesAreThoseOfAllNodesTogether(t *testing.T) {
	random := rand.New(rand.NewPCG(1, 2))
	var sum Rates
	var all []time.Duration
	for messages, usual := range map[int]time.Duration{20_000: 2 * time.Millisecond, 1000: 300 * time.Millisecond} {
		var w Window
		var c Counts
		for range messages {
			took := time.Duration(float64(usual) * math.Exp(random.NormFloat64()/2))
			c.Count(telemetry.Applied, took)
			all = append(all, took)
		}
		w.Add(0, &c)
		r := w.Rates(time.Second)
		sum.Add(&r)
	}
	slices.Sort(all)
	for _, share := range []float64{0.5, 0.99, 1} {
		got, want := sum.Quantile(share), all[int(share*float64(len(all)-1))]
		if math.Abs(float64(got-want)) > 0.05*float64(want) {
			t.Errorf("quantile %v is %v, want %v", share, got, want)
		}
	}
}

func fleet(n int) []string {
	ids := make([]string, n)
	for i := range ids {
		ids[i] = "sensor-" + strconv.Itoa(i)
	}
	return ids
}

// A million devices send once in ten seconds, and ten of them 100 to 1,000 times a second.
func TestSketchFindsTheLoudAmongAMillion(t *testing.T) {
	ids, s := fleet(1_000_000), NewSketch(1)
	var now time.Duration
	for i, id := range ids {
		now = time.Duration(i) * 10 * time.Microsecond
		s.Count(now, id)
		for loud := range 10 {
			if i%1000*(loud+1)%1000 <= loud {
				s.Count(now, ids[loud])
			}
		}
	}
	found := s.AppendDevices(nil, now)
	if len(found) > 2*setsOfNode*ways {
		t.Errorf("%d devices are kept", len(found))
	}
	for i, d := range Hottest(found, 10) {
		if want := float64(1000 - 100*i); d.ID != ids[9-i] || d.Rate > want+1 || d.Rate < 0.97*want {
			t.Errorf("place %d has %+v, want %s with %v", i+1, d, ids[9-i], want)
		}
	}
	if left := s.AppendDevices(nil, now+Seconds*time.Second); len(left) > 0 {
		t.Errorf("%d devices are still listed after their last message", len(left))
	}
}

func TestSketchCountsAFewDevicesExactly(t *testing.T) {
	ids, s := fleet(ways), NewSketch(4096)
	for now := time.Duration(0); now < 12*time.Second; now += time.Second {
		for _, id := range ids {
			s.Count(now, id)
		}
	}
	found := s.AppendDevices(nil, 12*time.Second)
	if len(found) != len(ids) || slices.ContainsFunc(found, func(d Device) bool { return math.Abs(d.Rate-1) > 1e-9 }) {
		t.Errorf("got %v, want %d devices with one message a second", found, len(ids))
	}
}

// BenchmarkMessage is what the measurements add to a message, of a fleet that is too large for the sketch.
func BenchmarkMessage(b *testing.B) {
	ids, s := fleet(1<<16), NewSketch(1)
	var c Counts
	for i := 0; b.Loop(); i++ {
		s.Count(time.Duration(i)*10*time.Microsecond, ids[i%len(ids)])
		c.Count(telemetry.Applied, time.Duration(i%4096)*time.Microsecond)
	}
}
