package tiering

import (
	"errors"
	"fmt"
	"maps"
	"math"
	"math/rand/v2"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/sluice-iot/sluice/internal/lib/alarm"
	"github.com/sluice-iot/sluice/internal/testing/s3test"
	"github.com/sluice-iot/sluice/internal/testing/testenv"
	"github.com/sluice-iot/sluice/store"
	"github.com/sluice-iot/sluice/store/alertquery"
	"github.com/sluice-iot/sluice/store/archive"
	"github.com/sluice-iot/sluice/store/parquet"
	"github.com/sluice-iot/sluice/store/tier"
	"github.com/sluice-iot/sluice/telemetry"
)

const dayRows = 3 * fleetSize * 120

func TestOldFilesLeaveTheReplicasAndAnswersStay(t *testing.T) {
	t.Parallel()
	w := newWorld(t)
	first := w.batch(0, 1, 1, day0)
	first.Anomalies = []telemetry.Anomaly{{ID: "0-1-0", Device: name(0), Sensor: "a", Opened: day0.UnixMicro(), Closed: day0.UnixMicro() + 1}}
	w.write(first)
	w.live(6)
	w.after(2 * time.Hour)
	w.restart()
	if local := w.replicas[1].Usage().Rows; local != 2*dayRows {
		t.Errorf("%d local rows, want those of two days", local)
	}
	w.wantRows("c1", 6*dayRows+2)
	w.sameAnswers()
	w.sameFeed()
	w.sameScan(fleetSize, math.MinInt64, math.MaxInt64)
	alerts, err := w.replicas[1].Alerts(t.Context(), 0, w.index, alertquery.All(10), nil)
	if len(alerts) != 1 || err != nil {
		t.Errorf("got alerts %v, %v", alerts, err)
	}
	before := w.server.Requests.Load()
	w.sameAnswers()
	copied := w.copyOf("c1")
	if n := w.server.Requests.Load() - before; n != 0 {
		t.Errorf("%d requests for cached data and a new replica", n)
	}
	copied.sameAnswers()
	w.wantAlarm("", "")
}

// Replicas compact and roll up at different times, leaders change, and any request or commit can fail after taking effect.
func TestRandomHistoriesMatchALocalStore(t *testing.T) {
	for seed := range uint64(12) {
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			t.Parallel()
			w, rng, rules := newWorld(t), rand.New(rand.NewPCG(seed, 0)), seed%3 == 0
			for range 80 {
				w.randomStep(rng, rules)
			}
			w.after(5 * day)
			w.after(0)
			w.sameBuckets()
			w.wantEvicted()
			w.wantAlarm("", "")
			if !rules {
				w.sameAnswers()
				w.sameFeed()
				w.wantRows("c1", w.reference.Usage().Rows)
			}
		})
	}
}

func (w *world) expiry(keep time.Duration) *store.Expiry {
	only := store.Schedule{Other: store.Forever, Sensors: map[string]store.Keep{"a": store.Keep(keep)}}
	return &store.Expiry{Now: w.now.UnixMicro(), ReceivedBefore: w.now.UnixMicro(), Schedules: []store.Schedule{only}, Version: 1}
}

func (w *world) randomStep(rng *rand.Rand, rules bool) {
	leader, d := rng.IntN(2), rng.IntN(fleetSize)
	r := w.replicas[leader]
	w.now = w.now.Add(time.Duration(1+rng.IntN(6)) * time.Hour)
	var err error
	switch rng.IntN(14) {
	case 0:
		w.write(w.batch(0, 0, 0, w.now))
	case 1:
		w.write(w.batch(d, d+1, 3, w.now.Add(time.Duration(rng.Int64N(1e14)-5e13)*time.Microsecond)))
	case 2:
		w.remove(whole(d))
	case 3:
		from := day0.UnixMicro() + rng.Int64N(8)*tier.Day
		w.remove(tier.Deletion{RangeDeletion: telemetry.RangeDeletion{Device: name(d), Sensor: "b", From: from, To: from + tier.Day}})
	case 4, 5:
		_, err = r.Compact(w.Context(), 0)
	case 6:
		w.restart()
	case 7:
		if rules {
			_, local := r.ApplyRules(w.Context(), 0, w.expiry(time.Hour), w.index, 0)
			_, tiered := r.worker.ApplyRules(w.Context(), 0, w.expiry(time.Hour), w.index, 0)
			err = errors.Join(local, tiered)
		}
	case 8, 9, 10:
		w.failOnce(rng.Int64N(40))
		_ = w.try(leader)
		w.failOnce(-1)
		if w.sameBuckets(); !rules {
			w.sameAnswers()
		}
	default:
		w.write(w.batch(0, fleetSize, 20, w.now.Add(-20*time.Minute)))
	}
	check(w, err)
}

// failOnce fails the nth request or commit from now on. A request takes effect first.
func (w *world) failOnce(nth int64) {
	var count atomic.Int64
	fail := func() bool { return count.Add(1) == nth }
	w.log.fail = fail
	w.server.Inject(func(out http.ResponseWriter, r *http.Request, next http.Handler) {
		if fail() {
			next.ServeHTTP(httptest.NewRecorder(), r)
			s3test.Refuse("", http.StatusForbidden, "AccessDenied")(out, r, next)
		} else {
			next.ServeHTTP(out, r)
		}
	})
}

func TestBucketFaultsAreNamedAndSpareLocalQueries(t *testing.T) {
	edit := func(change func(string) string) func(*world) {
		return func(w *world) { w.put(w.key(0), change(w.get(w.key(0)))) }
	}
	inject := func(f s3test.Fault) func(*world) { return func(w *world) { w.server.Inject(f) } }
	for cause, fault := range map[string]func(*world){
		"SlowDown":           inject(s3test.Refuse("", 503, "SlowDown")),
		"AccessDenied":       inject(s3test.Refuse("", 403, "AccessDenied")),
		"InvalidObjectState": inject(s3test.Refuse("", 403, "InvalidObjectState")),
		"did not respond":    inject(s3test.Delay(time.Hour)),
		"range requests": inject(func(out http.ResponseWriter, r *http.Request, next http.Handler) {
			r.Header.Del("Range")
			next.ServeHTTP(out, r)
		}),
		"NoSuchKey":      func(w *world) { check(w, w.bucket.Remove(w.Context(), w.key(0))) },
		"checksum":       edit(func(s string) string { return s[:100] + "????" + s[104:] }),
		"magic bytes":    edit(func(s string) string { return s[:len(s)/2] }),
		"different file": func(w *world) { w.put(w.key(0), w.get(w.key(1))) },
	} {
		t.Run(cause, func(t *testing.T) {
			t.Parallel()
			w := newWorld(t)
			old := w.batch(0, 2000, 60, day0.Add(-time.Hour))
			w.write(old)
			w.write(w.batch(1, 2, 5, time.Unix(0, 0)))
			w.write(w.batch(2, 3, 5, day0.AddDate(74, 0, 0)))
			w.live(4)
			w.after(2 * time.Hour)
			fault(w)
			points, _, err := w.replicas[0].Read(t.Context(), 0, w.index, w.query(0))
			if len(points) > 0 || !errors.Is(err, store.ErrUnavailable) || !strings.Contains(err.Error(), cause) {
				t.Errorf("got %d points and %v", len(points), err)
			}
			old.From = w.index
			if _, err := w.replicas[0].Known(t.Context(), old); err != nil {
				t.Errorf("a flush would wait: %v", err)
			}
			before, latest := w.server.Requests.Load(), w.query(1)
			latest.Desc, latest.Limit = true, 100
			w.sameReadings(latest)
			w.sameScan(fleetSize, w.now.Add(-day).UnixMicro(), w.now.UnixMicro())
			if n := w.server.Requests.Load() - before; n != 0 {
				t.Errorf("%d requests for local data", n)
			}
		})
	}
}

func TestDatabaseLearnsOfAFailedLookup(t *testing.T) {
	t.Parallel()
	w := newWorld(t)
	w.write(w.batch(0, 3, 60, day0))
	w.after(5 * day)
	files := w.open(parquet.Config{Dir: t.TempDir(), Tier: parquet.Tier{Catalog: w.log.Catalog, Objects: w.cache(t.TempDir()), Only: true}})
	w.server.Inject(s3test.Refuse("", 403, "AccessDenied"))
	resent := w.batch(0, 3, 60, day0)
	resent.From = 0
	for range 2 { // the second falls into the pause after a failure
		if _, err := files.Known(t.Context(), resent); err == nil {
			t.Error("resent readings count as new")
		}
	}
}

func TestUnusableCacheOnlyCostsRequests(t *testing.T) {
	t.Parallel()
	w := newWorld(t)
	w.live(2)
	w.after(5 * day)
	check(t, os.WriteFile(filepath.Join(w.replicas[1].dir, "cache"), nil, 0o600))
	w.sameAnswers()
	cached, _ := filepath.Glob(filepath.Join(w.replicas[0].dir, "cache/*/*"))
	check(t, errors.Join(os.Remove(cached[0]), os.WriteFile(cached[1], make([]byte, 1<<20), 0o600)))
	w.sameAnswers()
}

func TestFilesStayUntilTheirCopyIsVerified(t *testing.T) {
	t.Parallel()
	w := newWorld(t)
	w.live(2)
	w.after(2 * time.Hour)
	w.put(w.key(0), strings.Repeat("?", len(w.get(w.key(0)))))
	check(t, w.bucket.Remove(t.Context(), w.key(1)))
	w.server.Inject(s3test.Refuse(http.MethodPut, 403, "AccessDenied"))
	w.now = w.now.Add(5 * day)
	if err := errors.Join(w.try(0), w.try(0)); err == nil || w.replicas[1].Usage().Rows != 2*dayRows {
		t.Fatalf("files were evicted: %v", err)
	}
	w.wantAlarm(alarm.TierFailing, "AccessDenied")
	w.server.Inject(nil)
	w.after(0)
	w.wantEvicted()
	w.sameAnswers()
	w.wantAlarm("", "")
}

func TestLostObjectFailsQueriesUntilItIsRestoredOrGivenUp(t *testing.T) {
	t.Parallel()
	w := newWorld(t)
	w.live(3)
	w.after(5 * day)
	good := w.get(w.key(1))
	w.put(w.key(1), good[:100]+"????"+good[104:])
	_, _, _ = w.replicas[0].Read(t.Context(), 0, w.index, w.query(0))
	w.after(0)
	w.wantAlarm(alarm.TierObjectLost, "damaged")
	w.put(w.key(1), good)
	w.after(0)
	w.wantAlarm("", "")
	w.sameAnswers()

	check(t, w.bucket.Remove(t.Context(), w.key(1)))
	w.after(0)
	w.wantAlarm(alarm.TierObjectLost, "missing")
	w.cfg.AcceptLoss = []string{"c1/"}
	w.restart()
	w.after(0)
	w.wantAlarm("", "")
	w.wantRows("c1", 2*dayRows)
}

func TestResentReadingsEnterTheTierOnceAndCorrectionsStay(t *testing.T) {
	t.Parallel()
	w := newWorld(t)
	w.write(w.batch(0, 3, 60, day0))
	w.after(5 * day)
	if known, err := w.replicas[0].Known(t.Context(), w.batch(0, 3, 60, day0)); err != nil || slices.Contains(known, false) {
		t.Errorf("a flush does not recognize tiered readings: %v", err)
	}
	w.remove(whole(1))
	w.remove(tier.Deletion{RangeDeletion: telemetry.RangeDeletion{Device: name(2), Sensor: "a", To: math.MaxInt64}})
	w.write(w.batch(0, 3, 61, day0)) // as during an outage of the bucket
	w.write(w.batch(0, 3, 61, day0))
	w.sameAnswers()
	w.after(5 * day)
	w.sameAnswers()
	w.wantRows("c1", 3*2*61)
}

func TestDeletionsRulesAndRetentionReachTheBucket(t *testing.T) {
	t.Parallel()
	w := newWorld(t)
	w.cfg.Retention = 20 * day
	w.restart()
	w.live(4)
	w.after(5 * day)
	w.remove(whole(0))
	w.after(23 * time.Hour)
	w.sameAnswers()
	w.wantRows("c1", 4*dayRows)
	w.after(time.Hour)
	w.wantRows("c1", 4*dayRows*4/5)

	for _, want := range []uint64{4 * dayRows * 2 / 5, 0} {
		if rows, err := w.replicas[0].worker.ApplyRules(t.Context(), 0, w.expiry(day), w.index, 0); rows != want || err != nil {
			t.Fatalf("%d rows expired, want %d: %v", rows, want, err)
		}
	}
	w.sameBuckets()

	w.live(1)
	w.server.Inject(s3test.Refuse(http.MethodDelete, 403, "AccessDenied"))
	w.now = day0.Add(24 * day)
	w.mismatch = errors.New("another node keeps more")
	if err := w.try(0); !errors.Is(err, w.mismatch) || len(w.log.catalog.Load().Objects) != 5 {
		t.Fatalf("objects have expired: %v", err)
	}
	w.mismatch = nil
	_, _ = w.try(0), w.try(0)
	w.wantAlarm(alarm.TierFailing, "remove c1/")
	w.wantEvicted()
	w.server.Inject(nil)
	w.after(0)
	w.wantRows("c1", dayRows)
}

func TestCopyOfAClusterLeavesItsObjectsAlone(t *testing.T) {
	for cluster, folder := range map[string]string{"restored": "restored", "c1": "c1-2"} {
		t.Run(folder, func(t *testing.T) {
			t.Parallel()
			w := newWorld(t)
			w.live(4)
			w.after(5 * day)
			objects, c := w.objects("c1"), w.copyOf(cluster)
			c.cfg.Retention, c.cfg.EraseAfter, c.cfg.TakeOver = 8*day, 0, []string{"c1"}
			c.restart()
			c.replicas[0].worker.started = c.now
			c.remove(whole(0))
			for range 5 {
				c.after(5 * time.Minute)
				w.after(5 * time.Minute)
			}
			if !maps.Equal(objects, w.objects("c1")) {
				t.Fatal("the objects of the original have changed")
			}
			w.wantAlarm("", "")
			c.wantAlarm(alarm.TierShared, "folder c1 ")
			c.wantRows(folder, 3*dayRows*4/5)

			c.after(time.Hour) // the original has stopped
			c.wantAlarm("", "")
			if left := c.objects("c1"); len(left) > 0 {
				t.Errorf("%d replaced objects remain after the takeover", len(left))
			}
		})
	}
}

func TestRestoredClusterReadsObjectsThatWereRewrittenSince(t *testing.T) {
	t.Parallel()
	w := newWorld(t)
	w.live(30)
	w.after(5 * day)
	c := w.copyOf("restored")
	w.remove(whole(4))
	w.after(day)
	c.sameReadings(c.query(0))
	c.restart()
	c.sameScan(4, math.MinInt64, math.MaxInt64)
}

func TestRestoreKeepsLocalRowsThatTheOriginalHasDeleted(t *testing.T) {
	t.Parallel()
	w := newWorld(t)
	w.live(2)
	w.after(2 * time.Hour)
	c := w.copyOf("restored")
	w.remove(whole(4))
	w.after(day)
	c.after(5 * day)
	c.wantEvicted()
	c.sameAnswers()
}

func TestExistingArchiveIsAdoptedInPlace(t *testing.T) {
	t.Parallel()
	w := newWorld(t)
	w.cfg.Retention = 10 * day
	w.restart()
	w.live(14)
	plain, err := archive.New(quiet, nil, archive.Config{
		Prefix: func() string { return prefix + "c1/" }, Leads: func(telemetry.ShardID) bool { return true },
	}, w.replicas[0], w.bucket)
	check(t, err)
	check(t, plain.Round(t.Context(), w.now.Add(day)))
	archived := w.objects("c1")
	for _, r := range w.replicas {
		_, compacted := r.Compact(t.Context(), 0)
		_, expired := r.Expire(t.Context(), 0, w.now)
		check(t, errors.Join(compacted, expired))
	}
	w.after(2 * time.Hour)
	if !maps.Equal(archived, w.objects("c1")) || len(w.log.catalog.Load().Objects) != 30 {
		t.Fatal("the archive has changed, or expired objects were adopted")
	}

	// Two leaders have archived overlapping ranges.
	for _, r := range []store.Range{{From: 0, To: 20}, {From: 10, To: 30}} {
		d, err := w.reference.Pack(t.Context(), 0, r)
		check(t, err)
		check(t, w.bucket.Put(t.Context(), prefix+tier.Dir("c1", 0)+parquet.Name(r), d.Reader(), d.Segment().Bytes))
		d.Close()
	}
	for _, key := range slices.Sorted(maps.Keys(archived))[:3] {
		check(t, w.bucket.Remove(t.Context(), key))
	}
	w.cfg.Retention = 0
	w.restart()
	w.after(5 * day)
	w.wantEvicted()
	w.sameAnswers()
	w.sameFeed()
	w.wantRows("c1", 14*dayRows)
}

func TestLargeFleetWithARandomClock(t *testing.T) {
	testenv.Long(t)
	t.Parallel()
	const devices, days = 100_000, 3
	w := newWorld(t)
	w.replicas = w.replicas[:1]
	rng := rand.New(rand.NewPCG(1, 1))
	for range 3 * days {
		w.write(w.batch(0, devices, 1, w.now))
		for range 5 {
			w.write(w.batch(77, 78, 1, time.UnixMicro(rng.Int64N(9e15))))
		}
		w.now = w.now.Add(8 * time.Hour)
	}
	w.after(5 * day)
	w.wantEvicted()
	w.server.Requests.Store(0)
	recent := w.query(50_000)
	recent.From = w.now.Add(-day).UnixMicro()
	w.sameReadings(recent)
	if n := w.server.Requests.Load(); n != 0 {
		t.Errorf("%d requests for a period in which only another device has readings", n)
	}
	w.sameReadings(w.query(50_000))
	if n := w.server.Requests.Load(); n > 2*days {
		t.Errorf("%d requests for %d days", n, days)
	}
	w.sameReadings(w.query(77))
	w.sameScan(devices, math.MinInt64, math.MaxInt64)
	w.sameFeed()
}

func TestFormerLeaderDoesNotReportItsFailures(t *testing.T) {
	t.Parallel()
	w := newWorld(t)
	worker := w.replicas[0].worker
	leads := true
	worker.Catalogs = Database{Leads: func() bool { return leads }}
	for range 2 {
		worker.report(0, errors.New("shard 2 has no leader"))
	}
	w.wantAlarm(alarm.TierFailing, "no leader")
	leads = false
	w.wantAlarm("", "")
}
