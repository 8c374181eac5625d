package tables

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/jackc/pgx/v5"

	"github.com/sluice-iot/sluice/internal/lib/clock"
)

// newestFor is the time after which the devices in database.newest are forgotten, so that those that have left take no memory.
// It is also the age up to which a device's newest row is looked up.
const newestFor = 24 * time.Hour

// forgetNewest is called when another node may have written rows of this node's devices.
func (db *database) forgetNewest() {
	db.newest = map[string]int64{}
	db.newestSince = time.Now()
}

func (db *database) noteNewest(rows []row) {
	for own := range byDevice(rows) {
		last := own[len(own)-1][0]
		if known, ok := db.newest[last.device.id]; ok && last.time > known {
			db.newest[last.device.id] = last.time
		}
	}
	if time.Since(db.newestSince) >= newestFor {
		db.forgetNewest()
	}
}

// probes are pairs of a device and a time.
type probes struct {
	devices []string
	times   []time.Time
}

func (p *probes) add(r row) {
	p.devices = append(p.devices, r[0].device.id)
	p.times = append(p.times, time.UnixMicro(r[0].time).UTC())
}

// ask runs a query that joins the table t with the probes k. $3 and $4 are their first and last time, which exclude chunks.
func (db *database) ask(ctx context.Context, p *probes, format string, scans []any, each func() error) error {
	if len(p.devices) == 0 {
		return nil
	}
	at := db.columns[db.def.TimeColumn]
	keys := fmt.Sprintf("unnest($1::text[], $2::%s[]) with ordinality k(device, at, n)", at.typeName)
	sql := fmt.Sprintf(format, keys, db.table, "t."+quote(db.def.DeviceColumn), "t."+quote(at.name), at.typeName)
	first, last := slices.MinFunc(p.times, time.Time.Compare), slices.MaxFunc(p.times, time.Time.Compare)
	rows, _ := db.conn.Query(ctx, sql, p.devices, p.times, first, last) // ForEachRow returns the error
	_, err := pgx.ForEachRow(rows, scans, each)
	return err
}

const (
	selectNewest = `select k.device, max(%[4]s) from %[1]s join %[2]s t on %[3]s = k.device and %[4]s >= k.at
		where %[4]s >= least($3::%[5]s, $4::%[5]s) group by 1`
	selectExisting = `select k.n from %[1]s
		where exists (select from %[2]s t where %[3]s = k.device and %[4]s = k.at and %[4]s between $3::%[5]s and $4::%[5]s)`
)

// learnNewest looks up the devices that this session has not written yet.
func (db *database) learnNewest(ctx context.Context, rows []row) error {
	var unknown probes
	recent := clock.Now().Add(-newestFor).UnixMicro()
	for own := range byDevice(rows) {
		first := own[0][0]
		if _, ok := db.newest[first.device.id]; !ok && first.time >= recent {
			unknown.add(own[0])
		}
	}
	found := map[string]int64{}
	for i, id := range unknown.devices {
		found[id] = unknown.times[i].UnixMicro() - 1
	}
	var id string
	var at time.Time
	err := db.ask(ctx, &unknown, selectNewest, []any{&id, &at}, func() error {
		found[id] = at.UnixMicro()
		return nil
	})
	if err == nil {
		maps.Copy(db.newest, found)
	}
	return err
}

// separate finds the rows whose device and time the table already has. A device that sends in order needs no query.
func (db *database) separate(ctx context.Context, rows []row) (fresh, existing []row, _ error) {
	if err := db.learnNewest(ctx, rows); err != nil {
		return nil, nil, err
	}
	var doubtful probes
	var positions []int
	for i, r := range rows {
		if newest, ok := db.newest[r[0].device.id]; !ok || r[0].time <= newest {
			doubtful.add(r)
			positions = append(positions, i)
		}
	}
	exists := make([]bool, len(rows))
	var n int
	err := db.ask(ctx, &doubtful, selectExisting, []any{&n}, func() error {
		exists[positions[n-1]] = true
		return nil
	})
	for i, r := range rows {
		if exists[i] {
			existing = append(existing, r)
		} else {
			fresh = append(fresh, r)
		}
	}
	return fresh, existing, err
}
