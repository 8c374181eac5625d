package tiering

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"math"
	"math/rand/v2"
	"path/filepath"
	"reflect"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	parquetgo "github.com/parquet-go/parquet-go"

	"github.com/sluice-iot/sluice/internal/lib/alarm"
	"github.com/sluice-iot/sluice/internal/lib/wire"
	"github.com/sluice-iot/sluice/internal/testing/s3test"
	"github.com/sluice-iot/sluice/shard/machine"
	"github.com/sluice-iot/sluice/store"
	"github.com/sluice-iot/sluice/store/bucket"
	"github.com/sluice-iot/sluice/store/parquet"
	"github.com/sluice-iot/sluice/store/rangecache"
	"github.com/sluice-iot/sluice/store/scan"
	"github.com/sluice-iot/sluice/store/tier"
	"github.com/sluice-iot/sluice/telemetry"
)

const (
	day    = 24 * time.Hour
	prefix = "site a/"
)

var (
	quiet = slog.New(slog.DiscardHandler)
	day0  = time.Date(2025, 3, 3, 0, 0, 0, 0, time.UTC)
)

func check(tb testing.TB, err error) {
	tb.Helper()
	if err != nil {
		tb.Fatal(err)
	}
}

// memoryLog implements Catalogs for one shard. Changes pass through their encoding, as in a real log.
type memoryLog struct {
	catalog   atomic.Pointer[tier.Catalog]
	deletions []tier.Deletion
	fail      func() bool
}

func (*memoryLog) Led() []telemetry.ShardID { return []telemetry.ShardID{0} }

func (l *memoryLog) Catalog(context.Context, telemetry.ShardID) (*tier.Catalog, error) {
	return cmp.Or(l.catalog.Load(), &tier.Catalog{}), nil
}

func (l *memoryLog) Deletions(context.Context, telemetry.ShardID) ([]tier.Deletion, error) {
	return l.deletions, nil
}

func (l *memoryLog) Commit(ctx context.Context, id telemetry.ShardID, change *tier.Change) error {
	c, _ := l.Catalog(ctx, id)
	next, err := c.ApplyEncoded(change.Append(nil))
	if err != nil || l.fail != nil && l.fail() {
		return cmp.Or(err, errors.New("not committed"))
	}
	if l.catalog.Store(next); l.fail != nil && l.fail() {
		return errors.New("committed, but the response is lost")
	}
	return nil
}

type noFleet struct{}

func (noFleet) Devices(context.Context, machine.DeviceQuery) ([]machine.Device, error) {
	return nil, nil
}

// world is a shard with two replicas and a bucket, beside a reference store that keeps all its files.
type world struct {
	testing.TB
	server    *s3test.Server
	bucket    *bucket.S3
	log       *memoryLog
	cfg       Config
	cluster   string
	now       time.Time
	index     uint64
	mismatch  error // of the retention
	reference *parquet.Store
	replicas  []*replica
}

type replica struct {
	*parquet.Store
	dir    string
	worker *Worker
}

func newWorld(tb testing.TB) *world { return newWorldAt(tb, s3test.Start(tb)) }

func newWorldAt(tb testing.TB, server *s3test.Server) *world {
	w := &world{TB: tb, server: server, log: &memoryLog{}, cluster: "c1", now: day0}
	w.cfg = Config{Prefix: prefix, URL: "s3://fleet", LocalRetention: 2 * day, EraseAfter: day}
	var err error
	w.bucket, err = bucket.New(bucket.Config{Endpoint: w.server.URL, Bucket: s3test.Bucket, Region: "us-east-1", AccessKey: "key", SecretKey: "secret"})
	check(tb, err)
	w.reference = w.open(parquet.Config{Dir: tb.TempDir()})
	w.replicas = []*replica{{dir: tb.TempDir()}, {dir: tb.TempDir()}}
	w.restart()
	return w
}

func (w *world) open(cfg parquet.Config) *parquet.Store {
	cfg.CompactBytesPerSecond = 1 << 40
	s, err := parquet.Open(quiet, nil, cfg)
	check(w, err)
	w.Cleanup(func() { _ = s.Close() })
	return s
}

func (w *world) cache(dir string) *rangecache.Cache {
	return rangecache.New(quiet, nil, rangecache.Config{Dir: filepath.Join(dir, "cache"), Bytes: 1 << 30, Prefix: prefix}, w.bucket)
}

func (w *world) worker(deps Deps) *Worker {
	deps.Bucket, deps.Fleet = w.bucket, noFleet{}
	deps.Cluster = func() string { return w.cluster }
	deps.Hold = func(context.Context) error { return nil }
	deps.CheckRetention = func(context.Context) error { return w.mismatch }
	worker := New(quiet, nil, w.cfg, deps)
	worker.now, worker.started = func() time.Time { return w.now }, time.Time{}
	return worker
}

// restart opens the replicas with the current configuration and empty caches.
func (w *world) restart() {
	for _, r := range w.replicas {
		if r.Store != nil {
			check(w, r.Close())
		}
		r.Store = w.open(parquet.Config{
			Dir: r.dir, Retention: w.cfg.Retention, Tier: parquet.Tier{Catalog: w.log.Catalog, Objects: w.cache(r.dir)},
			OnDamage: func(_ telemetry.ShardID, r store.Range, why error) { w.Errorf("%v was set aside: %v", r, why) },
		})
		r.worker = w.worker(Deps{Catalogs: w.log, Files: r.Store})
	}
}

// copyOf returns a cluster with a copy of the state, as a restore or a disk snapshot gives it.
func (w *world) copyOf(cluster string) *world {
	c := *w
	c.cluster, c.log = cluster, &memoryLog{deletions: slices.Clone(w.log.deletions)}
	c.log.catalog.Store(tier.ReadCatalog(wire.NewReader(w.log.catalog.Load().Append(nil))))
	c.reference, c.replicas = c.open(parquet.Config{Dir: w.TempDir()}), []*replica{{dir: w.TempDir()}}
	c.restart()
	for to, from := range map[*parquet.Store]*parquet.Store{c.reference: w.reference, c.replicas[0].Store: w.replicas[0].Store} {
		check(w, from.Export(w.Context(), 0, store.Range{To: w.index}, func(seg store.Segment, r io.Reader) error { return to.Install(w.Context(), seg, r) }))
	}
	return &c
}

func (w *world) stores() []*parquet.Store {
	list := []*parquet.Store{w.reference}
	for _, r := range w.replicas {
		list = append(list, r.Store)
	}
	return list
}

func name(device int) string { return fmt.Sprintf("d%06d", device) }

// batch has readings of two sensors for the devices [first, end), a minute apart from a time on.
func (w *world) batch(first, end, perSeries int, at time.Time) *telemetry.Batch {
	b := &telemetry.Batch{From: w.index, To: w.index + 10, Term: 1, Messages: uint64((end - first) * perSeries)}
	for d := first; d < end; d++ {
		b.Devices, b.Sensors = append(b.Devices, name(d)), []string{"a", "b"}
		for i := range 2 * perSeries {
			t := at.Add(time.Duration(i%perSeries) * time.Minute).UnixMicro()
			value := float64(rand.NewPCG(uint64(t), uint64(d)).Uint64() % 1000)
			b.Rows = append(b.Rows, telemetry.Row{Device: uint32(d - first), Sensor: uint32(i / perSeries), Time: t, Received: w.now.UnixMicro(), Value: value})
		}
	}
	return b
}

func (w *world) write(b *telemetry.Batch) {
	for _, s := range w.stores() {
		_, err := s.Write(w.Context(), b)
		check(w, err)
	}
	w.index = b.To
}

const fleetSize = 5

// live writes three flushes on each of some days.
func (w *world) live(days int) {
	for range 3 * days {
		w.now = w.now.Add(4 * time.Hour)
		w.write(w.batch(0, fleetSize, 60, w.now.Add(-time.Hour)))
		w.now = w.now.Add(4 * time.Hour)
	}
}

// try gives a replica a turn as the leader, and lets all evict.
func (w *world) try(leader int) error {
	worker := w.replicas[leader].worker
	worker.round(w.Context())
	for _, r := range w.replicas {
		_, err := r.Evict(w.Context(), 0)
		check(w, err)
	}
	return worker.state(0).failure
}

// after maintains the tier some time later.
func (w *world) after(d time.Duration) {
	w.Helper()
	w.now = w.now.Add(d)
	check(w, w.try(0))
}

// remove applies a deletion to the log and to all local files.
func (w *world) remove(d tier.Deletion) {
	w.write(w.batch(0, 0, 0, w.now))
	d.Index, d.At, d.Received = w.index, w.now.UnixMicro(), w.now.UnixMicro()
	w.log.deletions = append(w.log.deletions, d)
	for _, s := range w.stores() {
		devices := []telemetry.Deletion{{Device: d.Device, Index: d.Index, Received: d.Received}}
		if !d.Whole {
			devices = nil
			check(w, s.DeleteRanges(w.Context(), 0, []telemetry.RangeDeletion{d.RangeDeletion}))
		}
		check(w, s.Delete(w.Context(), 0, devices, w.index))
	}
	w.now = w.now.Add(time.Second)
}

func whole(device int) tier.Deletion { return tier.OfDevice(&telemetry.Deletion{Device: name(device)}) }

// query selects all readings of a device, and hides deleted ones as a shard does.
func (w *world) query(device int) store.Query {
	q := store.Query{Device: name(device), From: math.MinInt64, To: math.MaxInt64, Limit: math.MaxInt}
	for _, d := range w.log.deletions {
		if d.Device == q.Device && d.Whole {
			q.Since = d.Received
		} else if d.Device == q.Device {
			q.Deleted = append(q.Deleted.List(), d.RangeDeletion).Ref()
		}
	}
	return q
}

// same compares an answer of the replicas with that of the reference.
func same[T any](w *world, what string, ask func(*parquet.Store) ([]T, error)) {
	w.Helper()
	want, err := ask(w.reference)
	check(w, err)
	for i, r := range w.replicas {
		if got, err := ask(r.Store); err != nil || len(got)+len(want) > 0 && !reflect.DeepEqual(got, want) {
			w.Fatalf("%s on replica %d: got %d results, want %d equal ones: %v", what, i, len(got), len(want), err)
		}
	}
}

func (w *world) sameReadings(q store.Query) {
	w.Helper()
	same(w, fmt.Sprintf("readings %+v", q), func(s *parquet.Store) ([]store.Point, error) {
		points, _, err := s.Read(w.Context(), 0, w.index, q)
		return points, err
	})
}

func (w *world) sameBuckets() {
	w.Helper()
	for d := range fleetSize {
		q := w.query(d)
		a := store.Aggregate{Device: q.Device, From: q.From, To: q.To, Since: q.Since, Deleted: q.Deleted, StepMicros: tier.Day, Limit: 10_000}
		same(w, "buckets of "+q.Device, func(s *parquet.Store) ([]store.Bucket, error) {
			buckets, _, err := s.Aggregate(w.Context(), 0, w.index, a, nil)
			return buckets, err
		})
	}
}

func (w *world) sameAnswers() {
	w.Helper()
	for d := range fleetSize {
		q := w.query(d)
		w.sameReadings(q)
		q.Desc, q.Limit, q.Sensor, q.To = true, 500, "b", w.now.Add(-day).UnixMicro()
		w.sameReadings(q)
	}
	w.sameBuckets()
}

func (w *world) scan(s *parquet.Store, r *scan.Request, visit func(*scan.Slice) error) error {
	return scan.Merge(w.Context(), r, func(ctx context.Context) ([]scan.Page, func(), error) {
		plan, err := s.PlanScan(ctx, 0, w.index, r, nil)
		return plan.Pages, plan.Release, err
	}, visit)
}

// sameScan compares the sum of each series of some devices.
func (w *world) sameScan(devices int, from, to int64) {
	w.Helper()
	r := &scan.Request{From: from, To: to}
	for d := range devices {
		r.Devices = append(r.Devices, name(d))
	}
	same(w, "scan", func(s *parquet.Store) ([]float64, error) {
		sums := make([]float64, devices)
		return sums, w.scan(s, r, func(slice *scan.Slice) error {
			for _, series := range slice.Series {
				for _, v := range series.Values {
					sums[slice.Device] += v
				}
			}
			return nil
		})
	})
}

func (w *world) sameFeed() {
	w.Helper()
	same(w, "feed", func(s *parquet.Store) (digests [][16]byte, err error) {
		for at := uint64(0); at < w.index && err == nil; {
			var batches []*telemetry.Batch
			batches, at, err = s.ReadFeed(w.Context(), 0, at, w.index, telemetry.Watermarks{}, 1000)
			for _, b := range batches {
				if len(b.Rows) > 0 {
					digests = append(digests, parquet.Digest(b))
				}
			}
		}
		return digests, err
	})
}

// objects returns the files of readings in a folder.
func (w *world) objects(folder string) map[string]string {
	keys, err := w.bucket.List(w.Context(), prefix+tier.Dir(folder, 0)+"0")
	check(w, err)
	all := map[string]string{}
	for _, key := range keys {
		all[key] = w.get(key)
	}
	return all
}

func (w *world) get(key string) string {
	var b strings.Builder
	check(w, w.bucket.Get(w.Context(), key, &b))
	return b.String()
}

func (w *world) put(key, content string) {
	check(w, w.bucket.Put(w.Context(), key, strings.NewReader(content), int64(len(content))))
}

// wantRows reads a folder with another Parquet library, both by listing it and through its manifests.
func (w *world) wantRows(folder string, want uint64) {
	w.Helper()
	objects, rows := w.objects(folder), map[string]uint64{}
	var listed, published uint64
	for key, content := range objects {
		all, err := parquetgo.Read[struct {
			Device string `parquet:"device_id"`
		}](strings.NewReader(content), int64(len(content)))
		check(w, err)
		rows["s3://fleet/"+key+"\n"] = uint64(len(all))
		listed += uint64(len(all))
	}
	manifests, err := w.bucket.List(w.Context(), prefix+folder+"/tables/readings/")
	check(w, err)
	for _, key := range manifests {
		for url := range strings.Lines(w.get(key)) {
			if published += rows[url]; rows[url] == 0 {
				w.Errorf("%s lists %q, which has no rows", key, url)
			}
		}
	}
	if listed != want || published != want {
		w.Fatalf("%d objects have %d rows, and the manifests %d, want %d", len(objects), listed, published, want)
	}
}

func (w *world) wantAlarm(code alarm.Code, text string) {
	w.Helper()
	list := w.replicas[0].worker.Alarms()
	if code == "" && len(list) > 0 || code != "" && !slices.ContainsFunc(list, func(a alarm.Alarm) bool { return a.Code == code && strings.Contains(fmt.Sprint(a), text) }) {
		w.Fatalf("got alarms %v, want %q with %q", list, code, text)
	}
}

func (w *world) wantEvicted() {
	w.Helper()
	for i, r := range w.replicas {
		if rows := r.Usage().Rows; rows > 0 {
			w.Fatalf("replica %d still has %d rows: %+v", i, rows, r.Segments(0))
		}
	}
}

func (w *world) key(object int) string { return prefix + w.log.catalog.Load().Objects[object].Key() }
