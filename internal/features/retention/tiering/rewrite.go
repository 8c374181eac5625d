package tiering

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"iter"
	"math"
	"slices"
	"sort"
	"time"

	"github.com/sluice-iot/sluice/store"
	"github.com/sluice-iot/sluice/store/parquet"
	"github.com/sluice-iot/sluice/store/postgres"
	"github.com/sluice-iot/sluice/store/tier"
	"github.com/sluice-iot/sluice/telemetry"
)

// pending yields the deletions that may cover rows of an object, oldest first.
func (j *job) pending(o *tier.Object) iter.Seq[tier.Deletion] {
	after := o.Followed
	if j.Database == nil {
		after = max(after, o.From)
	}
	first := sort.Search(len(j.deletions), func(i int) bool { return j.deletions[i].Index > after })
	return func(yield func(tier.Deletion) bool) {
		for _, d := range j.deletions[first:] {
			_, _, overlaps := o.Times([]string{d.Device}, d.From, d.To)
			// Files of the embedded store also have attributes and alerts.
			if (overlaps || d.Whole && j.Database == nil) && !yield(d) {
				return
			}
		}
	}
}

// pendingSince returns the time of an object's oldest pending deletion, or math.MaxInt64.
func (j *job) pendingSince(o *tier.Object) int64 {
	for d := range j.pending(o) {
		return d.At
	}
	return math.MaxInt64
}

func (j *job) latestDeletion() uint64 {
	if len(j.deletions) == 0 {
		return 0
	}
	return j.deletions[len(j.deletions)-1].Index
}

// erase rewrites the objects whose deletions are due, those furthest behind first.
func (j *job) erase(ctx context.Context) (failed error) {
	objects := j.readable(j.catalog.Objects)
	slices.SortStableFunc(objects, func(a, b *tier.Object) int { return cmp.Compare(a.Followed, b.Followed) })
	var unaffected []*tier.Object
	began := time.Now()
	for _, o := range objects {
		switch since := j.pendingSince(o); {
		case since == math.MaxInt64 && o.Followed < j.latestDeletion() && len(unaffected) < changeKeysMax:
			next := *o
			next.Followed = j.latestDeletion()
			unaffected = append(unaffected, &next)
		case since <= j.ago(j.cfg.EraseAfter) && j.inTime(began):
			err := j.rewrite(ctx, o, j.eraseFrom)
			if errors.Is(err, tier.ErrConflict) {
				return err
			}
			failed = cmp.Or(failed, err)
		}
	}
	return errors.Join(failed, j.commit(ctx, func(c *tier.Change) { c.Put = unaffected }))
}

// editor changes the file of an object, and its fields Followed and Rules.
type editor func(context.Context, *parquet.Draft, *tier.Object) error

func (j *job) eraseFrom(ctx context.Context, d *parquet.Draft, o *tier.Object) error {
	list := slices.Collect(j.pending(o))
	o.Followed = j.latestDeletion()
	return d.Erase(ctx, list)
}

// rewrite downloads an object, edits it unless edit is nil, and stores the result if it differs.
func (j *job) rewrite(ctx context.Context, old *tier.Object, edit editor) error {
	d, o, err := j.current(ctx, old)
	if unreadable(err) {
		j.damaged[old.Key()] = damage{j.listed[old.Key()], err}
	}
	if err != nil {
		return fmt.Errorf("read %s: %w", old.Key(), err)
	}
	defer d.Close()
	delete(j.damaged, old.Key())
	if edit != nil {
		if err := edit(ctx, d, o); err != nil {
			return fmt.Errorf("rewrite %s: %w", o.Key(), err)
		}
	}
	if d.Segment().Digest == o.Digest {
		return j.add(ctx, o)
	}
	next, err := j.uploadVerified(ctx, d, o.Folder, o.Day)
	if err != nil {
		return err
	}
	next.Followed, next.Rules = o.Followed, o.Rules
	j.metrics.rewritten.Inc()
	return j.add(ctx, next)
}

// current downloads an object and returns a new entry for it. A leader that failed before its commit, or the cluster that owns
// the folder, may have replaced it.
func (j *job) current(ctx context.Context, old *tier.Object) (*parquet.Draft, *tier.Object, error) {
	d, sum, err := j.download(ctx, old)
	if err != nil || sum == old.Sum {
		return d, new(*old), err
	}
	o, err := j.describe(ctx, d, old.Folder, old.Day)
	if err == nil && o.Messages != old.Messages {
		err = fmt.Errorf("%w: it is a different file", parquet.ErrObjectDamaged)
	}
	if err != nil {
		d.Close()
		return nil, nil, err
	}
	j.logger.Warn("tier: another node or cluster has rewritten an object", "shard", j.shard, "path", o.Key(), "rows", o.Rows, "expected", old.Rows)
	return d, o, nil
}

// ApplyRules implements retention.Files for the objects up to the entry stored.
func (w *Worker) ApplyRules(ctx context.Context, id telemetry.ShardID, e *store.Expiry, stored, _ uint64) (rows uint64, _ error) {
	if !slices.Contains(w.Led(ctx), id) {
		return 0, nil
	}
	c, err := w.Catalogs.Catalog(ctx, id)
	if err != nil || !slices.ContainsFunc(c.UpTo(stored), func(o *tier.Object) bool { return needsRules(o, e) }) {
		return 0, err
	}
	for more := true; more && err == nil; {
		err = w.run(ctx, id, func(ctx context.Context, j *job) error {
			n, err := j.applyRules(ctx, e, stored)
			rows, more = rows+n, j.unfinished
			return err
		})
	}
	if errors.Is(err, errStarting) || errors.Is(err, tier.ErrConflict) {
		err = nil
	}
	return rows, err
}

// HasExpired implements retention.Files. The worker for the local files reports the consumers that keep readings.
func (*Worker) HasExpired(context.Context, telemetry.ShardID, *store.Expiry, uint64) (bool, error) {
	return false, nil
}

func (j *job) applyRules(ctx context.Context, e *store.Expiry, stored uint64) (rows uint64, _ error) {
	rollUp := func(ctx context.Context, d *parquet.Draft, o *tier.Object) error {
		if err := j.eraseFrom(ctx, d, o); err != nil { // a rollup cannot be taken apart again
			return err
		}
		n, due, err := d.ApplyRules(ctx, e)
		rows += n
		o.Rules = tier.RuleCheck{Version: e.Version, At: e.Now, Due: due}
		return err
	}
	began := time.Now()
	for _, o := range j.catalog.UpTo(stored) {
		if needsRules(o, e) && j.damaged[o.Key()].err == nil && j.inTime(began) {
			if err := j.rewrite(ctx, o, rollUp); err != nil && !unreadable(err) { // reconcile reports those
				return rows, err
			}
		}
	}
	return rows, nil
}

// needsRules reports whether an object may have expired readings. After a check, it rests for a tenth of its age. Otherwise each
// change of a group would download the whole tier, and a wrong clock would rewrite it daily.
func needsRules(o *tier.Object, e *store.Expiry) bool {
	shortest := store.Forever
	for _, s := range e.Schedules {
		shortest = min(shortest, s.Other)
		for _, keep := range s.Sensors {
			shortest = min(shortest, keep)
		}
	}
	first, _, hasRows := o.Bounds()
	last := &o.Rules
	return hasRows && o.MaxReceived < e.ReceivedBefore && shortest.Due(first) <= e.Now &&
		(last.Version != e.Version || last.Due <= e.Now) && last.At+(last.At-o.MaxReceived)/10 <= e.Now
}

// DatabaseRules implements retention.Database for the objects of a database.
type DatabaseRules struct {
	*postgres.DB
	Worker *Worker
}

// ApplyRules implements retention.Database.
func (r DatabaseRules) ApplyRules(ctx context.Context, e *store.Expiry) (uint64, error) {
	return r.Worker.ApplyRules(ctx, 0, e, math.MaxUint64, 0)
}
