package shard

import (
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"

	"github.com/sluice-iot/sluice/internal/lib/format"
	"github.com/sluice-iot/sluice/internal/lib/vfs"
	"github.com/sluice-iot/sluice/shard/rpc"
	"github.com/sluice-iot/sluice/telemetry"
)

// When a replica leaves its node, its term and vote are kept. If it ever comes back, it is
// the next incarnation, but raft notes votes by the address, which is the same. So it must
// not ask for votes or vote twice in a term.
//
// Before anything is removed, term, vote and incarnation are written durably to a file
// beside the replica's directory. While that file exists, the replica is not opened until
// the removal is complete. So a crash in between leaves the whole replica or nothing.

// retirement is the content of that file.
type retirement struct {
	Version  int    `json:"version"`
	Term     uint64 `json:"term"`
	VoteTerm uint64 `json:"vote_term"`
	Vote     []byte `json:"vote"`
	Rows     bool   `json:"rows"` // the store's rows go too
	// Aside is where the directory goes instead of being removed.
	Aside string `json:"aside"`
	// Incarnation is what the replica is when it comes back.
	Incarnation uint32 `json:"incarnation"`
}

const retirementVersion = 2

// Keys of hashicorp/raft 1.8.0 in its stable store.
var (
	keyTerm     = []byte("CurrentTerm")
	keyVoteTerm = []byte("LastVoteTerm")
	keyVote     = []byte("LastVoteCand")
)

func (h *Host) dir(id telemetry.ShardID) string {
	return filepath.Join(h.cfg.Dir, fmt.Sprintf("%05d", id))
}

func (h *Host) retirementFile(id telemetry.ShardID) string { return h.dir(id) + ".retired" }

// remains reports whether there is a replica on disk, or part of one. A replica has a
// directory from its first opening until its retirement is recorded.
func (h *Host) remains(id telemetry.ShardID) bool {
	for _, path := range []string{h.dir(id), h.retirementFile(id)} {
		if _, err := os.Stat(path); !errors.Is(err, fs.ErrNotExist) {
			return true
		}
	}
	return false
}

// retire deletes a replica that the cluster has moved away, with all that it holds. It may
// run (s), be damaged, or have left while the node was down; or an earlier attempt has
// failed. The caller holds opening.
func (h *Host) retire(id telemetry.ShardID, s *hosted) error {
	logger, log := h.logger.With("shard", id), h.deps.Log(rpc.GroupOf(id))
	if s != nil && h.detach(s) {
		if err := s.close(); err != nil {
			logger.Error("cannot close moved replica", "err", err)
		}
	}
	h.mu.Lock()
	delete(h.brokens, id)
	h.mu.Unlock()
	// What has begun may be the retirement of a damaged replica, which keeps the rows.
	if err := h.finishRetirement(id, log); err != nil {
		return err
	}
	if err := h.beginRetirement(id, log, retirement{Rows: true}); err != nil {
		return err
	}
	if err := h.finishRetirement(id, log); err != nil {
		return err
	}
	logger.Info("replica moved to another node")
	return nil
}

// detach takes a replica off the list; false when it is not the one there.
func (h *Host) detach(s *hosted) bool {
	h.mu.Lock()
	defer h.mu.Unlock()
	if h.shards[s.id] != s {
		return false
	}
	delete(h.shards, s.id)
	delete(h.builds, s.id)
	return true
}

func (h *Host) beginRetirement(id telemetry.ShardID, log Log, r retirement) (err error) {
	if _, err := os.Stat(h.retirementFile(id)); !errors.Is(err, fs.ErrNotExist) {
		return err // already begun: the log may no longer have what the file has
	}
	r.Version = retirementVersion
	incarnation, err := incarnationOf(log)
	if err != nil {
		return fmt.Errorf("read incarnation of shard %d: %w", id, err)
	}
	r.Incarnation = incarnation + 1
	if r.Term, err = log.GetUint64(keyTerm); err != nil {
		return fmt.Errorf("read term of shard %d: %w", id, err)
	}
	if r.VoteTerm, err = log.GetUint64(keyVoteTerm); err != nil {
		return fmt.Errorf("read vote of shard %d: %w", id, err)
	}
	if r.VoteTerm > 0 {
		if r.Vote, err = log.Get(keyVote); err != nil {
			return fmt.Errorf("read vote of shard %d: %w", id, err)
		}
	}
	b, err := json.Marshal(r)
	if err != nil {
		return fmt.Errorf("encode retirement of shard %d: %w", id, err)
	}
	if err := writeSynced(h.retirementFile(id), b); err != nil {
		return fmt.Errorf("record retirement of shard %d: %w", id, err)
	}
	return nil
}

// finishRetirement removes what a retired replica has left, if there is one.
func (h *Host) finishRetirement(id telemetry.ShardID, log Log) error {
	b, err := os.ReadFile(h.retirementFile(id))
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	if err != nil {
		return fmt.Errorf("read retirement of shard %d: %w", id, err)
	}
	var r retirement
	if err = json.Unmarshal(b, &r); err == nil {
		err = format.Check("it", r.Version, retirementVersion, retirementVersion)
	}
	if err != nil {
		return fmt.Errorf("decode retirement of shard %d: %w", id, err)
	}
	if err := log.Remove(); err != nil {
		return fmt.Errorf("remove shard %d from the log: %w", id, err)
	}
	if err := r.remember(log); err != nil {
		return fmt.Errorf("save the vote of shard %d: %w", id, err)
	}
	if r.Aside != "" {
		if err := os.Rename(h.dir(id), filepath.Join(h.cfg.Dir, r.Aside)); err != nil && !errors.Is(err, fs.ErrNotExist) {
			return fmt.Errorf("set aside snapshots of shard %d: %w", id, err)
		}
	} else if err := os.RemoveAll(h.dir(id)); err != nil {
		return fmt.Errorf("remove snapshots of shard %d: %w", id, err)
	}
	if r.Rows && h.deps.Drop != nil {
		if err := h.deps.Drop(id); err != nil {
			return fmt.Errorf("remove rows of shard %d: %w", id, err)
		}
	}
	if err := errors.Join(os.Remove(h.retirementFile(id)), vfs.OS{}.SyncDir(h.cfg.Dir)); err != nil {
		return fmt.Errorf("end retirement of shard %d: %w", id, err)
	}
	return nil
}

// remember stores incarnation, term and vote in the emptied log.
func (r *retirement) remember(log Log) error {
	if err := log.SetUint64(keyIncarnation, uint64(r.Incarnation)); err != nil {
		return err
	}
	if r.VoteTerm > 0 {
		if err := errors.Join(log.SetUint64(keyVoteTerm, r.VoteTerm), log.Set(keyVote, r.Vote)); err != nil {
			return err
		}
	}
	if r.Term > 0 {
		return log.SetUint64(keyTerm, r.Term)
	}
	return nil
}

// writeSynced makes a file with a content appear whole or not at all.
func writeSynced(path string, b []byte) error {
	if err := os.MkdirAll(filepath.Dir(path), 0o750); err != nil {
		return err
	}
	return vfs.ReplaceFile(path, b, 0o640)
}
