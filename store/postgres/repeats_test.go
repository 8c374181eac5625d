package postgres

import (
	"bytes"
	"context"
	"math"
	"math/rand/v2"
	"sync"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"

	"github.com/sluice-iot/sluice/anomaly"
	"github.com/sluice-iot/sluice/internal/features/components"
	"github.com/sluice-iot/sluice/internal/testing/blocktest"
	"github.com/sluice-iot/sluice/shard/flush"
	"github.com/sluice-iot/sluice/shard/machine"
	"github.com/sluice-iot/sluice/shard/query"
	"github.com/sluice-iot/sluice/shard/query/devicescan"
	"github.com/sluice-iot/sluice/store"
	"github.com/sluice-iot/sluice/store/scan"
	"github.com/sluice-iot/sluice/store/scan/scantest"
	"github.com/sluice-iot/sluice/telemetry"
	"github.com/sluice-iot/sluice/telemetry/block"
)

// leader is the leader of a shard without raft. It flushes to a database all the time.
type leader struct {
	t       *testing.T
	db      *DB
	mu      sync.Mutex // over the log
	log     [][]byte   // entry i has index i + 1
	machine *machine.Machine
	flusher *flush.Flusher
	stop    func()
	seq     uint64
}

func (l *leader) Data(index, _ uint64) ([]byte, error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.log[index-1], nil
}

func (*leader) Holds(uint64, uint64) (uint64, bool) { return 1, true }

func (l *leader) Leading() uint64 { return 1 }

func (l *leader) Call(_ context.Context, data []byte) (any, error) {
	l.mu.Lock()
	l.log = append(l.log, data)
	index := uint64(len(l.log))
	answers := make([]any, 1)
	l.mu.Unlock() // the machine may read the log
	l.machine.Apply([]machine.Entry{{Index: index, Term: 1, Data: data}}, answers)
	l.flusher.Wake()
	return answers[0], nil
}

// start begins with a snapshot, or with nothing.
func (l *leader) start(snapshot *bytes.Buffer) {
	l.machine = machine.New(machine.Config{Shard: 3, Detector: anomaly.New(anomaly.DefaultParams()), Features: components.New, Log: l})
	if snapshot != nil {
		if _, err := l.machine.Restore(snapshot, func(uint64) {}); err != nil {
			l.t.Fatal(err)
		}
	}
	node := flush.New(quiet(), nil, flush.Config{Interval: time.Millisecond, RowsMax: 100, AtOnce: 2, GapAfter: time.Millisecond}, nil, l.db)
	l.flusher = node.Flusher(3, l.machine, l)
	ctx, cancel := context.WithCancel(context.Background())
	var running sync.WaitGroup
	running.Go(func() { l.flusher.Run(ctx) })
	l.stop = func() { cancel(); running.Wait() }
}

func (l *leader) send(ms []telemetry.Message) {
	for len(ms) > 0 {
		n := min(len(ms), 30)
		l.seq++
		data := blocktest.Encode(l.t, block.Header{Origin: "n0.00000001", Epoch: 1, Seq: l.seq, Shard: 3}, ms[:n]...)
		if _, err := l.Call(l.t.Context(), data); err != nil {
			l.t.Fatal(err)
		}
		ms = ms[n:]
	}
}

// TestWhatIsSentAgainIsOneRow: whichever lane each of the readings takes, and whatever waits for its turn when the
// question comes.
func TestWhatIsSentAgainIsOneRow(t *testing.T) {
	t.Parallel()
	s := server(t)
	for seed := range uint64(2) {
		url := s.Database(t)
		l, rnd := &leader{t: t, db: open(t, config(url))}, rand.New(rand.NewPCG(seed, 2))
		l.start(nil)
		if answer, err := l.Call(t.Context(), machine.FeatureEntry(machine.FeatureLevel)); answer != nil || err != nil {
			t.Fatal(answer, err)
		}
		d := blocktest.NewForgetful("pump", seed)
		check := func(step int) {
			t.Helper()
			u := query.New(3, l.machine, nil, untiered{l.db})
			scantest.Compare(t, u, devicescan.Source(u.Readings), scan.Request{Devices: []string{"pump"}, To: math.MaxInt64})
			points, err := u.Readings(t.Context(), blocktest.All(d.Device))
			if err != nil {
				t.Fatal(err)
			}
			buckets, err := u.Buckets(t.Context(), d.Minutes())
			if err != nil {
				t.Fatal(err)
			}
			if err := d.Check(points, buckets); err != nil {
				t.Fatalf("seed %d step %d: %v", seed, step, err)
			}
		}
		for step := range 40 {
			l.send(d.Next())
			if rnd.IntN(3) == 0 {
				check(step)
			}
			if rnd.IntN(8) == 0 {
				l.stop()
				var snap bytes.Buffer
				v := l.machine.Snapshot()
				if _, err := v.Write(&snap); err != nil {
					t.Fatal(err)
				}
				v.Release()
				l.start(&snap)
			}
		}
		for end := time.Now().Add(time.Minute); ; time.Sleep(10 * time.Millisecond) {
			l.flusher.Wake()
			p := l.machine.Progress()
			if p.Rows[telemetry.LaneLive]+p.Rows[telemetry.LaneLate]+p.GapRows == 0 {
				break
			}
			if time.Now().After(end) {
				t.Fatalf("seed %d: still waiting: %+v", seed, p)
			}
		}
		check(40)
		l.stop()
		if rows := one[int](t, url, "select count(*) from telemetry"); rows != d.Readings() {
			t.Errorf("seed %d: %d rows, want %d", seed, rows, d.Readings())
		}
		if n := l.machine.Counts(); n.Applied != n.Flushed || n.Repeats == 0 {
			t.Errorf("seed %d: %+v", seed, n)
		}
	}
}

// TestLanesDoNotBothStoreAReading that a device has sent again, while the other lane's is not committed yet.
func TestLanesDoNotBothStoreAReading(t *testing.T) {
	s := server(t)
	url := s.Database(t)
	s.Exec(t, url, "do $$ begin execute format('alter database %I set default_transaction_isolation = %L', current_database(), 'repeatable read'); end $$")
	db := open(t, config(url))
	b := published(1)
	b.From = 0
	b.Rows[0].Again = true
	eventually(t, "the tables are there", func() bool { _, err := db.Watermarks(t.Context(), b.Shard); return err == nil })
	other, err := pgx.Connect(t.Context(), url)
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = other.Close(context.Background()) }()
	row := &b.Rows[0]
	for _, do := range []struct {
		sql  string
		args []any
	}{
		{sql: "begin"},
		{"select pg_advisory_xact_lock($1, $2)", []any{lockStored, int32(b.Shard)}},
		{"insert into telemetry (time, device_id, sensor, value, score, received, quality) values ($1, $2, $3, $4, 0, $1, 0)",
			[]any{time.UnixMicro(row.Time), b.Devices[row.Device], b.Sensors[row.Sensor], row.Value}},
	} {
		if _, err := other.Exec(t.Context(), do.sql, do.args...); err != nil {
			t.Fatal(err)
		}
	}
	done := make(chan error, 1)
	go func() { done <- db.Write(t.Context(), b) }()
	eventually(t, "the second lane waits", func() bool {
		return one[int64](t, url, "select count(*) from pg_locks where locktype = 'advisory' and not granted") == 1
	})
	if _, err := other.Exec(t.Context(), "commit"); err != nil {
		t.Fatal(err)
	}
	if err := <-done; err != nil {
		t.Fatal(err)
	}
	if rows := one[int64](t, url, "select count(*) from telemetry where device_id = 'pump'"); rows != 1 {
		t.Errorf("%d rows of one reading", rows)
	}
}

// untiered is a database whose tier has no objects.
type untiered struct{ *DB }

func (untiered) ReadTier(context.Context, store.Query) ([]store.Point, error) { return nil, nil }

func (untiered) PlanTier(context.Context, *scan.Request, scan.Deletions) (scan.Stored, error) {
	return scan.Stored{Release: func() {}}, nil
}
