package recovery

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"slices"
	"time"

	"github.com/sluice-iot/sluice/cluster"
	"github.com/sluice-iot/sluice/cluster/meta"
	"github.com/sluice-iot/sluice/cluster/mux"
	"github.com/sluice-iot/sluice/shard"
	"github.com/sluice-iot/sluice/shard/extension"
	"github.com/sluice-iot/sluice/store"
	"github.com/sluice-iot/sluice/store/archive"
	"github.com/sluice-iot/sluice/telemetry"
	"github.com/sluice-iot/sluice/wal"
)

// Request says which nodes are left, and what to do.
type Request struct {
	// Survivors are the nodes that still have their directories, this one among them. The first
	// one goes on with the registry of the cluster. Empty: this node alone.
	Survivors []telemetry.NodeID
	// AcceptLoss are shards of which no survivor has a copy. They begin anew, empty.
	AcceptLoss []telemetry.ShardID
	Confirm    bool // do it; otherwise it is only described
	// Progress, unless nil, is told of each step, and how many shards it has done; total is 0 for other steps.
	Progress func(step string, done, total int)
}

// Files is the embedded store, see package parquet.
type Files interface {
	Shards() []telemetry.ShardID
	Segments(telemetry.ShardID) []store.Segment
	Missing(id telemetry.ShardID, upTo uint64) []store.Range
	Write(context.Context, *telemetry.Batch) ([16]byte, error)
}

// Database is the database that all nodes write, see package postgres.
type Database interface {
	Watermarks(context.Context, telemetry.ShardID) (telemetry.Watermarks, error)
}

// Node is a node that does not run. Its directory and its log are open.
type Node struct {
	Logger   *slog.Logger
	Identity *cluster.Identity
	Data     string // its directory
	Meta     *wal.Group
	Shard    func(telemetry.ShardID) shard.Log
	Features extension.Factory

	Files    Files    // nil with a database
	Database Database // nil with the embedded store
	// ExpectDivergence tells the database which shards are recovered, so that it raises no alarm for them; it may be nil.
	ExpectDivergence func(context.Context, []telemetry.ShardID) error
	// Archived lists the copies of files in the archive; nil without one.
	Archived func(context.Context) ([]archive.Object, error)
	// Amend, unless nil, changes the settings with which the recovered cluster starts.
	Amend func(*meta.Stopped)
	// CheckStore compares the store above with the one that the cluster remembers.
	CheckStore func(ctx context.Context, remembered string) (warning string, err error)

	Mux mux.Config // secret and certificates for the other nodes
	// Replica asks a node for its replica of a shard: whether it is open, and its last entry.
	Replica func(ctx context.Context, m *mux.Mux, peer string, id telemetry.ShardID) (open bool, last uint64, err error)
}

// stopped is what has been read of a Node.
type stopped struct {
	*Node
	survivors []telemetry.NodeID // the first one goes on with the meta group
	meta      *meta.Stopped
	shards    []*shard.Stopped // by id
	others    others
	progress  func(step string, done, total int)
}

// Recover describes what a node has, and makes the cluster go on with that from its next start.
// It may be called again after a crash.
func (n *Node) Recover(ctx context.Context, r Request) (*Survey, error) {
	s := &stopped{Node: n, progress: r.Progress}
	if s.progress == nil {
		s.progress = func(string, int, int) {}
	}
	if err := s.read(); err != nil {
		return nil, err
	}
	if err := s.hear(r.Survivors); err != nil {
		return nil, err
	}
	s.progress("querying the store", 0, 0)
	warning, err := s.CheckStore(ctx, s.meta.State.Store)
	if err != nil {
		return nil, err
	}
	stored, storeErr := s.storedElsewhere(ctx)
	s.progress("contacting the other nodes", 0, 0)
	out, err := s.survey(ctx, stored)
	if err != nil {
		return nil, err
	}
	out.Warning = warning
	if storeErr != nil {
		out.Unknown = storeErr.Error()
	}
	if err := out.accept(r.AcceptLoss, s.survivors[0]); err != nil || !r.Confirm {
		return out, err
	}
	if err := errors.Join(storeErr, out.possible()); err != nil {
		return out, err
	}
	if err := s.carryOut(ctx, out, stored); err != nil {
		return out, err
	}
	out.Done = true
	return out, nil
}

// hear takes note of the survivors.
func (s *stopped) hear(survivors []telemetry.NodeID) error {
	self := s.Identity.Node()
	if s.survivors = survivors; len(survivors) == 0 {
		s.survivors = []telemetry.NodeID{self}
	}
	if !slices.Contains(s.survivors, self) {
		return fmt.Errorf("this node, %s, is not among the survivors %v: add it to the list", self, s.survivors)
	}
	for _, id := range s.survivors {
		if _, ok := s.meta.State.Nodes[id]; !ok {
			return fmt.Errorf("unknown node %s: the cluster has %v", id, slices.Sorted(maps.Keys(s.meta.State.Nodes)))
		}
	}
	return nil
}

// accept plans to begin lost shards anew, which one node does for all.
func (v *Survey) accept(lost []telemetry.ShardID, first telemetry.NodeID) error {
	for _, id := range lost {
		if int(id) >= len(v.Shards) {
			return fmt.Errorf("there is no shard %d: the last one is %d", id, len(v.Shards)-1)
		}
		sh := &v.Shards[id]
		switch {
		case sh.Plan == PlanKeep && slices.Equal(sh.Voters, []telemetry.NodeID{v.Node}): // since the last attempt
		case sh.Plan != PlanMissing:
			return fmt.Errorf("shard %d is not lost: a survivor has a replica", id)
		case v.Node == first:
			sh.Plan = PlanEmpty
		default:
			sh.Plan = PlanOther
		}
	}
	return nil
}

// possible refuses what would make two clusters out of one.
func (v *Survey) possible() error {
	alone := v.Meta.Plan == PlanAlone || slices.ContainsFunc(v.Shards, func(s SurveyedShard) bool { return s.Plan == PlanTogether })
	for _, n := range v.Nodes {
		switch {
		case n.ID == v.Node:
		case n.Survives && n.Runs && alone:
			return fmt.Errorf("%s is running: stop all survivors, and start them after this command has run on each", n.ID)
		case n.Survives:
		case n.Runs:
			return fmt.Errorf("%s is not lost: it is running with its data. Add it to --survivors, or stop it permanently", n.ID)
		case v.Meta.Plan == PlanKeep:
			return fmt.Errorf("the survivors still have a quorum for membership changes: start them all, run `sluice nodes evict %s --force`, then stop this node and repeat this command for its shards", n.ID)
		}
	}
	return nil
}

// carryOut writes. The registry comes first, with the evictions: if a crash ends it there, lost
// nodes that come back find no way in, and shards that wait say so.
func (s *stopped) carryOut(ctx context.Context, v *Survey, stored map[telemetry.ShardID]telemetry.Watermarks) error {
	now, heard := time.Now(), s.meta.Replica.Term
	for _, sh := range s.shards {
		heard = max(heard, sh.Replica.Term)
	}
	if err := s.announce(ctx, v); err != nil {
		return err
	}
	if v.Meta.Plan == PlanAlone {
		if s.Amend != nil {
			s.Amend(s.meta)
		}
		if err := s.meta.Recover(s.Identity.Peer(), s.survivors, heard, now); err != nil {
			return err
		}
	}
	for i, sh := range s.shards {
		s.progress("recovering shards", i, len(s.shards))
		var err error
		switch v.Shards[i].Plan {
		case PlanAlone, PlanTogether:
			if err = s.fillMissing(ctx, sh); err == nil {
				err = sh.Recover(s.survives, stored[sh.Shard], now)
			}
		case PlanEmpty:
			sh.Durable = stored[sh.Shard].Low() // it begins behind these
			if err = s.fillMissing(ctx, sh); err == nil {
				err = sh.Begin(stored[sh.Shard], heard, now)
			}
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// announce tells the database which shards continue from a log that may lack stored entries.
func (s *stopped) announce(ctx context.Context, v *Survey) error {
	var shards []telemetry.ShardID
	for i, sh := range s.shards {
		if plan := v.Shards[i].Plan; plan == PlanAlone || plan == PlanTogether || plan == PlanEmpty {
			shards = append(shards, sh.Shard)
		}
	}
	if s.ExpectDivergence == nil || len(shards) == 0 {
		return nil
	}
	return s.ExpectDivergence(ctx, shards)
}

// survives reports whether the directory of a peer is whole.
func (s *stopped) survives(peer string) bool {
	n, ok := s.meta.State.ByPeer(peer)
	return ok && slices.Contains(s.survivors, n.ID)
}

// fillMissing notes that ranges have no rows, because nobody has them any more. Otherwise every
// query of the shard would wait for them, and so would every new replica.
func (s *stopped) fillMissing(ctx context.Context, sh *shard.Stopped) error {
	for _, r := range s.missing(sh) {
		if _, err := s.Files.Write(ctx, &telemetry.Batch{Shard: sh.Shard, From: r.From, To: r.To}); err != nil {
			return fmt.Errorf("mark rows %d to %d of shard %d as lost: %w", r.From+1, r.To, sh.Shard, err)
		}
	}
	return nil
}

// databaseMax is how long the database may take to tell its watermarks.
const databaseMax = 15 * time.Second

// storedElsewhere is up to where the rows of each shard are in a store that the lost nodes have
// written, too. Their entries may not be in the log here, and others must not get their numbers.
func (s *stopped) storedElsewhere(ctx context.Context) (map[telemetry.ShardID]telemetry.Watermarks, error) {
	out := map[telemetry.ShardID]telemetry.Watermarks{}
	if s.Database != nil {
		ctx, cancel := context.WithTimeout(ctx, databaseMax)
		defer cancel()
		for _, sh := range s.shards {
			w, err := s.watermarks(ctx, sh.Shard)
			if err != nil {
				return nil, fmt.Errorf("check the contents of the database: %w", err)
			}
			out[sh.Shard] = w
		}
		return out, nil
	}
	upTo := func(id telemetry.ShardID, to uint64) {
		w := out[id]
		w.To[telemetry.LaneLive] = max(w.To[telemetry.LaneLive], to)
		w.To[telemetry.LaneLate] = w.To[telemetry.LaneLive]
		out[id] = w
	}
	for _, id := range s.Files.Shards() {
		for _, seg := range s.Files.Segments(id) {
			upTo(id, seg.To)
		}
	}
	if s.Archived == nil {
		return out, nil
	}
	objects, err := s.Archived(ctx)
	if err != nil {
		return nil, err
	}
	for _, o := range objects {
		upTo(o.Shard, o.To)
	}
	return out, nil
}

// watermarks waits for a database that has just been opened.
func (s *stopped) watermarks(ctx context.Context, id telemetry.ShardID) (telemetry.Watermarks, error) {
	for {
		w, err := s.Database.Watermarks(ctx, id)
		if err == nil || !errors.Is(err, store.ErrUnavailable) {
			return w, err
		}
		select {
		case <-ctx.Done():
			return w, err
		case <-time.After(100 * time.Millisecond):
		}
	}
}
