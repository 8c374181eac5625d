package postgres

import (
	"errors"
	"slices"
	"testing"
	"time"

	"github.com/sluice-iot/sluice/store"
	"github.com/sluice-iot/sluice/telemetry"
)

// checkRules expires the first four hours of one series of correctable. refresh recomputes the aggregates, as a late reading would.
func checkRules(t *testing.T, db *DB, url string, b *telemetry.Batch, refresh func()) {
	t.Helper()
	other := b.Devices[1-slices.Index(b.Devices, gone)]
	e := &store.Expiry{Now: hour0 + 28*hour, ReceivedBefore: hour0 + 600*hour, Devices: map[string]int{other: 1}, Schedules: []store.Schedule{
		{Other: store.Keep(24 * time.Hour), Sensors: map[string]store.Keep{"pressure": store.Forever}}, {Other: store.Forever},
	}}
	for _, want := range []uint64{4*12 + 1, 0} {
		if rows, err := db.ApplyRules(t.Context(), e); rows != want || err != nil {
			t.Fatalf("%d rows expired, want %d: %v", rows, want, err)
		}
	}
	raw := correctable()
	expired := rangeOf("humidity", 0, 4*hour)
	expired.Received = e.ReceivedBefore
	removeCovered(raw, expired)
	for _, device := range b.Devices {
		checkPages(t, db, withMarked(device), raw)
	}
	buckets := func(deleted telemetry.RangeDeletions) {
		t.Helper()
		if deleted == nil {
			aggregateMany(t, db, store.Aggregate{From: hour0 - 1, To: hour0 + 300*hour, StepMicros: hour}, b)
		}
		for _, device := range b.Devices {
			for _, step := range []int64{hour, 24 * hour} {
				q := store.Aggregate{Device: device, From: hour0 - 1, To: hour0 + 300*hour, StepMicros: step, Limit: 5}
				if device == gone {
					q.Deleted = deleted.Ref()
				}
				for more := true; more; {
					got, err := db.Aggregate(t.Context(), 5, q, nothing)
					want := bucketsOf(q, b)
					if err != nil || !slices.EqualFunc(got, want, func(x, y store.Bucket) bool {
						if x.NoFirst {
							x.First, x.FirstTime, x.NoFirst = y.First, y.FirstTime, false
						}
						return x == y
					}) {
						t.Fatalf("%+v: %v\ngot  %+v\nwant %+v", q, err, got, want)
					}
					if more = len(got) == q.Limit; more {
						q.After = &got[len(got)-1]
					}
				}
			}
		}
	}
	buckets(nil)
	wantScanTotal(t, db, gone, b)
	refresh()
	buckets(nil)
	for _, q := range []store.Aggregate{{From: hour0, StepMicros: minute}, {From: hour0 + 1, StepMicros: hour}} {
		q.Device, q.To, q.Limit = gone, hour0+5*hour, 1000
		if _, err := db.Aggregate(t.Context(), 5, q, nothing); !errors.Is(err, store.ErrRolledUp) {
			t.Errorf("%+v: %v", q, err)
		}
	}
	list := telemetry.RangeDeletions{rangeOf("humidity", 2*hour, 3*hour)}
	removeCovered(b, list...)
	buckets(list)
	deleteRanges(t, db, list...)
	buckets(nil)
	if err := db.Delete(t.Context(), 5, []telemetry.Deletion{{Device: gone, Index: 1, Received: e.ReceivedBefore, At: e.ReceivedBefore}}, 1); err != nil {
		t.Fatal(err)
	}
	if n := one[int](t, url, "select count(*) from telemetry_rollups"); n != 0 {
		t.Errorf("%d rollups of a deleted device remain", n)
	}
}

func TestRulesInPlainTables(t *testing.T) {
	t.Parallel()
	url := plainServer(t).Database(t)
	db, b := open(t, config(url)), correctable()
	write(t, db, b)
	checkRules(t, db, url, b, func() {})
}

func TestRollupsOfCompressedChunksSurviveARefresh(t *testing.T) {
	t.Parallel()
	url := wasm(t)
	db, b := openOne(t, config(url)), correctable()
	write(t, db, b)
	refresh := func(force string) {
		for _, v := range aggregateViews {
			ask[any](t, url, "call refresh_continuous_aggregate('"+v.Name+"', '2026-01-01Z', '2026-03-01Z', force => "+force+")")
		}
	}
	hours := func() int {
		return one[int](t, url, "select count(*) from telemetry_1h where sensor = 'humidity' and device_id = '"+gone+"'")
	}
	refresh("false")
	ask[any](t, url, "select compress_chunk(c)::text from show_chunks('telemetry') c")
	checkRules(t, db, url, b, func() {
		spared := parseRelease(one[string](t, url, selectRelease)) >= releaseSkipInvalidation
		if refresh("false"); spared && hours() != 7 {
			t.Errorf("telemetry_1h has %d hours after the expiry, want all 7", hours())
		}
		if refresh("true"); hours() != 3 {
			t.Errorf("telemetry_1h has %d hours after a recomputation, want the 3 with readings", hours())
		}
	})
}
