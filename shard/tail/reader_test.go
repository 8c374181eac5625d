package tail

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"math/rand/v2"
	"reflect"
	"slices"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/sluice-iot/sluice/anomaly"
	"github.com/sluice-iot/sluice/internal/features/components"
	"github.com/sluice-iot/sluice/internal/lib/feature"
	"github.com/sluice-iot/sluice/internal/testing/blocktest"
	"github.com/sluice-iot/sluice/shard/device"
	"github.com/sluice-iot/sluice/shard/device/feed"
	"github.com/sluice-iot/sluice/shard/flush"
	"github.com/sluice-iot/sluice/shard/machine"
	"github.com/sluice-iot/sluice/shard/repair"
	"github.com/sluice-iot/sluice/store"
	"github.com/sluice-iot/sluice/store/parquet"
	"github.com/sluice-iot/sluice/telemetry"
	"github.com/sluice-iot/sluice/telemetry/block"
)

const retention = 48 * time.Hour

// leader is a shard without Raft: a state machine, its flusher and the embedded store.
type leader struct {
	testing.TB
	*Reader
	files   *parquet.Store
	flusher *flush.Flusher

	log              sync.Mutex
	index, term, seq uint64
}

func newLeader(tb testing.TB) *leader {
	logger := slog.New(slog.DiscardHandler)
	files, err := parquet.Open(logger, prometheus.NewRegistry(), parquet.Config{Dir: tb.TempDir(), Retention: retention})
	if err != nil {
		tb.Fatal(err)
	}
	l, local := &leader{TB: tb, files: files}, repair.New(logger, files, func(err error) { tb.Error(err) })
	m := machine.New(machine.Config{Detector: anomaly.New(anomaly.DefaultParams()), Features: components.New})
	l.Reader = New(0, m, local, nil, l, NewCache())
	l.flusher = flush.New(logger, prometheus.NewRegistry(), flush.Config{Interval: time.Hour, AtOnce: 1}, local, nil).Flusher(0, m, l)
	ctx, cancel := context.WithCancel(context.Background())
	var running sync.WaitGroup
	running.Go(func() { l.flusher.Run(ctx) })
	tb.Cleanup(func() { cancel(); running.Wait(); files.Close() })
	l.elect(1)
	l.Call(ctx, machine.FeatureEntry(feature.Latest))
	return l
}

func (l *leader) elect(nonce uint64) {
	l.term++
	l.Call(l.Context(), machine.TimelineEntry(nonce, blocktest.Epoch))
}

func (l *leader) Leading() uint64 { return l.term }
func (l *leader) Hurry(uint64)    {}

func (l *leader) Call(_ context.Context, data []byte) (any, error) {
	l.log.Lock()
	defer l.log.Unlock()
	l.index++
	answers := make([]any, 1)
	l.machine.Apply([]machine.Entry{{Index: l.index, Term: l.term, Data: data}}, answers)
	err, _ := answers[0].(error)
	return answers[0], err
}

func (l *leader) Request(ctx context.Context, request []byte) error {
	_, err := l.Call(ctx, device.Stamp(request, blocktest.Epoch))
	return err
}

func (l *leader) publish(ms ...telemetry.Message) {
	l.seq++
	l.Call(l.Context(), blocktest.Encode(l, block.Header{Origin: "n0.00000001", Epoch: 1, Seq: l.seq}, ms...))
}

func (l *leader) flush() {
	last := l.machine.Progress().Last
	l.flusher.Hurry(last)
	for deadline := time.Now().Add(time.Minute); l.machine.Progress().Durable < last; time.Sleep(time.Millisecond) {
		if time.Now().After(deadline) {
			l.Fatal("the flush does not complete")
		}
		l.flusher.Lead(l.Context(), time.Now())
		l.flusher.Applied()
	}
}

// ask passes the request and the response through their encodings.
func (l *leader) ask(q Request) Response {
	l.Helper()
	q, err := ReadRequest(q.Append(nil))
	if err != nil {
		l.Fatal(err)
	}
	a, err := l.Respond(l.Context(), q)
	if err == nil {
		a, err = ReadResponse(a.Append(nil))
	}
	if err != nil {
		l.Fatalf("%+v: %v", q, err)
	}
	return a
}

// rest reads from a position to the end.
func (l *leader) rest(consumer string, at feed.Position, limit int) (records []store.Record, end feed.Position) {
	l.Helper()
	for {
		a := l.ask(Request{Op: OpRead, Consumer: consumer, Position: at, Limit: limit})
		if a.Problem != 0 || len(a.Records) > limit {
			l.Fatalf("at %+v: problem %d, %d records", at, a.Problem, len(a.Records))
		}
		if records, at = append(records, a.Records...), a.Position; !a.More {
			return records, at
		}
	}
}

func (l *leader) lag(consumer string) Lag {
	return l.ask(Request{Op: OpLags, Consumer: consumer}).Lags[0]
}

// scramble publishes a block whose receive times overlap with those of other blocks and often tie, as with several nodes. It
// returns the number of readings.
func (l *leader) scramble(rng *rand.Rand) (readings int) {
	var ms []telemetry.Message
	for i := range 1 + rng.IntN(5) {
		m := blocktest.Message(fmt.Sprint("d", rng.IntN(12)), blocktest.Epoch+int64(l.seq/3), float64(l.seq*10)+float64(i), -float64(l.seq*10+1)-float64(i))
		m.Received = blocktest.Epoch + int64(l.seq/4) + rng.Int64N(3)
		ms, readings = append(ms, m), readings+len(m.Readings)
	}
	l.publish(ms...)
	return readings
}

func (*leader) HoldsRows() bool { return false }

func (*leader) Readings(context.Context, store.Query) ([]store.Point, error) {
	return nil, errors.New("no rows are held back")
}

func TestEveryPositionResumesAlikeFromLogAndStore(t *testing.T) {
	t.Parallel()
	l, rng := newLeader(t), rand.New(rand.NewPCG(1, 2))
	l.ask(Request{Op: OpCreate, Consumer: "c"})
	var all []store.Record
	var at feed.Position
	positions, sent := map[int]feed.Position{0: {}}, 0
	for range 9 {
		for range 10 {
			sent += l.scramble(rng)
		}
		for more := true; more; { // from the log
			a := l.ask(Request{Op: OpRead, Consumer: "c", Position: at, Limit: 1 + rng.IntN(9)})
			all, at, more = append(all, a.Records...), a.Position, a.More
			positions[len(all)] = at
		}
		l.flush()
	}
	if len(all) != sent {
		t.Fatalf("%d records for %d readings", len(all), sent)
	}
	check := func(when string, keep func(store.Record) bool) {
		t.Helper()
		for n, at := range positions {
			if n%8 == 0 {
				l.cache = NewCache()
			}
			want := slices.DeleteFunc(slices.Clone(all[n:]), func(r store.Record) bool { return !keep(r) })
			if got, _ := l.rest("c", at, 50); !slices.Equal(got, want) {
				t.Fatalf("%s, after %d records: got %d, want the %d that the log gave", when, n, len(got), len(want))
			}
		}
	}
	everything := func(store.Record) bool { return true }
	check("flushed", everything)
	if merged, err := l.files.Compact(t.Context(), 0); !merged || err != nil {
		t.Fatalf("compacted: %v, %v", merged, err)
	}
	check("compacted", everything)

	cut := telemetry.RangeDeletion{Device: "d2", Sensor: all[0].Sensor, From: blocktest.Epoch + 5, To: blocktest.Epoch + 20}
	for _, request := range [][]byte{machine.Delete([]string{"d1"}, true), machine.DeleteRange(&cut, nil)} {
		if err := l.Request(t.Context(), request); err != nil {
			t.Fatal(err)
		}
	}
	left := func(r store.Record) bool {
		return r.Device != "d1" && (r.Device != cut.Device || r.Sensor != cut.Sensor || r.Time < cut.From || r.Time >= cut.To)
	}
	check("deleted", left)
	l.flush()
	if err := l.files.Delete(t.Context(), 0, l.machine.Deletions(0), l.machine.LatestDeletion()); err != nil {
		t.Fatal(err)
	}
	l.cache = NewCache()
	check("erased", left)
}

func TestChunksEndInsideAFlush(t *testing.T) {
	t.Parallel()
	l, rng := newLeader(t), rand.New(rand.NewPCG(3, 4))
	l.ask(Request{Op: OpCreate, Consumer: "c"})
	for range 20 {
		l.scramble(rng)
	}
	want, _ := l.rest("c", feed.Position{}, 1000)
	l.flush()
	f := l.machine.Feed()
	var got []store.Record
	for at := f.Consumers["c"]; at.Index < f.Durable; {
		c, err := l.fromStore(t.Context(), &f, at, &f.Progress, 7)
		if err != nil || len(c.rows) > 7 {
			t.Fatalf("chunk %+v, %v", c, err)
		}
		got, at = c.take(got, at, f.Last, 1000, l.deletions())
	}
	if !slices.Equal(got, want) {
		t.Errorf("got %d records, want the %d of the log", len(got), len(want))
	}
}

func TestHistoryBeforeTheFirstConsumerIsReplayed(t *testing.T) {
	t.Parallel()
	l, rng, sent := newLeader(t), rand.New(rand.NewPCG(5, 6)), 0
	for i := range 25 {
		if sent += l.scramble(rng); i%10 == 9 {
			l.flush()
		}
	}
	batches, _, err := l.store.ReadFeed(t.Context(), 0, 0, l.machine.Progress().Durable, telemetry.Watermarks{}, 1)
	if err != nil || batches[0].Entries != nil {
		t.Fatalf("a flush without consumers has an entry index, or failed: %v", err)
	}
	l.ask(Request{Op: OpCreate, Consumer: "old", Earliest: true})
	l.ask(Request{Op: OpCreate, Consumer: "new"})
	later := l.scramble(rng)
	first, at := l.rest("old", feed.Position{}, 3)
	if a := l.ask(Request{Op: OpRead, Consumer: "old", Position: at, Limit: 3}); !a.Waiting {
		t.Errorf("entries from before the consumer are read before their flush: %+v", a)
	}
	l.flush()
	second, _ := l.rest("old", at, 3)
	ids := map[string]bool{}
	for _, r := range append(first, second...) {
		ids[r.ID()] = true
	}
	if n := len(first) + len(second); n != sent+later || len(ids) != n {
		t.Errorf("%d records with %d IDs, want %d", n, len(ids), sent+later)
	}
	if got, _ := l.rest("new", feed.Position{}, 3); len(got) != later {
		t.Errorf("the consumer from the latest position has %d records, want %d", len(got), later)
	}
}

func TestOldDuplicatesAreNotDelivered(t *testing.T) {
	t.Parallel()
	l := newLeader(t)
	l.ask(Request{Op: OpCreate, Consumer: "c"})
	message := func(i, received int64) telemetry.Message {
		m := blocktest.Message("d", blocktest.Epoch+i*1e7, float64(i))
		m.Received = blocktest.Epoch + received*1e7
		return m
	}
	for i := range int64(200) { // more than the deduplication window keeps
		l.publish(message(2*i, 2*i))
	}
	_, at := l.rest("c", feed.Position{}, 1000)
	l.publish(message(0, 400), message(1, 400), message(398, 400))
	if a := l.ask(Request{Op: OpRead, Consumer: "c", Position: at, Limit: 10}); len(a.Records) > 0 || !a.Waiting {
		t.Fatalf("before the flush has looked for duplicates: %+v", a)
	}
	l.flush()
	if got, _ := l.rest("c", at, 10); len(got) != 1 || got[0].Value != 1 {
		t.Errorf("got %+v, want only the new reading", got)
	}
}

func TestLagAndLossFollowRetention(t *testing.T) {
	t.Parallel()
	l := newLeader(t)
	l.ask(Request{Op: OpCreate, Consumer: "c"})
	day := 24 * time.Hour.Microseconds()
	for i := range int64(3) {
		m := blocktest.Message("d", blocktest.Epoch+i*day, 1, 2, 3)
		m.Received = m.Time
		if l.publish(m); i < 2 {
			l.flush()
		}
	}
	l.ask(Request{Op: OpCommit, Consumer: "c", Position: l.ask(Request{Op: OpRead, Consumer: "c", Limit: 1}).Position})
	for range 2 { // the second is remembered
		if lag := l.lag("c"); lag.Records != 8 || lag.Oldest != blocktest.Epoch || lag.Dropped {
			t.Fatalf("lag %+v, want 8 records from the first day", lag)
		}
	}
	if a := l.ask(Request{Op: OpAcceptLoss, Consumer: "c"}); a.Problem != 0 {
		t.Fatal("a loss is accepted although nothing is dropped")
	}
	if ok, err := l.files.Expire(t.Context(), 0, time.UnixMicro(blocktest.Epoch).Add(retention+2*time.Hour)); !ok || err != nil {
		t.Fatalf("expired: %v, %v", ok, err)
	}
	l.cache = NewCache()
	if a := l.ask(Request{Op: OpRead, Consumer: "c", Limit: 10}); a.Problem != Dropped {
		t.Errorf("read after retention: %+v", a)
	}
	if lag := l.lag("c"); lag.Records != 6 || lag.Oldest != blocktest.Epoch+day || !lag.Dropped {
		t.Errorf("lag %+v, want a loss and 6 records from the second day", lag)
	}
	l.ask(Request{Op: OpAcceptLoss, Consumer: "c"})
	got, end := l.rest("c", feed.Position{}, 10)
	l.ask(Request{Op: OpCommit, Consumer: "c", Position: end})
	if lag := l.lag("c"); len(got) != 6 || lag.Records != 0 || lag.Oldest != 0 || lag.Dropped {
		t.Errorf("%d records after accepting the loss, then lag %+v", len(got), lag)
	}
}

func TestIdleConsumerLosesNothingToRetention(t *testing.T) {
	t.Parallel()
	l := newLeader(t)
	l.ask(Request{Op: OpCreate, Consumer: "idle"})
	l.ask(Request{Op: OpCreate, Consumer: "behind"})
	l.publish(blocktest.Message("d", blocktest.Epoch, 1))
	_, end := l.rest("idle", feed.Position{}, 10)
	l.ask(Request{Op: OpCommit, Consumer: "idle", Position: end})
	l.publish(blocktest.Message("d", blocktest.Epoch, 1)) // a duplicate: an entry without records
	l.flush()
	l.ask(Request{Op: OpMaintain})
	if ok, err := l.files.Expire(t.Context(), 0, time.UnixMicro(blocktest.Epoch).Add(2*retention)); !ok || err != nil {
		t.Fatalf("expired: %v, %v", ok, err)
	}
	if idle, behind := l.lag("idle"), l.lag("behind"); idle.Dropped || !behind.Dropped {
		t.Errorf("lags %+v and %+v, want a loss only for the second", idle, behind)
	}
}

func TestCursorsOfOtherHistoriesAndEpochsAreRejected(t *testing.T) {
	t.Parallel()
	old, restored := newLeader(t), newLeader(t)
	for _, l := range []*leader{old, restored} {
		l.ask(Request{Op: OpCreate, Consumer: "c"})
		l.publish(blocktest.Message("d", blocktest.Epoch, 1))
	}
	old.elect(2)
	_, shared := old.rest("c", feed.Position{}, 10) // handed out after the histories have parted
	old.publish(blocktest.Message("d", blocktest.Epoch+1, 2))
	_, forked := old.rest("c", shared, 10)
	restored.elect(3)
	for i := range int64(3) {
		restored.publish(blocktest.Message("d", blocktest.Epoch+2+i, 3))
	}
	for _, op := range []Op{OpRead, OpCommit} {
		if a := restored.ask(Request{Op: op, Consumer: "c", Position: forked, Limit: 10}); a.Problem != Forked {
			t.Errorf("operation %d with a forked cursor: %+v", op, a)
		}
	}
	got, end := restored.rest("c", shared, 10)
	if len(got) != 3 {
		t.Errorf("%d records after a cursor that both histories have, want 3", len(got))
	}
	for _, at := range []feed.Position{end, shared} {
		restored.ask(Request{Op: OpCommit, Consumer: "c", Position: at})
	}
	if lag := restored.lag("c"); lag.Records != 0 {
		t.Errorf("an old commit has moved the consumer back: %+v", lag)
	}
	restored.ask(Request{Op: OpSeek, Consumer: "c", Earliest: true})
	if a := restored.ask(Request{Op: OpCommit, Consumer: "c", Position: end}); a.Problem != Stale {
		t.Errorf("a commit from before the seek: %+v", a)
	}
}

func FuzzProtocol(f *testing.F) {
	at := feed.Position{Index: 7, Epoch: 2, Timeline: 9, After: feed.Key{Device: "d", Sensor: "s", Time: -1}}
	f.Add((&Request{Op: OpRead, Consumer: "c", Position: at, Limit: 5, Peek: true}).Append(nil))
	f.Add((&Response{Position: at, Records: []store.Record{{Device: "d"}}, Lags: []Lag{{Consumer: "c", Records: 3}}}).Append(nil))
	f.Fuzz(func(t *testing.T, b []byte) {
		if q, err := ReadRequest(b); err == nil {
			if again, err := ReadRequest(q.Append(nil)); err != nil || again != q {
				t.Errorf("%+v became %+v, %v", q, again, err)
			}
		}
		if a, err := ReadResponse(b); err == nil {
			if again, err := ReadResponse(a.Append(nil)); err != nil || again.Position != a.Position || !reflect.DeepEqual(again.Lags, a.Lags) || len(again.Records) != len(a.Records) {
				t.Errorf("%+v became %+v, %v", a, again, err)
			}
		}
	})
}

func cpuTime() time.Duration {
	var u syscall.Rusage
	syscall.Getrusage(syscall.RUSAGE_SELF, &u)
	return time.Duration(u.Utime.Nano() + u.Stime.Nano())
}

// BenchmarkFeed applies and flushes 100,000 readings of 1,000 devices, and reads them from either source.
func BenchmarkFeed(b *testing.B) {
	const blocks, messages = 500, 50
	readings := float64(blocks * messages * len(blocktest.Typical(0, 0).Readings))
	fill := func(l *leader) {
		for range blocks {
			ms := make([]telemetry.Message, messages)
			for i := range ms {
				n := int(l.seq)*messages + i
				ms[i] = blocktest.Typical(n%1000, n/1000)
				ms[i].Received = ms[i].Time + int64(n%1000)*900 + int64(n*7919%50_000) // overlaps with the next block
			}
			l.publish(ms...)
		}
	}
	run := func(name string, consumer bool, prepare, measure func(*leader)) {
		b.Run(name, func(b *testing.B) {
			var size int64
			var spent time.Duration
			for range b.N {
				b.StopTimer()
				l := newLeader(b)
				if consumer {
					l.ask(Request{Op: OpCreate, Consumer: "c"})
				}
				fill(l)
				prepare(l)
				b.StartTimer()
				began := cpuTime()
				measure(l)
				spent += cpuTime() - began
				size = l.files.Usage().Bytes
			}
			b.ReportMetric(float64(spent)/readings/float64(b.N), "cpu-ns/reading")
			b.ReportMetric(float64(size)/readings, "stored-B/reading")
		})
	}
	nothing, read := func(*leader) {}, func(l *leader) { l.rest("c", feed.Position{}, LimitMax) }
	run("flush-without-consumers", false, nothing, (*leader).flush)
	run("flush-with-consumers", true, nothing, (*leader).flush)
	run("read-log", true, nothing, read)
	run("read-store", true, (*leader).flush, read)
}
