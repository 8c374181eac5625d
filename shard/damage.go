package shard

import (
	"errors"
	"fmt"
	"log/slog"
	"path/filepath"
	"time"

	"github.com/sluice-iot/sluice/cluster/raftgroup"
	"github.com/sluice-iot/sluice/shard/rpc"
	"github.com/sluice-iot/sluice/telemetry"
)

// A replica whose latest snapshot cannot be read has lost its state up to the snapshot.
// It still has its vote and the entries since, because the log is another file. It is
// not started, but asks the leader to remove it from the group. After that it sets the
// snapshots aside, empties its log except for term and vote, and is rebuilt as its next
// incarnation, see incarnation.go. Until then it is silent: it counts for no quorum and
// stands in no election. It keeps its log, which may be one of only two with some entry.

// broken is a replica that is not started because of damage.
type broken struct {
	place       Replica
	err         error // a *raftgroup.CorruptError or a *DivergedError
	incarnation uint32
}

// countDamage counts a corrupt snapshot and tells the node.
func (h *Host) countDamage(err error) {
	h.metrics.damaged.Inc()
	if h.deps.OnDamage != nil {
		h.deps.OnDamage(err)
	}
}

func (h *Host) reportDamage(logger *slog.Logger, damage error, text string) {
	logger.Error(text, "err", damage)
	h.countDamage(damage)
}

// checkSnapshots verifies the snapshot that a replica would start from.
func (h *Host) checkSnapshots(id telemetry.ShardID, dir string, log Log) error {
	logger := h.logger.With("shard", id)
	name, err := raftgroup.CheckSnapshots(logger, dir, log, func(name string, err error) {
		h.reportDamage(logger, &raftgroup.CorruptError{Group: nameOf(id), Snapshot: name, Err: err}, "snapshot is damaged: recovering the replica from its log")
	})
	if name != "" {
		return &raftgroup.CorruptError{Group: nameOf(id), Snapshot: name, Err: err}
	}
	return err
}

// keepBroken remembers a replica that must not be started.
func (h *Host) keepBroken(r Replica, err error) error {
	h.mu.Lock()
	defer h.mu.Unlock()
	if b := h.brokens[r.Shard]; b != nil {
		b.place = r
		return nil
	}
	incarnation, ierr := incarnationOf(h.deps.Log(rpc.GroupOf(r.Shard)))
	if ierr != nil {
		return fmt.Errorf("read incarnation of shard %d: %w", r.Shard, ierr)
	}
	h.brokens[r.Shard] = &broken{place: r, err: err, incarnation: incarnation}
	if errors.As(err, new(*DivergedError)) {
		h.logger.Error("replica has diverged: it neither votes nor leads until it has been rebuilt from its peers", "shard", r.Shard)
		return nil
	}
	h.reportDamage(h.logger.With("shard", r.Shard), err, "replica is damaged: it neither votes nor leads until it has been rebuilt from its peers")
	return nil
}

// Damaged lists the replicas here that are damaged and not rebuilt yet.
func (h *Host) Damaged() []error {
	h.mu.RLock()
	defer h.mu.RUnlock()
	var out []error
	for _, b := range h.brokens {
		out = append(out, b.err)
	}
	return out
}

// reopenBroken starts a broken replica over with an empty log. It is called when a leader
// wants to add the replica, which shows that the group has gone on without it.
func (h *Host) reopenBroken(id telemetry.ShardID) {
	h.mu.RLock()
	b := h.brokens[id]
	h.mu.RUnlock()
	if b == nil {
		return
	}
	h.opening.Lock()
	defer h.opening.Unlock()
	h.mu.RLock()
	again, closed, place := h.brokens[id], h.closed, b.place
	h.mu.RUnlock()
	if again != b || closed {
		return
	}
	err := h.setAside(id)
	if err == nil {
		err = h.open(place)
	}
	if err != nil { // the leader asks again
		h.logger.Error("cannot rebuild damaged replica", "shard", id, "err", err)
		return
	}
	h.mu.Lock()
	delete(h.brokens, id)
	h.mu.Unlock()
	h.logger.Info("damaged replica set aside, rebuilding it", "shard", id)
}

// setAside keeps the damaged snapshots under another name, empties the log, and
// makes the replica its next incarnation. The rows of a diverged replica go with its snapshots.
func (h *Host) setAside(id telemetry.ShardID) error {
	log, suffix := h.deps.Log(rpc.GroupOf(id)), ".damaged-"
	diverged := errors.As(h.checkDiverged(id), new(*DivergedError))
	if diverged {
		suffix = divergedSuffix
	}
	if diverged && h.deps.KeepRows != nil {
		if err := h.deps.KeepRows(id, filepath.Join(h.dir(id), keptRowsDir)); err != nil {
			return fmt.Errorf("keep the rows of shard %d: %w", id, err)
		}
	}
	aside := fmt.Sprintf("%s%s%d", filepath.Base(h.dir(id)), suffix, h.cfg.Clock.Micros(time.Now()))
	if err := h.beginRetirement(id, log, retirement{Aside: aside, Rows: diverged}); err != nil {
		return err
	}
	return h.finishRetirement(id, log)
}
