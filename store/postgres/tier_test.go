package postgres

import (
	"errors"
	"fmt"
	"io"
	"math"
	"slices"
	"testing"

	"github.com/sluice-iot/sluice/store"
	"github.com/sluice-iot/sluice/store/tier"
	"github.com/sluice-iot/sluice/telemetry"
)

// exportAll reads all ended periods, and returns those with rows and the rows by device.
func exportAll(t *testing.T, db *DB, receivedBefore int64) (periods []*Period, rows map[string][]store.Point) {
	t.Helper()
	ended, err := db.EndedPeriods(t.Context(), hour0+2000*hour)
	if err != nil {
		t.Fatal(err)
	}
	rows = map[string][]store.Point{}
	for _, p := range ended {
		p.ReceivedBefore = receivedBefore
		err := db.ExportPeriod(t.Context(), p, p.From, p.To, func(e *Export) error {
			periods = append(periods, p)
			for {
				device, sensor, r, err := e.Next()
				if err != nil {
					return err
				}
				rows[device] = append(rows[device], store.Point{Time: r.Time, Received: r.Received, Sensor: sensor, Value: r.Value, Score: r.Score, Quality: r.Quality})
			}
		})
		if err != nil && !errors.Is(err, io.EOF) {
			t.Fatal(err)
		}
	}
	return periods, rows
}

func TestOnlyExportedRowsLeaveTheDatabase(t *testing.T) {
	for name, database := range map[string]func(*testing.T) string{
		"plain":     func(t *testing.T) string { return plainServer(t).Database(t) },
		"timescale": timescale,
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			url := database(t)
			db := open(t, config(url))
			const cutoff = hour0 + 1000*hour
			b := fleet(1, 0, 10, 3, 50, hour0)
			write(t, db, b)
			if db.Hypertable() {
				ask[string](t, url, "select compress_chunk(c)::text from show_chunks('telemetry') c")
			}
			periods, _ := exportAll(t, db, cutoff)
			backlog := fleet(1, 10, 20, 3, 2, hour0+2*hour)
			write(t, db, backlog)
			if err := db.DropPeriod(t.Context(), periods[0], 0); !errors.Is(err, ErrPeriodChanged) {
				t.Fatalf("after a backlog was flushed: %v", err)
			}

			periods, rows := exportAll(t, db, cutoff)
			late := fleet(1, 20, 30, 3, 2, hour0+3*hour)
			for i := range late.Rows {
				late.Rows[i].Received, late.Rows[i].Value = cutoff, math.Copysign(float64(i)/3, -1)
			}
			write(t, db, late)
			if err := db.DropPeriod(t.Context(), periods[0], 7); !errors.Is(err, ErrPeriodChanged) {
				t.Fatalf("with a catalog that lacks the objects: %v", err)
			}
			if err := db.DropPeriod(t.Context(), periods[0], 0); err != nil {
				t.Fatal(err)
			}
			for _, device := range b.Devices {
				slices.SortFunc(rows[device], func(x, y store.Point) int { return x.Compare(&y) })
				left, _ := read(t, db, 1, all(device))
				if !samePoints(rows[device], points(device, b, backlog)) || !samePoints(left, points(device, late)) {
					t.Errorf("%s: %d rows were exported, and these are left: %v", device, len(rows[device]), left)
				}
			}
		})
	}
}

func TestTierCatalogFollowsCheckpointsAndRollbacks(t *testing.T) {
	t.Parallel()
	url := plainServer(t).Database(t)
	writer, reader := open(t, config(url)), open(t, config(url))
	advance := func(base, end uint64) error {
		return writer.ChangeTier(t.Context(), &tier.Change{Base: base, Progress: tier.Progress{End: end}})
	}
	await := func(end uint64) {
		eventually(t, fmt.Sprint("end ", end), func() bool {
			c, err := reader.Tier(t.Context())
			return err == nil && c.End == end
		})
	}
	const changes = tierCheckpointEvery + 5
	for i := range uint64(changes) {
		if err := advance(i, i+1); err != nil {
			t.Fatal(err)
		}
		if i == 3 || i == changes-1 {
			await(i + 1)
		}
	}
	if err := advance(3, 999); !errors.Is(err, tier.ErrConflict) {
		t.Errorf("an outdated change: %v", err)
	}
	if rows := one[int](t, url, "select count(*) from sluice_tier"); rows != 5 {
		t.Errorf("%d rows after a checkpoint", rows)
	}
	ask[int](t, url, "delete from sluice_tier_changes where position = $1 returning 1", changes)
	if err := advance(changes-1, 1000); err != nil {
		t.Fatal(err)
	}
	await(1000)
}

func TestRecordedDeletionsHideTieredRowsWithoutTheShards(t *testing.T) {
	t.Parallel()
	url := plainServer(t).Database(t)
	db, b := open(t, config(url)), fleet(1, 0, 10, 3, 2, hour0)
	if err := db.ChangeTier(t.Context(), &tier.Change{Progress: tier.Progress{End: 1}}); err != nil {
		t.Fatal(err)
	}
	record := func(d tier.Deletion, hidden ...bool) {
		if err := db.recordDeletion(t.Context(), d); err != nil {
			t.Fatal(err)
		}
		eventually(t, fmt.Sprint("hidden devices: ", hidden), func() bool {
			resent := *b
			err := db.addTierDeletions(t.Context(), &resent)
			return err == nil && slices.EqualFunc(b.Devices, hidden, func(id string, want bool) bool {
				return resent.Deleted[id].Covers(b.Sensors[0], hour0, 5) == want && !resent.Deleted[id].Covers(b.Sensors[0], hour0, 6)
			})
		})
	}
	record(tier.OfDevice(&telemetry.Deletion{Device: b.Devices[0], Received: 5}), true, false, false)
	part := telemetry.RangeDeletion{Device: b.Devices[1], Sensor: b.Sensors[0], From: hour0, To: hour0 + 1, Received: 5}
	record(tier.Deletion{RangeDeletion: part}, true, true, false)
	ask[int](t, url, "delete from sluice_tier_deleted where position = 2 returning 1") // a failover of the database
	record(tier.OfDevice(&telemetry.Deletion{Device: b.Devices[2], Received: 5}), true, false, true)
}
