package backup

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"log/slog"
	"os"
	"sync"

	"golang.org/x/sync/errgroup"

	"github.com/sluice-iot/sluice/store/parquet"
	"github.com/sluice-iot/sluice/telemetry"
)

// Verified is what a backup has.
type Verified struct {
	Shards []VerifiedShard `json:"shards"`
	// Firmware counts the files, and Settings the documents.
	Firmware int `json:"firmware"`
	Settings int `json:"settings"`
	// Problems keep it from being restored.
	Problems []string `json:"problems,omitempty"`
}

// VerifiedShard is a shard at the end of a backup.
type VerifiedShard struct {
	Index    uint64 `json:"index"`
	Digest   string `json:"digest"`   // of its state
	Compared bool   `json:"compared"` // with the one that its leader had, which was the same
	Applied  uint64 `json:"applied"`  // messages, as in the ledger
	Files    int    `json:"files"`
	Rows     uint64 `json:"rows"` // in them

	Tiered TieredObjects `json:"tiered,omitzero"`
}

// Verify reads all of a backup, and does with it what a restore would: every row of its files is compared with their digests,
// and the logs are applied. The error is for what has kept it from finding out. progress may be nil.
func (r *Repository) Verify(ctx context.Context, m *Manifest, progress func(done, all int)) (Verified, error) {
	return r.VerifyWithTier(ctx, m, Tier{}, progress)
}

// VerifyWithTier is Verify for a backup that may refer to tiered objects.
func (r *Repository) VerifyWithTier(ctx context.Context, m *Manifest, t Tier, progress func(done, all int)) (Verified, error) {
	v := Verified{Shards: make([]VerifiedShard, len(m.Shards))}
	if err := m.readable(); err != nil {
		return v, err
	}
	var mu sync.Mutex
	var hindered error
	problem := func(what string, err error) {
		mu.Lock()
		defer mu.Unlock()
		if errors.As(err, new(*StoreError)) || errors.Is(err, ErrKey) || errors.Is(err, errTierUnchecked) || errors.As(err, new(*fs.PathError)) { // the last: of TMPDIR
			hindered = cmp.Or(hindered, err)
		} else if err != nil {
			v.Problems = append(v.Problems, fmt.Sprintf("%s: %v", what, err))
		}
	}
	var c contents
	problem("settings", r.getDocument(ctx, m.Contents, &c))
	for _, texts := range c.Settings {
		v.Settings += len(texts)
	}
	for sum, blob := range c.Firmware {
		_, err := io.Copy(io.Discard, r.readBlob(ctx, blob))
		problem("firmware "+sum, err)
		v.Firmware++
	}
	logs, err := r.spoolLogs(ctx, m)
	if problem("logs", err); err == nil {
		defer logs.close()
	}
	dir, err := os.MkdirTemp("", "sluice-backup-*")
	if err != nil {
		return v, err
	}
	defer func() { _ = os.RemoveAll(dir) }() // temporary
	store, err := parquet.Open(slog.New(slog.DiscardHandler), nil, parquet.Config{Dir: dir})
	if err != nil {
		return v, err
	}
	var all errgroup.Group
	all.SetLimit(shardsAtOnce)
	done := 0
	for i := range m.Shards {
		all.Go(func() error {
			id, what := telemetry.ShardID(i), fmt.Sprint("shard ", i)
			problem(what, r.verifyFiles(ctx, &m.Shards[i], store, &v.Shards[i]))
			if logs != nil {
				problem(what, r.verifyState(ctx, m, logs, id, &t, &v.Shards[i]))
			}
			mu.Lock()
			defer mu.Unlock()
			if done++; progress != nil {
				progress(done, len(m.Shards))
			}
			return nil
		})
	}
	if err := cmp.Or(all.Wait(), store.Close(), ctx.Err(), hindered); err != nil || len(v.Problems) == 0 {
		return v, err
	}
	if _, err := r.fetch(ctx, manifestFolder+string(m.ID)); isMissing(err) {
		return v, fmt.Errorf("backup %s was pruned during verification: verify a backup that is retained longer, or stop pruning", m.ID)
	}
	return v, nil
}

// verifyFiles lets a store take one file after the other.
func (r *Repository) verifyFiles(ctx context.Context, s *Shard, store *parquet.Store, out *VerifiedShard) error {
	var files []File
	if err := r.getDocument(ctx, s.Files, &files); err != nil {
		return err
	}
	var errs []error
	for _, f := range files {
		if f.Segment.Expired {
			continue
		}
		from := r.readBlob(ctx, f.Blob)
		if err := store.Install(ctx, f.Segment, from); err != nil {
			errs = append(errs, cmp.Or(from.err, err))
		}
		if err := cmp.Or(store.Drop(f.Segment.Shard), ctx.Err()); err != nil {
			return err
		}
		out.Files, out.Rows = out.Files+1, out.Rows+f.Segment.Rows
	}
	return errors.Join(errs...)
}

// verifyState builds the state that a restore would, from each snapshot. With a database it does so for one that has nothing after
// the snapshot.
func (r *Repository) verifyState(ctx context.Context, m *Manifest, logs *spool, id telemetry.ShardID, t *Tier, out *VerifiedShard) error {
	for i := range m.Shards[id].Bases {
		base, stored := &m.Shards[id].Bases[i], (*telemetry.Watermarks)(nil)
		if m.Cluster.Database {
			stored = &base.Watermarks
		}
		state, err := r.checkedState(ctx, m, logs, id, base, stored)
		if err != nil {
			return err
		}
		out.Index, out.Digest, out.Compared, out.Applied = state.index, fmt.Sprintf("%016x", state.digest), out.Compared || state.compared, state.counts.Applied
		err = state.prepare(m, stored)
		if err == nil && !m.Cluster.Database { // a database has its own catalog
			out.Tiered, err = t.verify(ctx, state.Tier().Objects)
		}
		if state.Close(); err != nil {
			return err
		}
	}
	return nil
}
