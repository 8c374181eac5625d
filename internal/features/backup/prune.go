package backup

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"time"

	"golang.org/x/sync/errgroup"
)

const (
	// orphanAge is how long a blob stays that no backup has named: one that is being made may take days.
	orphanAge = 7 * 24 * time.Hour
	// Of a series, all backups stay for keepAll, then one an hour for keepHourly, then one a day.
	keepAll, keepHourly = 15 * time.Minute, 48 * time.Hour
	// objectsAtOnce are read or removed.
	objectsAtOnce = 8
)

// expired chooses the backups that go. Their age is counted back from the latest one, so that nothing more goes once backups
// have stopped.
func expired(ids []ID, keep time.Duration) (gone []ID) {
	for i, id := range ids[:max(0, len(ids)-1)] {
		age, next := ids[len(ids)-1].Time().Sub(id.Time()), ids[i+1]
		slot := time.Hour
		if age > keepHourly {
			slot = 24 * time.Hour
		}
		last := next.cluster() != id.cluster() && !slices.ContainsFunc(ids[i+1:], func(later ID) bool { return later.cluster() == id.cluster() })
		if age > keep || id.series() && age > keepAll && !last && next.Time().Truncate(slot).Equal(id.Time().Truncate(slot)) {
			gone = append(gone, id)
		}
	}
	return gone
}

// Pruned is what Prune has removed.
type Pruned struct {
	Backups []ID `json:"backups"`
	Objects int  `json:"objects"` // of blobs
	Kept    int  `json:"kept"`    // backups
}

// Prune removes the backups that are older than keep, thins out series, and removes what no other backup needs. The latest
// one always stays. With dryRun it only names the backups.
func (r *Repository) Prune(ctx context.Context, keep time.Duration, dryRun bool) (p Pruned, err error) {
	ids, err := r.List(ctx)
	if err != nil || len(ids) == 0 {
		return p, cmp.Or(err, ErrEmpty)
	}
	p.Backups = expired(ids, keep)
	p.Kept = len(ids) - len(p.Backups)
	// What is left has to be readable, with this key, before anything goes.
	if _, err := r.blobsOf(ctx, ids[len(ids)-1:], true); err != nil || dryRun {
		return p, err
	}
	freed, err := r.blobsOf(ctx, p.Backups, false)
	if err == nil {
		err = eachAtOnce(ctx, p.Backups, func(ctx context.Context, id ID) error { return r.remove(ctx, manifestFolder+string(id)) })
	}
	if err == nil {
		p.Objects, err = r.sweep(ctx, freed)
	}
	return p, err
}

// sweep removes the blobs that no backup names, if they are old or some has named them.
func (r *Repository) sweep(ctx context.Context, freed map[string]bool) (objects int, err error) {
	ids, err := r.List(ctx) // anew, see the invariants
	if err != nil {
		return 0, err
	}
	needed, err := r.blobsOf(ctx, ids, true)
	if err != nil {
		return 0, fmt.Errorf("%w: the blobs it references are unknown, so no blob is removed; if the backup is lost, remove its object in %s", err, r.prefix+manifestFolder)
	}
	names, err := r.list(ctx, blobFolder)
	if err != nil {
		return 0, err
	}
	names = slices.DeleteFunc(names, func(name string) bool {
		id, begun, ours := blobOf(name)
		return !ours || needed[id] || !freed[id] && time.Since(begun) < orphanAge
	})
	return len(names), eachAtOnce(ctx, names, func(ctx context.Context, name string) error { return r.remove(ctx, blobFolder+name) })
}

// blobsOf are those that some backups name. Unless all of them are wanted, it leaves out what is damaged.
func (r *Repository) blobsOf(ctx context.Context, ids []ID, all bool) (map[string]bool, error) {
	var mu sync.Mutex
	blobs := map[string]bool{}
	add := func(b Blob) (first bool) {
		mu.Lock()
		defer mu.Unlock()
		first, blobs[b.ID] = !blobs[b.ID], true
		return first
	}
	err := eachAtOnce(ctx, ids, func(ctx context.Context, id ID) error {
		m, err := r.Manifest(ctx, id)
		if err == nil {
			if err = r.eachBlob(ctx, m, add); err != nil {
				err = fmt.Errorf("backup %s: %w", id, err)
			}
		}
		if !all && errors.As(err, new(*DamageError)) {
			return nil
		}
		return err
	})
	return blobs, err
}

// eachBlob gives the blobs of a backup. One that names others is read if give says that it is new.
func (r *Repository) eachBlob(ctx context.Context, m *Manifest, give func(Blob) (first bool)) error {
	for _, l := range m.Logs {
		give(l.Blob)
	}
	var c contents
	if give(m.Contents) {
		if err := r.getDocument(ctx, m.Contents, &c); err != nil {
			return err
		}
	}
	for _, b := range c.Firmware {
		give(b)
	}
	for i := range m.Shards {
		for _, base := range m.Shards[i].Bases {
			give(base.Snapshot)
		}
		var files []File
		if list := m.Shards[i].Files; give(list) {
			if err := r.getDocument(ctx, list, &files); err != nil {
				return err
			}
		}
		for _, f := range files {
			give(f.Blob)
		}
	}
	return nil
}

func eachAtOnce[T any](ctx context.Context, list []T, do func(context.Context, T) error) error {
	all, ctx := errgroup.WithContext(ctx)
	all.SetLimit(objectsAtOnce)
	for _, one := range list {
		all.Go(func() error {
			if err := ctx.Err(); err != nil {
				return err
			}
			return do(ctx, one)
		})
	}
	return all.Wait()
}
