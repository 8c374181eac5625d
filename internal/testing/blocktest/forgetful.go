package blocktest

import (
	"fmt"
	"maps"
	"math"
	"math/rand/v2"
	"slices"

	"github.com/sluice-iot/sluice/store"
	"github.com/sluice-iot/sluice/telemetry"
)

// Forgetful is a device that does not remember what it has sent, and sends parts of it again, now and then with
// other values. It knows what a store must have: every reading once.
type Forgetful struct {
	Device   string
	rnd      *rand.Rand
	sent     []telemetry.Message
	time     int64 // that the device measures at
	received int64
	want     map[identity]bool
}

type identity struct {
	time   int64
	sensor string
	bits   uint64
}

// NewForgetful returns a device whose behaviour follows from the seed.
func NewForgetful(device string, seed uint64) *Forgetful {
	return &Forgetful{Device: device, rnd: rand.New(rand.NewPCG(seed, 0)), time: Epoch, received: Epoch + 3600*Second, want: map[identity]bool{}}
}

// Next returns what the device sends next: up to 200 messages.
func (d *Forgetful) Next() []telemetry.Message {
	d.received += d.rnd.Int64N(200 * Second)
	n := 1 + d.rnd.IntN(200)
	switch d.rnd.IntN(6) {
	case 0, 1: // from any place on, once or twice in one go
		if len(d.sent) > 0 {
			at := d.rnd.IntN(len(d.sent))
			again := slices.Clone(d.sent[at:min(at+n, len(d.sent))])
			if d.rnd.IntN(3) == 0 {
				again = append(again, again...)
			}
			return d.send(again)
		}
	case 2: // it has been away, or catches up with the present
		d.time = min(d.time+d.rnd.Int64N(3600*Second), d.received)
	case 3: // its clock is wrong, and later right again
		d.time = d.received + d.rnd.Int64N(7200*Second) - 3600*Second
	}
	var ms []telemetry.Message
	step := d.rnd.Int64N(3) * Second // 0: the clock stands still
	for range n {
		d.time += step
		ms = append(ms, Message(d.Device, d.time, float64(d.rnd.IntN(5)), float64(d.rnd.IntN(500)))) // few values: equal readings of one time occur
	}
	d.sent = append(d.sent, ms...)
	return d.send(ms)
}

func (d *Forgetful) send(ms []telemetry.Message) []telemetry.Message {
	for i := range ms {
		d.received += d.rnd.Int64N(Second)
		ms[i].Received = d.received
		for _, r := range ms[i].Readings {
			d.want[identity{ms[i].Time, r.Sensor, math.Float64bits(r.Value.Float64())}] = true
		}
	}
	return ms
}

// Readings counts those that must be there.
func (d *Forgetful) Readings() int { return len(d.want) }

// Check compares two answers about the device with what it has sent: all readings, and buckets of a minute.
func (d *Forgetful) Check(points []store.Point, buckets []store.Bucket) error {
	want := make([]store.Point, 0, len(d.want))
	for id := range maps.Keys(d.want) {
		want = append(want, store.Point{Time: id.time, Sensor: id.sensor, Value: math.Float64frombits(id.bits)})
	}
	slices.SortFunc(want, func(a, b store.Point) int { return a.Compare(&b) })
	if !slices.EqualFunc(points, want, func(a, b store.Point) bool { return a.Compare(&b) == 0 }) {
		return fmt.Errorf("%d readings, want %d", len(points), len(want))
	}
	b := store.NewBucketer(d.Minutes())
	for i := range want {
		b.Add(&want[i])
	}
	list := b.Buckets()
	if len(buckets) != len(list) {
		return fmt.Errorf("%d buckets, want %d", len(buckets), len(list))
	}
	for i, w := range list {
		if have := buckets[i]; have.Compare(&w) != 0 || have.Count != w.Count || have.Sum != w.Sum || have.Min != w.Min || have.Max != w.Max {
			return fmt.Errorf("bucket %+v, want %+v", have, w)
		}
	}
	return nil
}

// Minutes asks for the buckets that Check compares.
func (d *Forgetful) Minutes() store.Aggregate {
	return store.Aggregate{Device: d.Device, From: math.MinInt64, To: math.MaxInt64, StepMicros: 60 * Second, Limit: 1_000_000}
}
