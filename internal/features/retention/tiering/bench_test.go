package tiering

import (
	"cmp"
	"errors"
	"fmt"
	"io"
	"math"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"testing"
	"time"

	"github.com/sluice-iot/sluice/internal/testing/s3test"
	"github.com/sluice-iot/sluice/store"
	"github.com/sluice-iot/sluice/store/parquet"
	"github.com/sluice-iot/sluice/store/scan"
	"github.com/sluice-iot/sluice/telemetry"
)

// TestCostOfADevicesMonth builds the one shard of 24 that a query reads, for two fleet sizes.
func TestCostOfADevicesMonth(t *testing.T) {
	interval, err := time.ParseDuration(os.Getenv("BENCH_TIER"))
	if err != nil {
		t.Skip("run by make bench-tier")
	}
	const shards = 24
	days, err := strconv.Atoi(cmp.Or(os.Getenv("BENCH_TIER_DAYS"), "30"))
	check(t, err)
	server := s3test.StartSeaweed(t)
	for _, fleet := range []int{1000, 10_000} {
		server.Inject(nil)
		w := newWorldAt(t, server)
		w.cluster, w.replicas = fmt.Sprint("fleet-", fleet), w.replicas[:1]
		for range days {
			w.writeDay(fleet/shards, interval)
		}
		check(t, w.reference.Export(t.Context(), 0, store.Range{To: w.index}, func(seg store.Segment, _ io.Reader) error {
			to := w.replicas[0].Path(seg)
			return errors.Join(os.MkdirAll(filepath.Dir(to), 0o700), os.Link(w.reference.Path(seg), to))
		}))
		w.restart()
		began := time.Now()
		for w.replicas[0].Usage().Rows > 0 {
			w.after(5 * day)
		}
		var tiered usage
		tiered.add(w.log.catalog.Load())
		t.Logf("%d devices: %.0f objects, %.2f B/row (local %.2f), tiered in %.0f ns/row, catalog %d B", fleet, tiered.objects, tiered.bytes/tiered.rows,
			float64(w.reference.Usage().Bytes)/tiered.rows, float64(time.Since(began))/tiered.rows, len(w.log.catalog.Load().Append(nil)))
		if tiered.bytes > 1.1*float64(w.reference.Usage().Bytes) {
			t.Error("the objects are larger than the files")
		}
		server.Inject(s3test.Delay(30 * time.Millisecond))
		w.measureQueries(fleet / shards / 2)
	}
}

// writeDay adds four noisy sensors with jittered times to the reference, and compacts it.
func (w *world) writeDay(devices int, interval time.Duration) {
	rng := rand.New(rand.NewPCG(w.index, 0))
	times := make([]int64, 2*time.Hour/interval)
	for range 12 {
		b := &telemetry.Batch{From: w.index, To: w.index + 1, Sensors: []string{"a", "b", "c", "d"}, Rows: make([]telemetry.Row, 0, 4*devices*len(times))}
		for d := range devices {
			b.Devices = append(b.Devices, name(d))
			for i := range times {
				times[i] = w.now.Add(time.Duration(i)*interval).UnixMicro() + 1000*rng.Int64N(100)
			}
			for sensor := range uint32(4) {
				for _, at := range times {
					value := math.Round(200*float64(sensor)+20*rng.NormFloat64()) / 10
					b.Rows = append(b.Rows, telemetry.Row{Device: uint32(d), Sensor: sensor, Time: at, Received: at + at%9973, Value: value})
				}
			}
		}
		_, err := w.reference.Write(w.Context(), b)
		check(w, err)
		w.index, w.now = b.To, w.now.Add(2*time.Hour)
	}
	for more, err := true, error(nil); more; check(w, err) {
		more, err = w.reference.Compact(w.Context(), 0)
	}
}

func (w *world) measureQueries(device int) {
	ctx, q := w.Context(), w.query(device)
	w.measure("readings", func(s *parquet.Store) (n int, _ error) {
		page := q
		for page.Limit = 10_000; ; {
			points, _, err := s.Read(ctx, 0, w.index, page)
			if n += len(points); len(points) < page.Limit {
				return n, err
			}
			page.After = &points[len(points)-1]
		}
	})
	for kind, buckets := range map[string]func(int64) (int64, int64){
		"scan":           nil,
		"hourly buckets": func(at int64) (int64, int64) { return store.HourOf(at), store.HourOf(at) + store.RollupStep },
	} {
		r := &scan.Request{Devices: []string{q.Device}, From: q.From, To: q.To, Buckets: buckets}
		w.measure(kind, func(s *parquet.Store) (n int, err error) {
			err = w.scan(s, r, func(slice *scan.Slice) error {
				for _, series := range slice.Series {
					n += len(series.Times)
					for _, summary := range series.Summaries {
						n += int(summary.Count)
					}
				}
				return nil
			})
			return n, err
		})
	}
	w.measure("feed, first flush", func(s *parquet.Store) (int, error) {
		_, next, err := s.ReadFeed(ctx, 0, 0, w.index, telemetry.Watermarks{}, 1)
		return int(next), err
	})
}

// measure runs a query with an empty cache, and then alternately on local files and from the cache.
func (w *world) measure(kind string, query func(*parquet.Store) (int, error)) {
	const rounds = 9
	w.restart()
	want, err := query(w.reference)
	check(w, err)
	timed := func(s *parquet.Store) time.Duration {
		began := time.Now()
		if got, err := query(s); got != want || err != nil {
			w.Fatalf("%s: got %d, want %d: %v", kind, got, want, err)
		}
		return time.Since(began).Round(10 * time.Microsecond)
	}
	w.server.Requests.Store(0)
	w.server.Bytes.Store(0)
	cold := timed(w.replicas[0].Store)
	var local, cached []time.Duration
	for range rounds {
		local, cached = append(local, timed(w.reference)), append(cached, timed(w.replicas[0].Store))
	}
	slices.Sort(local)
	slices.Sort(cached)
	w.Logf("  %s: %d requests, %.1f MiB and %v uncached; cached %v, local %v: %.2f", kind, w.server.Requests.Load(),
		float64(w.server.Bytes.Load())/(1<<20), cold, cached[rounds/2], local[rounds/2], float64(cached[rounds/2])/float64(local[rounds/2]))
}
