package flush

import (
	"bytes"
	"context"
	"math"
	"math/rand/v2"
	"path/filepath"
	"testing"
	"time"

	"github.com/sluice-iot/sluice/anomaly"
	"github.com/sluice-iot/sluice/internal/features/components"
	"github.com/sluice-iot/sluice/internal/testing/blocktest"
	"github.com/sluice-iot/sluice/internal/testing/testenv"
	"github.com/sluice-iot/sluice/shard/device"
	"github.com/sluice-iot/sluice/shard/machine"
	"github.com/sluice-iot/sluice/shard/query"
	"github.com/sluice-iot/sluice/shard/query/devicescan"
	"github.com/sluice-iot/sluice/store"
	"github.com/sluice-iot/sluice/store/parquet"
	"github.com/sluice-iot/sluice/store/scan"
	"github.com/sluice-iot/sluice/store/scan/scantest"
	"github.com/sluice-iot/sluice/telemetry"
	"github.com/sluice-iot/sluice/telemetry/block"
)

type files struct{ *parquet.Store }

func (s files) Write(ctx context.Context, b *telemetry.Batch) ([16]byte, error) {
	seg, err := s.Store.Write(ctx, b)
	return seg.Digest, err
}

func (s files) Digest(id telemetry.ShardID, from, to uint64) ([16]byte, bool) {
	seg, ok, err := s.Find(context.Background(), id, from, to)
	return seg.Digest, ok && err == nil
}

func (files) Lost(telemetry.ShardID) string { return "" }

func (files) AcceptLoss(telemetry.ShardID) error { return device.ErrNotFound }

// trio is a shard of three replicas without raft: all apply one log, each has files of its own.
type trio struct {
	t        *testing.T
	log      entries
	next     uint64
	seq      uint64
	replicas [3]*member
	clock    time.Time
}

type member struct {
	trio *trio
	dir  string
	*machine.Machine
	files files
	f     *Flusher
}

func newTrio(t *testing.T) *trio {
	c := &trio{t: t, log: entries{}, clock: time.Now()}
	for i := range c.replicas {
		c.replicas[i] = &member{trio: c, dir: filepath.Join(t.TempDir(), "store")}
		c.replicas[i].open()
	}
	c.entry(machine.FeatureEntry(machine.FeatureLevel))
	t.Cleanup(func() {
		for _, r := range c.replicas {
			_ = r.files.Close()
		}
	})
	return c
}

func (r *member) open() {
	st, err := parquet.Open(quiet(), nil, parquet.Config{Dir: r.dir})
	if err != nil {
		r.trio.t.Fatal(err)
	}
	r.files = files{st}
	r.Machine = machine.New(machine.Config{Shard: 3, Detector: anomaly.New(anomaly.DefaultParams()), Features: components.New, Log: r.trio.log})
	r.f = New(quiet(), nil, Config{Interval: time.Hour, RowsMax: 700, AtOnce: 1}, r.files, nil).Flusher(3, r.Machine, r)
}

func (r *member) Leading() uint64 { return 1 }

func (r *member) Call(_ context.Context, entry []byte) (any, error) { return r.trio.entry(entry), nil }

func (c *trio) entry(data []byte) any {
	c.next++
	c.log[c.next] = data
	answers := make([]any, 1)
	for _, r := range c.replicas {
		r.Apply([]machine.Entry{{Index: c.next, Term: 1, Data: data}}, answers)
	}
	return answers[0]
}

func (c *trio) send(ms []telemetry.Message) {
	for len(ms) > 0 {
		n := min(len(ms), 30)
		c.seq++
		c.entry(blocktest.Encode(c.t, block.Header{Origin: "n0.00000001", Epoch: 1, Seq: c.seq, Shard: 3}, ms[:n]...))
		ms = ms[n:]
	}
}

// flush lets one replica lead until everything is decided. Only some write what is decided at once.
func (c *trio) flush(leader int, all bool) {
	l := c.replicas[leader]
	for p := l.Progress(); p.Watermarks.To[0] < p.Last; p = l.Progress() {
		c.clock = c.clock.Add(2 * time.Hour)
		l.f.Lead(c.t.Context(), c.clock)
		for i, r := range c.replicas {
			if i == leader || all {
				c.write(r)
			}
		}
	}
}

func (c *trio) write(r *member) {
	if err := r.f.flushLocal(c.t.Context()); err != nil {
		c.t.Fatal(err)
	}
	if err := r.f.answer(c.t.Context()); err != nil {
		c.t.Fatal(err)
	}
}

// restart lets a replica begin again from a snapshot, its own or another one's.
func (c *trio) restart(i, from int) {
	var snap bytes.Buffer
	s := c.replicas[from].Snapshot()
	if _, err := s.Write(&snap); err != nil {
		c.t.Fatal(err)
	}
	s.Release()
	r := c.replicas[i]
	if err := r.files.Close(); err != nil {
		c.t.Fatal(err)
	}
	r.open()
	if _, err := r.Restore(&snap, func(uint64) {}); err != nil {
		c.t.Fatal(err)
	}
}

// TestWhatIsSentAgainCountsOnce: in readings, in buckets and in the files, whatever is flushed, restarted or
// compacted in between, and the same in those of all replicas.
func TestWhatIsSentAgainCountsOnce(t *testing.T) {
	testenv.Long(t)
	for seed := range uint64(3) {
		c, rnd := newTrio(t), rand.New(rand.NewPCG(seed, 1))
		devices := []*blocktest.Forgetful{blocktest.NewForgetful("pump", seed), blocktest.NewForgetful("valve", seed+100)}
		check := func(step int) {
			t.Helper()
			for _, r := range c.replicas {
				u := query.New(3, r.Machine, r.files, nil)
				scantest.Compare(t, u, devicescan.Source(u.Readings), scan.Request{Devices: []string{"pump", "valve"}, To: math.MaxInt64})
				for _, d := range devices {
					points, err := u.Readings(t.Context(), blocktest.All(d.Device))
					if err != nil {
						t.Fatal(err)
					}
					buckets, err := u.Buckets(t.Context(), d.Minutes())
					if err != nil {
						t.Fatal(err)
					}
					if err := d.Check(points, buckets); err != nil {
						t.Fatalf("seed %d step %d, %s: %v", seed, step, d.Device, err)
					}
				}
			}
		}
		for step := range 40 {
			c.send(devices[rnd.IntN(2)].Next())
			switch rnd.IntN(8) {
			case 0, 1:
				c.flush(rnd.IntN(3), rnd.IntN(2) == 0)
			case 2:
				c.write(c.replicas[rnd.IntN(3)])
			case 3:
				i := rnd.IntN(3)
				c.restart(i, i)
			case 4:
				if _, err := c.replicas[rnd.IntN(3)].files.Compact(t.Context(), 3); err != nil {
					t.Fatal(err)
				}
			case 5:
				check(step)
			}
		}
		c.flush(0, true)
		check(40)
		want := devices[0].Readings() + devices[1].Readings()
		var digest uint64
		for i, r := range c.replicas {
			c.write(r)
			if rows := r.files.Usage().Rows; rows != uint64(want) {
				t.Errorf("seed %d: the files of replica %d have %d rows, want %d", seed, i, rows, want)
			}
			_, d := r.Machine.Digest()
			if i > 0 && d != digest {
				t.Errorf("seed %d: the state of replica %d differs", seed, i)
			}
			digest = d
			if n := r.Counts(); n.Applied != n.Flushed {
				t.Errorf("seed %d: %d messages applied, %d flushed", seed, n.Applied, n.Flushed)
			}
		}
	}
}

// mute are files that do not tell what is in them.
type mute struct{ files }

func (mute) Known(context.Context, *telemetry.Batch) ([]bool, error) {
	return nil, store.ErrUnavailable
}

// TestFilesThatDoNotTellHoldUpTheLogOnce: the first range waits for them to be repaired, the others hardly.
func TestFilesThatDoNotTellHoldUpTheLogOnce(t *testing.T) {
	c := newTrio(t)
	l := c.replicas[0]
	var sent []telemetry.Message
	for i := range int64(1000) {
		sent = append(sent, blocktest.Message("pump", blocktest.Epoch+i*blocktest.Second, float64(i)))
	}
	c.send(sent)
	c.flush(0, true)
	decided := func(after time.Duration) bool {
		was := l.Progress().Watermarks
		c.clock = c.clock.Add(after)
		l.f.Lead(t.Context(), c.clock)
		_ = l.f.flushLocal(t.Context())
		_ = l.f.answer(t.Context())
		return l.Progress().Watermarks != was
	}
	for i, step := range []struct {
		tells  bool
		waits  time.Duration
		counts uint64 // repeats that are left out
	}{{waits: searchPatience}, {waits: searchRetry}, {tells: true, counts: 30}, {waits: searchPatience}, {waits: searchRetry}} {
		l.f.node.local = mute{l.files}
		if step.tells {
			l.f.node.local = l.files
		}
		before := l.Counts().Repeats
		again := sent[100*i:][:30]
		for n := range again {
			again[n].Received = sent[999].Received + int64(i+1)*3600*blocktest.Second
		}
		c.send(again)
		if decided(0) || decided(2*time.Hour) { // the first look begins the interval, the second one the search
			t.Fatalf("step %d: decided before the files were asked", i)
		}
		if step.waits > 0 && decided(step.waits) {
			t.Fatalf("step %d: it did not wait for the files", i)
		}
		if !decided(time.Second) {
			t.Fatalf("step %d: it still waits for the files", i)
		}
		if got := l.Counts().Repeats - before; got != step.counts {
			t.Errorf("step %d: %d repeats were left out, want %d", i, got, step.counts)
		}
	}
}

func TestEarlierShardsAreAskedWithoutHoldingUpOtherFlushes(t *testing.T) {
	c := newTrio(t)
	f, asked := c.replicas[0].f, false
	f.Earlier = func(ctx context.Context, _ *telemetry.Batch, _ []bool) error {
		asked = true
		if _, bounded := ctx.Deadline(); !bounded || len(f.node.any) > 0 {
			t.Errorf("with a deadline: %v; %d turns are held", bounded, len(f.node.any))
		}
		return nil
	}
	var sent []telemetry.Message
	for i := range int64(1000) {
		sent = append(sent, blocktest.Message("pump", blocktest.Epoch+i*blocktest.Second, float64(i)))
	}
	for _, ms := range [][]telemetry.Message{sent, sent[:30]} {
		c.send(ms)
		c.flush(0, true)
	}
	if !asked {
		t.Error("nobody was asked")
	}
}
