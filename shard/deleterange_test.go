package shard

import (
	"errors"
	"maps"
	"math"
	"math/rand/v2"
	"slices"
	"testing"

	"github.com/sluice-iot/sluice/shard/device"
	"github.com/sluice-iot/sluice/shard/machine"
	"github.com/sluice-iot/sluice/shard/route"
	"github.com/sluice-iot/sluice/shard/rpc"
	"github.com/sluice-iot/sluice/store"
	"github.com/sluice-iot/sluice/telemetry"
	"github.com/sluice-iot/sluice/telemetry/block"
)

// corrector imports and deletes random ranges of one device, and knows which readings must remain.
type corrector struct {
	*testing.T
	c        *testCluster
	rnd      *rand.Rand
	device   string
	seq      [2]uint64 // by shard
	received int64     // far behind the leader's clock
	want     map[cell]store.Point
}

type cell struct {
	sensor string
	time   int64
}

var correctedSensors = []string{"flow", "flow rate"}

func newCorrector(t *testing.T, c *testCluster) *corrector {
	return &corrector{T: t, c: c, rnd: rand.New(rand.NewPCG(33, 6)), device: c.publisher(telemetry.ShardID(c.shards - 1)).device, received: epoch2026 + 200*second, want: map[cell]store.Point{}}
}

// retried repeats a request while leaders change.
func retried[T any](x *corrector, do func(*route.Router) (T, error)) (out T) {
	x.Helper()
	eventually(x.T, "a request succeeds", func() bool {
		var err error
		if out, err = do(x.c.nodes[0].router); err != nil && !errors.Is(err, store.ErrUnavailable) && !errors.Is(err, rpc.ErrUncertain) {
			x.Fatal(err)
		}
		return err == nil
	})
	return out
}

func (x *corrector) call(id telemetry.ShardID, request []byte) {
	retried(x, func(r *route.Router) ([]byte, error) { return r.Call(x.Context(), id, request) })
}

func (x *corrector) span() (from, to int64) {
	from = epoch2026 + x.rnd.Int64N(100)*second
	return from, from + (1+x.rnd.Int64N(60))*second
}

// send repeats existing readings, and fills gaps with readings that often equal deleted ones.
func (x *corrector) send() {
	x.received += 70 * second
	var ms []telemetry.Message
	for at, to := x.span(); at < to; at += second {
		m := telemetry.Message{Device: x.device, Time: at, Received: x.received}
		for _, sensor := range correctedSensors {
			p, ok := x.want[cell{sensor, at}]
			if !ok {
				keys := []telemetry.Key{{}, {}, {}, {Status: telemetry.StatusBad}, {IsText: true, Text: "RUN"}, {IsText: true}, {IsText: true, Text: "RUN", Status: telemetry.StatusStale}}
				k := keys[(int(at/second)+x.rnd.IntN(2))%len(keys)]
				k.Sensor = sensor
				p = store.Point{Time: at, Sensor: k.String(), Value: 1, Quality: k.Quality()}
				x.want[cell{sensor, at}] = p
			}
			m.Readings = append(m.Readings, telemetry.Reading{Sensor: p.Sensor, Value: telemetry.FloatValue(p.Value)})
		}
		ms = append(ms, m)
	}
	home := telemetry.ShardOf(x.device, x.c.Shards())
	x.seq[home]++
	x.call(home, encode(x, block.Header{Origin: "n7.0000000f", Epoch: 1, Seq: x.seq[home], Shard: home}, ms...))
}

func (x *corrector) delete() {
	d := telemetry.RangeDeletion{Device: x.device, Sensor: correctedSensors[x.rnd.IntN(2)]}
	if d.From, d.To = x.span(); x.rnd.IntN(3) == 0 {
		d.To = math.MaxInt64
	}
	retried(x, func(r *route.Router) (telemetry.RangeDeletion, error) {
		return r.DeleteReadings(x.Context(), device.ID{}, d)
	})
	maps.DeleteFunc(x.want, func(c cell, _ store.Point) bool { return c.sensor == d.Sensor && d.From <= c.time && c.time < d.To })
}

func (x *corrector) expected(sensor string, include telemetry.Quality) (out []store.Point) {
	for c, p := range x.want {
		if c.sensor == sensor && p.Quality&^include == 0 {
			out = append(out, p)
		}
	}
	slices.SortFunc(out, func(a, b store.Point) int { return a.Compare(&b) })
	return out
}

func (x *corrector) checkReadings(sensor string, include telemetry.Quality) {
	q := queryAll(x.device)
	q.Sensor, q.Include, q.Limit = sensor, include, 50
	var got []store.Point
	for more := true; more; {
		page := retried(x, func(r *route.Router) ([]store.Point, error) { return r.Readings(x.Context(), q) })
		if got, more = append(got, page...), len(page) == q.Limit; more {
			q.After = &page[len(page)-1]
		}
	}
	want := x.expected(sensor, include)
	if !slices.EqualFunc(got, want, func(a, b store.Point) bool {
		return a.Compare(&b) == 0 && a.Quality&telemetry.QualityMarked == b.Quality
	}) {
		x.Fatalf("%s, including %d:\n got %v\nwant %v", sensor, include, got, want)
	}
}

func (x *corrector) checkBuckets(sensor string) {
	q, count := store.Aggregate{Device: x.device, Sensor: sensor, From: math.MinInt64, To: math.MaxInt64, StepMicros: 60 * second, Limit: 100}, 0
	for _, b := range retried(x, func(r *route.Router) ([]store.Bucket, error) { return r.Buckets(x.Context(), q) }) {
		count += int(b.Count)
	}
	if want := len(x.expected(sensor, 0)); count != want {
		x.Fatalf("%s: buckets count %d readings, want %d", sensor, count, want)
	}
}

func (x *corrector) check() {
	got, want := map[string]int64{}, map[string]int64{}
	for _, sensor := range correctedSensors {
		for _, include := range []telemetry.Quality{0, telemetry.QualityText, telemetry.QualityMarked} {
			x.checkReadings(sensor, include)
		}
		x.checkBuckets(sensor)
		if good := x.expected(sensor, telemetry.QualityText); len(good) > 0 {
			want[good[len(good)-1].Sensor] = good[len(good)-1].Time
		}
	}
	d := retried(x, func(r *route.Router) (machine.Device, error) { return r.Device(x.Context(), x.device) })
	for _, l := range d.Latest {
		got[l.Sensor] = l.Time
	}
	for _, s := range d.States {
		got[telemetry.Key{Sensor: s.Sensor, IsText: true, Text: s.Text}.String()] = s.Time
	}
	if !maps.Equal(got, want) {
		x.Fatalf("latest values are %#v, want %#v", got, want)
	}
}

func (x *corrector) flush() {
	for id := range telemetry.ShardID(x.c.shards) {
		retried(x, func(r *route.Router) (any, error) { return nil, r.Flush(x.Context(), id) })
	}
}

func (x *corrector) run(steps int) {
	for step := range steps {
		x.send()
		x.check()
		if step%2 == 0 {
			x.flush()
		}
		x.check()
		x.delete()
		x.check()
	}
}

// resize moves the device between one shard and two.
func (x *corrector) resize(z machine.Resize) {
	x.flush()
	source, target := telemetry.ShardID(z.From-1), telemetry.ShardID(z.To-1)
	x.call(source, z.Seal())
	x.call(target, z.Seal())
	x.call(target, z.Deliver(source, retried(x, func(r *route.Router) (machine.Piece, error) { return r.Parcel(x.Context(), z, source, target, 0) })))
	x.call(source, z.Switch([]uint32{1, 2}))
	x.call(target, z.Switch([]uint32{1, 2}))
	x.c.spare.Store(2 - z.To)
	x.check()
}

// story corrects readings across two resizes and a restart. removed reports whether the store has only the remaining rows.
func (x *corrector) story(removed func() bool) {
	x.c.spare.Store(1)
	x.run(5)
	x.resize(machine.Resize{Attempt: 1, From: 1, To: 2})
	x.run(5)
	eventually(x.T, "deleted rows are removed", removed)
	leader := x.c.awaitLeader(1)
	leader.kill()
	leader.start()
	x.run(3)
	x.resize(machine.Resize{Attempt: 2, From: 2, To: 1})
	x.run(3)
	eventually(x.T, "deleted rows are removed", removed)
	x.check()
	x.c.sameDigests(0)
	x.c.sameDigests(1)
}

func TestCorrectionsInFiles(t *testing.T) {
	t.Parallel()
	c := newTestCluster(t, 3, 2)
	x := newCorrector(t, c)
	x.story(func() bool {
		return !slices.ContainsFunc(c.nodes, func(n *testNode) bool { return n.files.Usage().Rows != uint64(len(x.want)) })
	})
}

func TestCorrectionsInADatabaseThatFailsOver(t *testing.T) {
	t.Parallel()
	c, server, url := newDatabaseCluster(t, 3, 2)
	x := newCorrector(t, c)
	removed := func() bool {
		q := queryAll(x.device)
		q.Include = telemetry.QualityMarked
		points, _, err := c.awaitLeader(0).db.Read(t.Context(), 0, q)
		numbers := len(x.expected(correctedSensors[0], 0)) + len(x.expected(correctedSensors[1], 0))
		return err == nil && len(points) == len(x.want) && sqlColumn[int](t, url, "select count(*) from telemetry")[0] == numbers
	}
	x.story(removed)
	if err := server.Save(); err != nil {
		t.Fatal(err)
	}
	x.run(3)
	eventually(t, "deleted rows are removed", removed)
	if err := server.FailOver(); err != nil {
		t.Fatal(err)
	}
	x.check()
	x.send()
	x.flush()
	x.check()
	eventually(t, "the database is refilled without deleted rows", removed)
	x.check()
}

func TestRangeDeletionHasOneEffect(t *testing.T) {
	t.Parallel()
	c := makeTestCluster(t, 1, 1)
	c.start()
	p, router := c.publisher(0), c.nodes[0].router
	p.publish(1)
	d := telemetry.RangeDeletion{Device: p.device, Sensor: "temperature", From: math.MinInt64, To: math.MaxInt64}
	p.acked = 0
	for range 2 { // the first import repeats the deleted readings
		if _, err := router.DeleteReadings(t.Context(), device.ID{1}, d); err != nil {
			t.Fatal(err)
		}
		p.publish(1)
		p.check(c.nodes[0])
	}
	d.Device = "unknown"
	if _, err := router.DeleteReadings(t.Context(), device.ID{}, d); !errors.Is(err, device.ErrNotFound) {
		t.Errorf("unknown device: %v", err)
	}
}
