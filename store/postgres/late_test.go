package postgres

import (
	"context"
	"errors"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/sluice-iot/sluice/store"
	"github.com/sluice-iot/sluice/store/tier"
	"github.com/sluice-iot/sluice/telemetry"
)

const (
	selectHourly        = "select sum(count) from telemetry_1h"
	selectInvalidations = "select count(*) from _timescaledb_catalog.continuous_aggs_hypertable_invalidation_log"
)

func TestLateReadingsInvalidateNothingWithoutAWindow(t *testing.T) {
	t.Parallel()
	url := ownedDatabase(t)
	f := &flushes{t: t, db: open(t, adaptive(url))}
	now := time.Now().UnixMicro()
	for _, age := range []int64{6 * hour, 4 * hour, 40 * minute, 5 * minute} {
		f.add(busy(now - age))
	}
	maintain(t, url, 0)
	for name, add := range map[string]func(){
		"a stored hour":   func() { f.addLate(now - 6*hour + 1) },
		"an empty hour":   func() { f.addLate(now - 5*hour) },
		"a stored minute": func() { f.addLate(now - 40*minute + 1) },
		"a slow clock":    func() { f.add(fleet(5, 0, 0, 1, 1, now-5*minute+1)) },
	} {
		add()
		f.check(url)
		ask[int](t, url, "call sluice_aggregate(0, null)")
		if n := one[int](t, url, selectInvalidations); n > 0 {
			t.Fatalf("%s: %d invalidations", name, n)
		}
		checkAggregates(t, url)
	}
	f.addLate(now - 3*hour) // the refresh has found this hour empty
	maintain(t, url, 0)
	ask[int](t, url, "call refresh_continuous_aggregate('telemetry_1h', null, null)")
	checkAggregates(t, url)
}

func expiryAfter(keep time.Duration) *store.Expiry {
	now := time.Now().UnixMicro()
	return &store.Expiry{Now: now, ReceivedBefore: now, Schedules: []store.Schedule{{Other: store.Keep(keep)}}}
}

func TestHoursOutliveARetentionRule(t *testing.T) {
	t.Parallel()
	for name, setup := range map[string]string{
		"default":       "select",
		"own aggregate": "create materialized view mine with (timescaledb.continuous) as select time_bucket('1 hour', time), count(*) from telemetry group by 1",
	} {
		t.Run(name, func(t *testing.T) {
			url := ownedDatabase(t)
			f := &flushes{t: t, db: open(t, adaptive(url))}
			start := store.HourOf(time.Now().Add(-20 * day).UnixMicro())
			f.add(fleet(5, 0, 0, 20, 5, start))
			session(t, url, setup)
			maintain(t, url, 0)
			if n, err := f.db.ApplyRules(t.Context(), expiryAfter(10*day)); n != 400 || err != nil {
				t.Fatalf("%d readings have expired, want 400: %v", n, err)
			}
			f.db.Close()
			f.db = open(t, adaptive(url)) // a start sets the policies
			f.addLate(start + minute)
			f.add(fleet(5, 0, 0, 30, 1, start+2*minute)) // a backlog, which invalidates the hour
			maintain(t, url, 0)
			if got, want := one[int](t, url, selectHourly), 400+32+120; got != want {
				t.Errorf("the hours count %d readings, want %d", got, want)
			}
			if got := countBuckets(t, f.db, "sensor-00001", hour); got != 28 {
				t.Errorf("the buckets of a device count %d readings, want 28", got)
			}
		})
	}
}

func TestLargeFleetStoresMinutesOnlyIfTheyAreNeeded(t *testing.T) {
	t.Parallel()
	const active = "select active::text from sluice_refresh_policies() where view = 'telemetry_1m'"
	for name, need := range map[string]func(t *testing.T, f *flushes, admin, url string){
		"rule": func(t *testing.T, f *flushes, admin, _ string) {
			ask[bool](t, admin, "select _timescaledb_functions.restart_background_workers()")
			eventually(t, "the scheduler runs", func() bool { return ask[bool](t, admin, selectScheduler)[0] })
			if n, err := f.db.ApplyRules(t.Context(), expiryAfter(day)); n == 0 || err != nil {
				t.Fatalf("%d readings have expired: %v", n, err)
			}
		},
		"retention": func(t *testing.T, _ *flushes, _, url string) {
			cfg := adaptive(url)
			cfg.Retention = 30 * day
			openOne(t, cfg)
		},
		"own aggregate": func(t *testing.T, _ *flushes, _, url string) {
			session(t, url, "create materialized view mine with (timescaledb.continuous) as select time_bucket('5 minutes', time), sum(count) from telemetry_1m group by 1",
				"call sluice_aggregate(0, null)")
		},
	} {
		t.Run(name, func(t *testing.T) {
			url := ownedDatabase(t)
			f := &flushes{t: t, db: open(t, adaptive(url))}
			setRate(t, f.db, 40_000)
			ask[int](t, url, "call sluice_aggregate(0, null)")
			f.add(busy(time.Now().Add(-3 * day).UnixMicro()))
			checkAggregates(t, url)
			if got, alarms := one[string](t, url, active), alarmsAt(t, f.db, &monitor{}, time.Now()); got != "false" || strings.Contains(alarms, "telemetry_1m") {
				t.Fatalf("the policy is active: %s, with the alarms %q", got, alarms)
			}
			need(t, f, asAdmin(t, url), url)
			if got, n := one[string](t, url, active), one[int](t, url, "select sum(count) from telemetry_1m"); got != "true" || n != 1200 {
				t.Errorf("the policy is active: %s, and the minutes count %d readings, want true and 1200", got, n)
			}
		})
	}
}

func TestResendDuringAnOutageOfTheTierCountsOnce(t *testing.T) {
	t.Parallel()
	url := timescale(t)
	var down atomic.Bool
	cfg := adaptive(url)
	cfg.Conns = 1
	cfg.LocalRetention = day
	cfg.KnownInTier = func(_ context.Context, b *telemetry.Batch) (known []bool, err error) {
		if down.Load() {
			return nil, errors.New("the bucket is down")
		}
		for _, r := range b.Rows {
			known = append(known, r.Time < hour0+50_000_000)
		}
		return known, nil
	}
	f := &flushes{t: t, db: open(t, cfg)}
	const cutoff = hour0 + 1000*hour
	f.add(fleet(5, 0, 0, 3, 50, hour0))
	ask[int](t, url, "call sluice_aggregate(0, null)")
	periods, _ := exportAll(t, f.db, cutoff)
	change := &tier.Change{Progress: tier.Progress{Horizon: periods[0].To}}
	if err := errors.Join(f.db.ChangeTier(t.Context(), change), f.db.DropPeriod(t.Context(), periods[0], 1)); err != nil {
		t.Fatal(err)
	}
	down.Store(true)
	f.resend(fleet(5, 0, 0, 3, 60, hour0))
	if periods, _ = exportAll(t, f.db, cutoff); len(periods) > 0 || f.db.AggregateUnchecked(t.Context()) == nil {
		t.Error("unchecked readings may move to the tier, or were aggregated")
	}
	deletion := telemetry.Deletion{Device: "sensor-00002", Index: 9, At: cutoff, Received: cutoff}
	if err := f.db.Delete(t.Context(), 5, []telemetry.Deletion{deletion}, 9); err != nil {
		t.Fatal(err)
	}
	if n := one[int](t, url, "select count(distinct device_id) from sluice_unchecked"); n != 2 {
		t.Errorf("%d devices have unchecked readings after the deletion of one, want 2", n)
	}
	down.Store(false)
	for range 2 {
		err := f.db.AggregateUnchecked(t.Context())
		if got := one[int](t, url, selectHourly); got != 2*4*60 || err != nil {
			t.Errorf("the hours count %d readings, want %d: %v", got, 2*4*60, err)
		}
	}
}
