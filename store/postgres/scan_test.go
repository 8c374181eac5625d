package postgres

import (
	"context"
	"fmt"
	"math"
	"testing"

	"github.com/sluice-iot/sluice/shard/query/devicescan"
	"github.com/sluice-iot/sluice/store"
	"github.com/sluice-iot/sluice/store/scan"
	"github.com/sluice-iot/sluice/store/scan/scantest"
	"github.com/sluice-iot/sluice/telemetry"
)

func TestScanAgreesWithRead(t *testing.T) {
	t.Parallel()
	db := open(t, config(server(t).Database(t)))
	write(t, db, fleet(5, 0, 40, 70, 30, t0))
	write(t, db, fleet(5, 40, 90, 2, 4, t0))                       // the same rows again
	write(t, db, fleet(5, 90, 99, 1, scanRowsMax/4+100, t0+100e6)) // more than a block
	compareScan(t, db, 72)
}

func scanned(db *DB, shard telemetry.ShardID) scan.Source {
	return scantest.Planned(func(_ context.Context, r *scan.Request) ([]scan.Page, func(), error) {
		return []scan.Page{db.ScanPage(shard, r, nil, nil, func(telemetry.Watermarks) error { return nil })}, func() {}, nil
	})
}

// compareScan requires shard 5 to have the first 30 seconds of a fleet.
func compareScan(t *testing.T, db *DB, devices int) {
	t.Helper()
	read := func(ctx context.Context, q store.Query) ([]store.Point, error) {
		points, _, err := db.Read(ctx, 5, q)
		return points, err
	}
	for _, r := range []scan.Request{
		{From: math.MinInt64, To: math.MaxInt64, Details: true, Rollups: true, Include: telemetry.QualityMarked},
		{From: t0 + 1e6, To: t0 + 25e6, Sensors: scan.Sensors{Names: []string{"battery"}}},
		{From: t0, To: t0 + 25e6, Sensors: scan.Sensors{Prefixes: []string{"hum", "%"}}},
	} {
		for i := range devices {
			r.Devices = append(r.Devices, fmt.Sprintf("sensor-%05d", i))
		}
		if scantest.Compare(t, scanned(db, 5), devicescan.Source(read), r) == 0 {
			t.Errorf("%+v selects nothing", r)
		}
	}
}

// wantScanTotal compares the readings and rollups of a device with batches.
func wantScanTotal(t *testing.T, db *DB, device string, batches ...*telemetry.Batch) {
	t.Helper()
	var want store.Bucket
	q := store.Aggregate{Device: device, From: math.MinInt64, To: math.MaxInt64, StepMicros: 1e13, Limit: 1000}
	for _, b := range bucketsOf(q, batches...) {
		want.Merge(&b)
	}
	if count, sum := scantest.Total(t, scanned(db, 5), device); count != want.Count || math.Abs(sum-want.Sum) > 1e-9*math.Abs(sum) {
		t.Errorf("device %s: the scan has %d readings with the sum %v, want %d and %v", device, count, sum, want.Count, want.Sum)
	}
}
