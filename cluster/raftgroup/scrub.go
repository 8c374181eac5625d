package raftgroup

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"time"

	"github.com/hashicorp/raft"

	"github.com/sluice-iot/sluice/cluster/snapfile"
	"github.com/sluice-iot/sluice/internal/lib/retry"
)

// The snapshot of an idle group stays on the disk for months, until the next start or a follower far
// behind needs it. So snapshots are read back while the replica runs. If one is corrupt, nothing is
// lost yet, because its content is in memory, and the replica writes another one at once. For that
// moment its election gate is shut. Only if the node dies in between does the next start find the
// corruption, see CheckSnapshots.

// Scrub says how snapshots are read back.
type Scrub struct {
	Every          time.Duration // how often everything is read; 0 is never
	BytesPerSecond int64         // 0 is as fast as may be
}

// scrubRetry is how soon a corrupt snapshot that could not be replaced is tried again.
const scrubRetry = 2 * time.Second

// CorruptSnapshot reads the latest finished snapshot below dir back. name is that of a corrupt one,
// with the reason as err; an error without a name says nothing about the snapshot.
func CorruptSnapshot(ctx context.Context, dir string, scrub Scrub) (name string, err error) {
	latest := func() (string, error) {
		names, err := snapshotNames(dir)
		for _, n := range names {
			if snapfile.Finished(dir, n.id) {
				return n.id, nil
			}
		}
		return "", err
	}
	id, err := latest()
	if id == "" || err != nil {
		return "", err
	}
	err = snapfile.Verify(dir, id, func(bytes int) error { return scrub.wait(ctx, bytes) })
	if err == nil || ctx.Err() != nil {
		return "", ctx.Err()
	}
	if now, lerr := latest(); lerr != nil || now != id {
		return "", lerr // replaced, or removed, while it was read
	}
	return id, err
}

func (c Scrub) wait(ctx context.Context, bytes int) error {
	if c.BytesPerSecond > 0 && bytes > 0 {
		retry.Wait(ctx, time.Duration(float64(bytes)/float64(c.BytesPerSecond)*float64(time.Second)))
	}
	return ctx.Err()
}

// repeat calls look every c.Every, and after scrubRetry if it was not content.
func (c Scrub) repeat(ctx context.Context, look func(context.Context) (content bool)) {
	if c.Every <= 0 {
		return
	}
	for next := c.Every; retry.Wait(ctx, next); {
		if next = c.Every; !look(ctx) {
			next = min(c.Every, scrubRetry)
		}
	}
}

// scrub reads the snapshots of all replicas back; false when one is still corrupt.
func (rt *Runtime) scrub(ctx context.Context) bool {
	whole := true
	for _, r := range rt.all() {
		if ctx.Err() != nil {
			return true
		}
		whole = r.Scrub(ctx) && whole
	}
	return whole
}

// Scrub reads the latest snapshot back, and replaces a corrupt one by one of the state in memory. It
// returns false when that has failed.
func (r *Replica) Scrub(ctx context.Context) bool {
	if r.spec.Dir == "" {
		return true
	}
	name, err := CorruptSnapshot(ctx, r.spec.Dir, r.rt.cfg.Scrub)
	switch {
	case name != "":
		return r.replaceSnapshot(&CorruptError{Group: r.spec.Name, Snapshot: name, Err: err})
	case err == nil:
		r.setCorrupt(nil)
	case ctx.Err() == nil && !errors.Is(err, fs.ErrNotExist): // of descriptors, for example
		r.logger.Warn("cannot verify snapshot", "err", err)
	}
	return true
}

func (r *Replica) replaceSnapshot(c *CorruptError) bool {
	if r.setCorrupt(c) {
		r.logger.Error("snapshot is damaged, taking a new one from the in-memory state", "err", c)
		if r.rt.deps.OnCorrupt != nil {
			r.rt.deps.OnCorrupt(c)
		}
	}
	if r.State() == raft.Leader {
		r.relieve()
	}
	err := r.takeSnapshot()
	if err == nil {
		var name string
		if name, err = CorruptSnapshot(r.ctx, r.spec.Dir, Scrub{}); name == "" && err == nil {
			r.setCorrupt(nil)
			r.logger.Info("damaged snapshot replaced from the in-memory state", "snapshot", c.Snapshot)
			return true
		}
	}
	if r.ctx.Err() != nil {
		return true // it is another replica's by now
	}
	r.logger.Error("cannot replace damaged snapshot, retrying", "snapshot", c.Snapshot, "err", err)
	return false
}

func (r *Replica) takeSnapshot() error {
	if r.spec.Snapshot != nil {
		return r.spec.Snapshot(r)
	}
	return r.Await(r.ctx, r.Snapshot())
}

// setCorrupt notes a corrupt snapshot, or that there is none any more. It reports whether that is new,
// and shuts or opens the election gate.
func (r *Replica) setCorrupt(c *CorruptError) (changed bool) {
	r.mu.Lock()
	was := r.corrupt
	r.corrupt = c
	r.mu.Unlock()
	changed = (was == nil) != (c == nil) || c != nil && was.Snapshot != c.Snapshot
	if changed {
		r.Recheck()
	}
	return changed
}

// Corrupt lists the corrupt snapshots of replicas that run, until they have been replaced.
func (rt *Runtime) Corrupt() (out []error) {
	for _, r := range rt.all() {
		r.mu.Lock()
		if r.corrupt != nil {
			out = append(out, r.corrupt)
		}
		r.mu.Unlock()
	}
	return out
}

// CorruptError is a snapshot that cannot be read back.
type CorruptError struct {
	Group    string // its name
	Snapshot string
	Err      error
}

func (e *CorruptError) Error() string {
	return fmt.Sprintf("snapshot %s of %s is damaged: %v", e.Snapshot, e.Group, e.Err)
}

func (e *CorruptError) Unwrap() error { return e.Err }
