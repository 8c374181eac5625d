package tiering

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/sluice-iot/sluice/store"
	"github.com/sluice-iot/sluice/store/parquet"
	"github.com/sluice-iot/sluice/store/postgres"
	"github.com/sluice-iot/sluice/store/scan"
	"github.com/sluice-iot/sluice/store/tier"
	"github.com/sluice-iot/sluice/telemetry"
)

const (
	// denseRows per day justify an object for each day of a chunk.
	denseRows = 1000
	// A chunk with fewer rows is exported again only after sparsePatience local retentions. Otherwise a device with a
	// random clock would create hundreds of objects a day.
	sparsePatience = 10
	// flushDelay is the usual upper bound of the time from receipt to commit.
	flushDelay = time.Minute
)

// Database is a database together with its tier. It is the store of all shards, and implements Catalogs.
type Database struct {
	*postgres.DB
	Files *parquet.Store // reads the objects
	Leads func() bool    // whether it is this node's turn
}

// ReadTier answers a query from the objects alone.
func (d Database) ReadTier(ctx context.Context, q store.Query) ([]store.Point, error) {
	recorded, err := d.DeletedInTier(ctx)
	if err != nil {
		return nil, err
	}
	all := recorded[q.Device].With(&scan.Deletion{Since: q.Since, Ranges: q.Deleted.List()})
	q.Since, q.Deleted = all.Since, all.Ranges.Ref()
	points, _, err := d.Files.Read(ctx, 0, 0, q)
	return points, err
}

// PlanTier lists the pages of the objects that a scan needs.
func (d Database) PlanTier(ctx context.Context, r *scan.Request, deleted scan.Deletions) (scan.Stored, error) {
	recorded, err := d.DeletedInTier(ctx)
	if err != nil {
		return scan.Stored{}, err
	}
	all := scan.Deletions{}
	for i, id := range r.Devices {
		if deletion := recorded[id].With(deleted[i]); deletion != nil {
			all[i] = deletion
		}
	}
	return d.Files.PlanScan(ctx, 0, 0, r, all)
}

// Led implements Catalogs.
func (d Database) Led() []telemetry.ShardID {
	if d.Leads() {
		return []telemetry.ShardID{0}
	}
	return nil
}

// Catalog implements Catalogs.
func (d Database) Catalog(ctx context.Context, _ telemetry.ShardID) (*tier.Catalog, error) {
	return d.Tier(ctx)
}

// Commit implements Catalogs.
func (d Database) Commit(ctx context.Context, _ telemetry.ShardID, change *tier.Change) error {
	if !d.Leads() {
		return tier.ErrConflict
	}
	return d.ChangeTier(ctx, change)
}

// Deletions implements Catalogs.
func (d Database) Deletions(ctx context.Context, _ telemetry.ShardID) ([]tier.Deletion, error) {
	return d.TierDeletions(ctx)
}

// discardUnlisted discards the objects of interrupted exports, whose rows are still in the database.
func (j *job) discardUnlisted(ctx context.Context) error {
	var keys []string
	for _, o := range j.unlisted() {
		if o.To <= j.catalog.End {
			keys = append(keys, o.Key())
		}
	}
	return j.discard(ctx, keys...)
}

// addPeriods moves the chunks that are older than the local retention, by reading time and by receipt.
func (j *job) addPeriods(ctx context.Context) (failed error) {
	failed = j.Database.AggregateUnchecked(ctx) // a failure delays only the periods of those readings
	if j.cfg.LocalRetention == 0 {
		return failed
	}
	periods, err := j.Database.EndedPeriods(ctx, j.ago(0))
	if err != nil {
		return err
	}
	began := time.Now()
	for _, p := range periods {
		step, err := j.exportStep(ctx, p)
		if err == nil && step > 0 {
			err = j.move(ctx, p, step)
		}
		switch {
		case errors.Is(err, postgres.ErrPeriodChanged): // it must not keep later ones waiting
			failed = fmt.Errorf("move %v: %w", p, err)
		case err != nil:
			return fmt.Errorf("move %v: %w", p, err)
		case step > 0 && !j.inTime(began):
			return failed
		}
	}
	return failed
}

// exportStep returns the time span of each object of a period, or 0 if the period stays for now.
func (j *job) exportStep(ctx context.Context, p *postgres.Period) (int64, error) {
	dense := denseRows * int(max(1, (p.To-p.From)/tier.Day))
	rows, received, err := j.Database.SamplePeriod(ctx, p, dense)
	age := j.ago(0) - received
	if rows < denseRows && slices.ContainsFunc(j.catalog.Objects, func(o *tier.Object) bool { return dayOf(p.From) <= o.Day && o.Day < p.To }) {
		age /= sparsePatience
	}
	switch {
	case err != nil || rows == 0 || age < j.cfg.LocalRetention.Microseconds():
		return 0, err
	case rows == dense:
		return tier.Day, nil
	}
	return p.To - dayOf(p.From), nil
}

func (j *job) move(ctx context.Context, p *postgres.Period, step int64) (err error) {
	p.ReceivedBefore = j.ago(min(flushDelay, j.cfg.LocalRetention))
	// A correction must not count as a duplicate of the deleted reading, so all deletions before it must be known.
	if err := j.Hold(ctx); err != nil {
		return err
	}
	if j.deletions, err = j.Catalogs.Deletions(ctx, j.shard); err != nil {
		return err
	}
	if err := j.commit(ctx, func(c *tier.Change) { c.Horizon = max(c.Horizon, store.HourOf(p.To-1)+store.RollupStep) }); err != nil {
		return err
	}
	for day := dayOf(p.From); day < p.To; day += step {
		if err := j.export(ctx, p, max(day, p.From), min(day+step, p.To)); err != nil {
			return err
		}
	}
	if err := j.Database.DropPeriod(ctx, p, j.catalog.Version); err != nil {
		return err
	}
	j.logger.Info("tier: chunk moved to the bucket", "chunk", p.String())
	return nil
}

// export writes all files before it uploads one, so that a slow bucket does not keep a transaction open.
func (j *job) export(ctx context.Context, p *postgres.Period, from, to int64) error {
	var drafts []*parquet.Draft
	defer func() {
		for _, d := range drafts {
			d.Close()
		}
	}()
	err := j.Database.ExportPeriod(ctx, p, from, to, func(e *postgres.Export) error {
		for {
			if more, err := e.More(); err != nil || !more {
				return err
			}
			d, err := j.Files.PackRows(ctx, j.catalog.End+uint64(len(drafts))+1, e.Rows, e.Next)
			if err != nil {
				return err
			}
			drafts = append(drafts, d)
		}
	})
	if err == nil { // numbers are never reused, so that a delayed upload cannot replace another object
		err = j.commit(ctx, func(c *tier.Change) { c.End += uint64(len(drafts)) })
	}
	for i := 0; i < len(drafts) && err == nil; i++ {
		err = j.uploadRows(ctx, drafts[i], dayOf(from))
	}
	return err
}

func (j *job) uploadRows(ctx context.Context, d *parquet.Draft, day int64) error {
	if err := d.Deduplicate(ctx, j.readable(j.catalog.Objects), j.deletions); err != nil || d.Segment().Rows == 0 {
		return err
	}
	o, err := j.uploadVerified(ctx, d, j.catalog.Owner.Folder, day)
	if err != nil {
		return err
	}
	o.Followed = j.latestDeletion()
	return j.add(ctx, o)
}
