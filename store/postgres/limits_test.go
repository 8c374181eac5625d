package postgres

import (
	"sync/atomic"
	"testing"
	"time"
)

func TestRetentionJobFollowsTheLimitsInForce(t *testing.T) {
	t.Parallel()
	url := native(t)
	cfg := config(url)
	cfg.Retention = 365 * day
	if err := Migrate(t.Context(), quiet(), cfg); err != nil {
		t.Fatal(err)
	}
	ofJob := func() time.Duration {
		return time.Second * time.Duration(one[int64](t, url, `select coalesce(extract(epoch from min((config ->> 'drop_after')::interval)), 0)::bigint
			from timescaledb_information.jobs where proc_name = 'policy_retention' and hypertable_name = 'telemetry'`))
	}
	var inForce atomic.Pointer[Limits]
	cfg.Retention = 36 * day // a mistake
	cfg.LimitsInForce = func() (Limits, bool) {
		if l := inForce.Load(); l != nil {
			return *l, true
		}
		return Limits{}, false
	}
	db := openOne(t, cfg)
	if err := db.awaitReady(t.Context()); err != nil {
		t.Fatal(err)
	}
	if got := ofJob(); got != 365*day {
		t.Fatalf("before the limits are known, the job keeps %v", got)
	}
	for _, keep := range []time.Duration{400 * day, 90 * day, 0} {
		inForce.Store(&Limits{Readings: keep})
		db.Readmit()
		eventually(t, "a retention job of "+keep.String(), func() bool { return ofJob() == keep })
	}
}
