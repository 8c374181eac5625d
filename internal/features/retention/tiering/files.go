package tiering

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/sluice-iot/sluice/store"
	"github.com/sluice-iot/sluice/store/parquet"
	"github.com/sluice-iot/sluice/store/tier"
)

var errOtherHistory = errors.New("its rows differ from those on the nodes, so it is from before a rollback: move it to another folder")

// addFiles extends the catalog over the settled files of the embedded store.
func (j *job) addFiles(ctx context.Context) error {
	archived := j.unlisted()
	for began := time.Now(); j.inTime(began); {
		version := j.catalog.Version
		if err := j.addNext(ctx, archived); err != nil || j.catalog.Version == version {
			return err
		}
	}
	return nil
}

// addNext adopts the archived object at the end of the catalog, or uploads the files up to the next one.
func (j *job) addNext(ctx context.Context, archived []*tier.Object) error {
	end := j.catalog.End
	switch next := j.fileAfter(end); {
	case next.Tiered:
		return fmt.Errorf("files up to entry %d were evicted, but the catalog ends at %d: load the objects with sluice archive restore", next.To, end)
	case next.Expired:
		return j.commit(ctx, func(c *tier.Change) { c.End = next.To })
	}
	to := j.Files.NextObject(j.shard, end, j.now())
	for _, o := range archived {
		if _, rejected := j.rejected[o.Key()]; to == end || o.From < end || rejected || slices.Contains(j.catalog.Garbage, o.Key()) {
			continue
		}
		if o.From > end {
			to = min(to, o.From)
			break
		}
		if len(j.Files.Missing(j.shard, o.To)) > 0 {
			return fmt.Errorf("adopt %s: it reaches beyond the files of this node; if it is from before a rollback, move it to another folder", o.Key())
		}
		if err := j.adopt(ctx, o, rangeOf(o)); !unreadable(err) {
			return err
		}
	}
	if to == end {
		return nil
	}
	err := j.uploadFiles(ctx, store.Range{From: end, To: to})
	if errors.Is(err, parquet.ErrIndivisible) {
		return j.stepBack(ctx, err)
	}
	return err
}

// hasFiles reports whether the replicas still have the rows of an object.
func (j *job) hasFiles(o *tier.Object) bool {
	return j.Database == nil && o.To > j.catalog.Released && !j.fileAfter(o.From).Expired
}

// reclaim drops the inherited objects whose rows are still local from the end of the catalog, so that they are uploaded again.
// Their owner may have deleted rows that this cluster was restored for.
func (j *job) reclaim(ctx context.Context) error {
	return j.commit(ctx, func(c *tier.Change) {
		for _, o := range slices.Backward(j.catalog.Objects) {
			if o.Folder == j.catalog.Owner.Folder || !j.hasFiles(o) || len(j.Files.Missing(j.shard, o.To)) > 0 {
				return
			}
			c.End, c.Discard = o.From, append(c.Discard, o.Key())
		}
	})
}

// fileAfter returns the local segment with the entry after an index, or the zero value.
func (j *job) fileAfter(index uint64) store.Segment {
	for _, seg := range j.Files.Segments(j.shard) {
		if seg.From <= index && index < seg.To {
			return seg
		}
	}
	return store.Segment{}
}

// stepBack discards the last object, which another leader has ended within a local file with rollups.
func (j *job) stepBack(ctx context.Context, cause error) error {
	unreleased := j.catalog.After(j.catalog.Released)
	if len(unreleased) == 0 || j.fileAfter(j.catalog.End).From == j.catalog.End {
		return cause
	}
	last := unreleased[len(unreleased)-1]
	if j.fileAfter(last.From).Expired || len(j.Files.Missing(j.shard, last.To)) > 0 {
		return cause
	}
	return j.commit(ctx, func(c *tier.Change) { c.End, c.Discard = last.From, []string{last.Key()} })
}

func (j *job) uploadFiles(ctx context.Context, r store.Range) error {
	before, _ := j.Files.Followed(ctx, j.shard) // it cannot fail
	d, err := j.Files.Pack(ctx, j.shard, r)
	if err != nil {
		return fmt.Errorf("merge range %v: %w", r, err)
	}
	defer d.Close()
	after, _ := j.Files.Followed(ctx, j.shard) // lower if a file has come from another replica
	day := dayOf(d.Segment().MaxReceived)
	if j.deletions, err = j.Catalogs.Deletions(ctx, j.shard); err != nil { // all that precede these rows
		return err
	}
	if err := d.Deduplicate(ctx, j.readable(j.catalog.UpTo(min(j.catalog.Released, r.From))), j.deletions); err != nil {
		return fmt.Errorf("compare range %v with the tier: %w", r, err)
	}
	o, err := j.upload(ctx, d, j.catalog.Owner.Folder, day)
	if err != nil {
		return err
	}
	o.Followed = min(before, after)
	return j.add(ctx, o)
}

// adopt adds a range of an archived object to the catalog. Only a part of an object is uploaded again.
func (j *job) adopt(ctx context.Context, archived *tier.Object, r store.Range) (err error) {
	defer func() {
		if unreadable(err) || errors.Is(err, parquet.ErrIndivisible) {
			j.rejected[archived.Key()] = err
		}
		if err != nil {
			err = fmt.Errorf("adopt %s: %w", archived.Key(), err)
		}
	}()
	d, _, err := j.download(ctx, archived)
	if err != nil {
		return err
	}
	defer d.Close()
	if same, err := d.MatchesFiles(ctx); err != nil || !same {
		return cmp.Or(err, errOtherHistory)
	}
	original, keep := d.Segment(), j.describe
	if r != original.Range() {
		if err := d.Cut(ctx, r); err != nil {
			return err
		}
		keep = j.uploadVerified
	}
	o, err := keep(ctx, d, archived.Folder, dayOf(original.MaxReceived))
	if err != nil {
		return err
	}
	j.verified[o.Key()] = true
	return j.add(ctx, o)
}

// adoptEarlier adds the archived objects whose files have expired on the nodes, latest first, and discards redundant ones. An
// object that is already past the retention stays as it is: enabling the tier must not destroy an archive.
func (j *job) adoptEarlier(ctx context.Context) error {
	began := time.Now()
	for _, o := range slices.Backward(j.unlisted()) {
		if o.To > j.catalog.End || !j.inTime(began) {
			continue
		}
		if err := j.fillGaps(ctx, o); err != nil {
			if _, rejected := j.rejected[o.Key()]; !rejected {
				return err
			}
		}
	}
	return nil
}

func (j *job) fillGaps(ctx context.Context, o *tier.Object) error {
	covered := []store.Range{{To: o.From}}
	for _, other := range j.catalog.After(o.From) {
		if other.From >= o.To {
			break
		}
		if j.lost[other.Key()] != nil { // o may be the only copy
			return nil
		}
		covered = append(covered, store.Range{From: max(other.From, o.From), To: other.To})
	}
	gaps := parquet.Gaps(slices.DeleteFunc(covered, func(r store.Range) bool { return r.To == 0 }), o.To)
	if _, rejected := j.rejected[o.Key()]; rejected && len(gaps) > 0 {
		return nil
	}
	if len(gaps) > 0 && j.cfg.Retention > 0 {
		seg, err := j.Files.ProbeObject(ctx, o.Key(), j.listed[o.Key()].Size)
		if unreadable(err) || err == nil && j.Files.WindowEnd(seg.MaxReceived) <= j.ago(j.cfg.Retention) {
			j.rejected[o.Key()] = err
			return nil
		} else if err != nil {
			return fmt.Errorf("adopt %s: %w", o.Key(), err)
		}
	}
	for _, gap := range gaps {
		if err := j.adopt(ctx, o, gap); err != nil || gap == rangeOf(o) {
			return err
		}
	}
	return j.discard(ctx, o.Key())
}

// release lets the replicas evict the windows that are older than the local retention, after reading their objects back.
func (j *job) release(ctx context.Context) error {
	if j.cfg.LocalRetention == 0 || j.Hold(ctx) != nil {
		return nil //nolint:nilerr // a migration is copying the files
	}
	began, objects := time.Now(), j.catalog.After(j.catalog.Released)
	for _, o := range objects {
		if j.Files.WindowEnd(o.MaxReceived) > j.ago(j.cfg.LocalRetention) {
			break
		}
		if err := j.verifyOrReplace(ctx, o); err != nil {
			return err
		}
		if !j.endsWindow(o) {
			continue
		}
		if err := j.commit(ctx, func(c *tier.Change) { c.Released = o.To }); err != nil || !j.inTime(began) {
			return err
		}
	}
	return nil
}

func (j *job) verifyOrReplace(ctx context.Context, o *tier.Object) error {
	if !j.hasFiles(o) {
		return nil
	}
	if err := j.verify(ctx, o); !unreadable(err) {
		return err
	}
	j.logger.Warn("tier: object differs from its upload, replacing it", "shard", j.shard, "path", o.Key())
	if err := j.uploadFiles(ctx, rangeOf(o)); err != nil {
		return err
	}
	return j.verify(ctx, j.catalog.After(o.From)[0])
}

// endsWindow reports whether the next rows belong to a later window. Only there do the files of all replicas have a boundary.
func (j *job) endsWindow(o *tier.Object) bool {
	for _, seg := range j.Files.Segments(j.shard) {
		if seg.To > o.To && seg.Rows > 0 {
			return seg.MaxReceived >= j.Files.WindowEnd(o.MaxReceived)
		}
	}
	return true
}
