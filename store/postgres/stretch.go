package postgres

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/jackc/pgx/v5"

	"github.com/sluice-iot/sluice/internal/lib/clock"
	"github.com/sluice-iot/sluice/store"
)

// stretch is the time of a query for buckets, and the part [lo, hi) of it that a
// view answers but for its holes.
type stretch struct {
	from, to, lo, hi int64
	view             string // "": none
	catalogs         catalogs
	stale            bool  // there is selectStale to ask
	step             int64 // of the view
	expired          int64 // retention may have dropped readings before this time
	holes            []gap // ascending, apart from each other, whole buckets of the view
}

// gap is a half-open range of time.
type gap struct{ from, to int64 }

func (g gap) contains(t int64) bool { return g.from <= t && t < g.to }

// widened extends a range to whole buckets.
func (g gap) widened(step int64) gap {
	return gap{floorDiv(g.from, step) * step, ceilDiv(g.to, step) * step}
}

// holesMax bounds the parts of a query. Beyond it the time between the first and
// the last hole is read from the readings.
const holesMax = 16

func (db *DB) newStretch(q store.Aggregate) stretch {
	aggregates := db.hasAggregates()
	s := stretch{from: max(q.From, timeMin), to: min(q.To, timeMax), catalogs: db.catalogs(), expired: timeMin}
	s.stale = db.adapter.current.Load() != nil
	if keep := db.Retention(); keep > 0 {
		s.expired = clock.Micros(time.Now().Add(-keep))
	}
	if q.After != nil {
		s.from = max(s.from, q.After.Start)
	}
	s.lo, s.hi = s.to, s.to
	if !aggregates || q.Since != 0 { // the views do not know when readings were received
		return s
	}
	for _, v := range aggregateViews { // the coarsest that fits comes last
		step := v.Step.Microseconds()
		lo, hi := ceilDiv(s.from, step)*step, floorDiv(s.to, step)*step
		if q.StepMicros%step == 0 && lo < hi {
			s.view, s.step, s.lo, s.hi = v.Name, step, lo, hi
		}
	}
	return s
}

func ceilDiv(a, b int64) int64 { return -floorDiv(-a, b) }

// selectHoles finds what the view lacks in [$2, $3) of the readings that are
// there. What lies beyond its own watermark it computes when it is asked. Below
// it, what was written or deleted since the last refresh is in TimescaleDB's two
// lists of invalidations, where what a retention has dropped of the readings stays
// for ever: hence only where there are chunks of readings. Before the first chunk
// of the view its own retention has been at work.
const selectHoles = `with v as (
		select mat_hypertable_id as mat, raw_hypertable_id as raw, least($3, _timescaledb_functions.cagg_watermark(mat_hypertable_id)) as hi
		from _timescaledb_catalog.continuous_agg where user_view_schema = current_schema() and user_view_name = $1
	), chunks as (
		select h.id, (extract(epoch from c.range_start) * 1000000)::bigint as lo, (extract(epoch from c.range_end) * 1000000)::bigint as hi
		from v join _timescaledb_catalog.hypertable h on h.id in (v.raw, v.mat)
		join timescaledb_information.chunks c on c.hypertable_schema = h.schema_name and c.hypertable_name = h.table_name
	), stale as (
		select i.lowest_modified_value as lo, i.greatest_modified_value as last
		from v join _timescaledb_catalog.continuous_aggs_hypertable_invalidation_log i on i.hypertable_id = v.raw
		union all
		select i.lowest_modified_value, i.greatest_modified_value
		from v join _timescaledb_catalog.continuous_aggs_materialization_invalidation_log i on i.materialization_id = v.mat%s
		union all
		select -9223372036854775807, coalesce((select min(lo) from chunks where id = v.mat), 9223372036854775807) - 1 from v
	)
	select greatest(s.lo, c.lo, $2), least(s.last, c.hi - 1, v.hi - 1)
	from v join chunks c on c.id = v.raw join stale s on s.lo < c.hi and s.last >= c.lo
	where greatest(s.lo, c.lo, $2) <= least(s.last, c.hi - 1, v.hi - 1)
	union all
	select $2, $3 - 1 where not exists (select from v)
	order by 1`

// selectRanges is the part of selectHoles for what a refresh has taken out of the two
// lists and not materialised yet, or never, if it was interrupted. The table came with
// TimescaleDB 2.22.
const selectRanges = `
		union all
		select i.lowest_modified_value, i.greatest_modified_value
		from v join _timescaledb_catalog.continuous_aggs_materialization_ranges i on i.materialization_id = v.mat`

// selectStale is the part of selectHoles for the late readings of some devices ($4) that have skipped the lists.
const selectStale = `
		union all
		select (extract(epoch from hour) * 1000000)::bigint, (extract(epoch from hour + interval '1 hour') * 1000000)::bigint - 1
		from sluice_find_stale($4) hour`

// selectChunkHoles replaces selectHoles if the invalidations cannot be read: any chunk of readings may have changed.
const selectChunkHoles = `select greatest(lo, $1), least(hi, $2) - 1 from (
		select (extract(epoch from range_start) * 1000000)::bigint, (extract(epoch from range_end) * 1000000)::bigint
		from timescaledb_information.chunks where hypertable_schema = current_schema() and hypertable_name = 'telemetry'
	) c(lo, hi) where lo < $2 and hi > $1`

func holesStatement(ranges bool, more string) string {
	if ranges {
		more += selectRanges
	}
	return fmt.Sprintf(selectHoles, more)
}

func (s *stretch) queryHoles(ctx context.Context, c *conn, devices []string) (pgx.Rows, error) {
	switch {
	case !s.catalogs.invalidations:
		return c.Query(ctx, selectChunkHoles, s.lo, s.hi)
	case s.stale:
		return c.Query(ctx, holesStatement(s.catalogs.ranges, selectStale), s.view, s.lo, s.hi, devices)
	}
	return c.Query(ctx, holesStatement(s.catalogs.ranges, ""), s.view, s.lo, s.hi)
}

// look finds the holes of some devices, in addition to known ones.
func (s *stretch) look(ctx context.Context, c *conn, devices []string, known ...gap) error {
	rows, err := s.queryHoles(ctx, c, devices)
	if err != nil {
		return fmt.Errorf("find stale ranges of %s: %w", s.view, err)
	}
	found, err := pgx.CollectRows(rows, func(r pgx.CollectableRow) (g gap, err error) {
		err = r.Scan(&g.from, &g.to)
		return gap{floorDiv(g.from, s.step) * s.step, (floorDiv(g.to, s.step) + 1) * s.step}, err
	})
	if err != nil {
		return fmt.Errorf("find stale ranges of %s: %w", s.view, err)
	}
	found = append(found, known...)
	slices.SortFunc(found, func(a, b gap) int { return cmp.Compare(a.from, b.from) })
	if s.holes = joined(found); len(s.holes) == 0 {
		return nil
	}
	var before *time.Time
	if err := c.QueryRow(ctx, "select max(expired_before) from "+versionTable).Scan(&before); err != nil {
		return fmt.Errorf("check which readings have expired: %w", err)
	}
	if before != nil {
		s.expired = max(s.expired, before.UnixMicro())
	}
	return nil
}

// joined makes few gaps of many, which are in the order of their beginnings.
func joined(found []gap) []gap {
	var out []gap
	for _, g := range found {
		if n := len(out) - 1; n >= 0 && g.from <= out[n].to {
			out[n].to = max(out[n].to, g.to)
		} else {
			out = append(out, g)
		}
	}
	if len(out) > holesMax {
		return []gap{{out[0].from, out[len(out)-1].to}}
	}
	return out
}

// parts are what is read from the view and what from the readings.
func (s *stretch) parts() (view, readings []gap) {
	cuts := slices.Concat([]gap{{s.from, s.lo}}, s.holes, []gap{{s.hi, s.to}})
	at := s.from
	for _, g := range cuts {
		if at < g.from {
			view = append(view, gap{at, g.from})
		}
		if g.from < g.to {
			readings = append(readings, g)
		}
		at = g.to
	}
	return view, readings
}

// addDeleted turns the buckets that range deletions overlap into holes. Unlike other holes, these may lie where there are
// no readings any more, so all are treated as expired.
func (s *stretch) addDeleted(q store.Aggregate) {
	for _, d := range q.Deleted.List() {
		g := periodOf(d).widened(s.step)
		if g = (gap{max(g.from, s.lo), min(g.to, s.hi)}); g.from < g.to && (q.Sensor == "" || q.Sensor == d.Sensor) {
			s.holes, s.expired = append(s.holes, g), timeMax
		}
	}
	slices.SortFunc(s.holes, func(a, b gap) int { return cmp.Compare(a.from, b.from) })
	s.holes = joined(s.holes)
}

// expiredBuckets is a subquery for the buckets of a hole in which readings may have expired.
func (s *stretch) expiredBuckets(where string, deleted deletedFilter) string {
	if deleted == (deletedFilter{}) {
		return fullest(bucketsOfView(s.view, where), bucketsOfReadings(s.step, where))
	}
	return fullest(append(recomputed(s.step, where, deleted), bucketsOfView(s.view, where+deleted.buckets))...)
}

// splitExpired separates the whole buckets of the view before s.expired from the other parts.
func (s *stretch) splitExpired(parts []gap) (expired, others []gap) {
	for _, g := range parts {
		old := gap{max(g.from, s.lo), min(g.to, s.hi, floorDiv(s.expired, s.step)*s.step)}
		if old.from >= old.to {
			others = append(others, g)
			continue
		}
		expired, others = append(expired, old), append(others, gap{g.from, old.from}, gap{old.to, g.to})
	}
	return expired, others
}

// The server groups all that a query covers before it counts to the limit. So a page
// is read in windows of whole buckets, each windowGrowth times as long as the one
// before, until it is full: it costs what it shows, and a long time without
// readings costs a few queries.
const (
	// windowShare of the buckets that are missing is what the first window could have of
	// one sensor: most devices have several.
	windowShare  = 4
	windowGrowth = 4
)

// first is the first window. Nothing is older than 1970 but by mistake, so that an
// open beginning belongs to it.
func (s *stretch) first(q store.Aggregate) gap {
	return s.window(q, s.from, max(s.from, 0), int64(q.Limit/windowShare)+1)
}

// next is the window behind another one; empty at the end.
func (s *stretch) next(q store.Aggregate, w gap) gap {
	return s.window(q, w.to, w.to, windowGrowth*((w.to-max(w.from, 0))/q.StepMicros+1))
}

// window begins at from and ends with the last of some buckets, the first of which
// holds a time.
func (s *stretch) window(q store.Aggregate, from, time, buckets int64) gap {
	if buckets > (s.to-time)/q.StepMicros {
		return gap{from, s.to}
	}
	return gap{from, q.BucketOf(time) + buckets*q.StepMicros}
}

// selection is the query for a window in SQL: parts of the view and of the readings,
// both in the buckets of the step.
func (s *stretch) selection(q store.Aggregate, w gap, limit int) (sql string, args []any) {
	p := parameters{q.Device, q.StepMicros, limit}
	series := "device_id = $1"
	if q.Sensor != "" {
		series += " and sensor = " + p.add(q.Sensor)
	}
	if q.Since != 0 { // no view is asked then
		series += " and received > " + p.add(clamp(q.Since))
	}
	deleted := sync.OnceValue(func() deletedFilter { return newDeletedFilter(&p, q.Deleted.List()) }) // the server rejects unused parameters
	parts := s.sources(&p, series, w, deleted)
	beyond := ""
	if q.After != nil {
		beyond = fmt.Sprintf(`where (bucket, sensor collate "C") > (%s, %s)`, p.add(clamp(q.After.Start)), p.add(q.After.Sensor))
	}
	return fmt.Sprintf(`select (extract(epoch from bucket) * 1000000)::bigint, sensor, sum(count)::bigint, min(min), max(max), sum(sum), %s
		from (select date_bin($2 * interval '1 microsecond', time, timestamptz 'epoch') as bucket, * from (%s) r(%s)) b %s
		group by bucket, sensor order by bucket, sensor collate "C" limit $3`, lastOfSources, strings.Join(parts, " union all "), sourceColumns, beyond), p
}

// Readings and buckets are aggregated from the same columns.
const (
	sourceColumns    = bucketColumns + ", received"
	sourceOfBuckets  = "select " + bucketColumns + ", timestamptz '-infinity' from "
	sourceOfReadings = `select device_id, time, sensor, 1::bigint, value, value, case when abs(value) < 1e290 then value else 0 end,
		value, time, received from telemetry where `
	lastOfSources = "(array_agg(last order by last_time desc, received desc, last desc))[1], (extract(epoch from max(last_time)) * 1000000)::bigint"
)

// condition returns the range as further terms of a where clause.
func (g gap) condition(p *parameters) string {
	return fmt.Sprintf(" and time >= %s and time < %s", p.add(clamp(g.from)), p.add(clamp(g.to)))
}

// sources returns queries for sourceColumns that together cover some series in a window.
func (s *stretch) sources(p *parameters, series string, w gap, deleted func() deletedFilter) (parts []string) {
	add := func(list []gap, rows func(where string) string) {
		for _, g := range list {
			if g = (gap{max(g.from, w.from), min(g.to, w.to)}); g.from < g.to {
				parts = append(parts, rows(series+g.condition(p)))
			}
		}
	}
	view, readings := s.parts()
	add(view, func(where string) string { return sourceOfBuckets + s.view + " where " + where })
	if s.view != "" {
		var expired []gap
		expired, readings = s.splitExpired(readings)
		add(expired, func(where string) string { return sourceOfBuckets + s.expiredBuckets(where, deleted()) })
	}
	add(readings, func(where string) string { return sourceOfReadings + where + deleted().readings })
	return parts
}
