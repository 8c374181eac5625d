package shard

import (
	"context"

	"github.com/hashicorp/raft"

	"github.com/sluice-iot/sluice/cluster/serverid"
	"github.com/sluice-iot/sluice/shard/rpc"
	"github.com/sluice-iot/sluice/store"
	"github.com/sluice-iot/sluice/telemetry"
)

// Status describes this replica. digest asks for the digest of the state too.
func (s *Shard) Status(digest bool) rpc.ReplicaStatus {
	st := rpc.ReplicaStatus{Shard: s.id, Role: s.role(), Incarnation: serverid.Incarnation(s.raft.Server), Term: s.raft.CurrentTerm(), Committed: s.raft.CommitIndex(), Applied: s.raft.AppliedIndex()}
	st.Leader = s.raft.Leader()
	p := s.machine.Progress()
	st.Flushed, st.Durable, st.BacklogRows = p.Watermarks.Low(), p.Durable, p.GapRows
	st.PendingRows = p.Rows[telemetry.LaneLive] + st.BacklogRows
	st.LateRows, st.PendingMessages = p.Rows[telemetry.LaneLate], p.Messages
	st.Ready = s.Leading() == st.Term && st.Role == "leader"
	st.Target, st.Ranges = s.machine.Settings()
	st.EndAfter = s.machine.EndAfter()
	if why := s.copier.detectorError.Load(); why != nil && st.Ready {
		st.Behind = *why
	}
	if digest {
		st.Applied, st.Digest = s.machine.Digest() // raft's index counts entries the machine never sees
	}
	st.BacklogBytes = s.log.BytesSince(st.Durable)
	st.Unclaimed = st.Ready && s.claims.store != nil && s.claimed(st.Term) == nil
	st.Lost = s.losses()
	return st
}

func (s *Shard) role() string {
	if s.raft.State() == raft.Leader {
		return "leader"
	}
	if s.raft.Votes() {
		return "voter"
	}
	return "nonvoter" // or not a member yet
}

// Readings answers from store and unflushed rows as one; not stale, see Verify.
func (s *Shard) Readings(ctx context.Context, q store.Query) ([]store.Point, error) {
	return read(ctx, s, func() ([]store.Point, error) { return s.rows.Readings(ctx, q) })
}

// Buckets is Readings in buckets.
func (s *Shard) Buckets(ctx context.Context, q store.Aggregate) ([]store.Bucket, error) {
	return read(ctx, s, func() ([]store.Bucket, error) { return s.rows.Buckets(ctx, q) })
}
