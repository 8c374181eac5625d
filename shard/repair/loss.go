package repair

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/sluice-iot/sluice/cluster"
	"github.com/sluice-iot/sluice/internal/lib/obs"
	"github.com/sluice-iot/sluice/shard/device"
	"github.com/sluice-iot/sluice/store"
	"github.com/sluice-iot/sluice/telemetry"
)

const (
	// absentAfter is how long nothing must be found, in absentLooks attempts, before that is said:
	// nodes that restart have what others look for.
	absentAfter = 15 * time.Second
	absentLooks = 5
)

// absence is what could not be fetched of a shard.
type absence struct {
	ranges []store.Range
	since  time.Time
	looks  int   // without any progress
	err    error // of the last one: who has not answered
}

// looked notes what is missing after an attempt to fetch it.
func (s *Store) looked(id telemetry.ShardID, missing []store.Range, err error, now time.Time) {
	s.mu.Lock()
	defer s.mu.Unlock()
	have := s.absent[id]
	switch {
	case len(missing) == 0:
		delete(s.absent, id)
		return
	case have == nil || !slices.Equal(have.ranges, missing):
		have = &absence{ranges: missing, since: now}
		s.absent[id] = have
	}
	have.looks, have.err = have.looks+1, err
}

// lasting is what has been missing for so long that it must be said.
func (s *Store) lasting(id telemetry.ShardID, now time.Time) (absence, bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	have := s.absent[id]
	if have == nil || have.looks < absentLooks || now.Sub(have.since) < absentAfter {
		return absence{}, false
	}
	return *have, true
}

// Lost implements flush.LocalStore.
func (s *Store) Lost(id telemetry.ShardID) string {
	gone, ok := s.lasting(id, time.Now())
	if !ok {
		return ""
	}
	var entries []string
	for _, r := range gone.ranges[:min(3, len(gone.ranges))] {
		entries = append(entries, fmt.Sprintf("%d to %d", r.From+1, r.To))
	}
	if more := len(gone.ranges) - len(entries); more > 0 {
		entries = append(entries, fmt.Sprintf("%d more ranges", more))
	}
	what := fmt.Sprintf("the rows of entries %s of shard %d are not in the files of its leader", strings.Join(entries, ", "), id)
	if gone.err != nil {
		return fmt.Sprintf("%s, and queries that need them fail: %s", what, obs.OneLine(gone.err.Error()))
	}
	return fmt.Sprintf("%s, nor on any other node, and queries that need them fail: if store.database was set on a node for a while, they are in that database, "+
		"and configuring it on all nodes brings them back (see \"Rows in two stores\" in docs/reference/old-databases.md); or accept the loss with `sluice shards accept-loss %d`", what, id)
}

// AcceptLoss implements flush.LocalStore.
func (s *Store) AcceptLoss(id telemetry.ShardID) error {
	if _, ok := s.lasting(id, time.Now()); !ok {
		return fmt.Errorf("shard %d has lost nothing: %w", id, device.ErrNotFound)
	}
	ctx, cancel := context.WithTimeout(context.Background(), acceptMax)
	defer cancel()
	return s.giveUp(ctx, id)
}

// acceptMax bounds the last attempt to find rows that are to be given up.
const acceptMax = 20 * time.Second

// giveUp writes files without rows in the place of those that no replica has. The other replicas
// fetch these.
func (s *Store) giveUp(ctx context.Context, id telemetry.ShardID) error {
	upTo := s.host.Stored()[id]
	for _, r := range s.Missing(id, upTo) {
		if err := s.fetch(ctx, id, r); err != nil {
			return fmt.Errorf("%w: a node that may have the rows must be checked first: %w", store.ErrUnavailable, err)
		}
	}
	missing := s.Missing(id, upTo)
	if len(missing) == 0 {
		return nil
	}
	if err := s.nobodyBehind(ctx, id, missing[len(missing)-1].To); err != nil {
		return err
	}
	for _, r := range missing {
		if _, err := s.Write(ctx, &telemetry.Batch{Shard: id, From: r.From, To: r.To}); err != nil {
			return fmt.Errorf("mark the rows of entries %d to %d of shard %d as lost: %w", r.From+1, r.To, id, err)
		}
		s.logger.Warn("operator accepted the loss of rows that no replica has", "shard", id, "from", r.From, "to", r.To)
	}
	s.looked(id, nil, nil, time.Now())
	return nil
}

// nobodyBehind is an error if a replica has yet to write, from its log, rows up to an index.
func (s *Store) nobodyBehind(ctx context.Context, id telemetry.ShardID, upTo uint64) error {
	durable, err := s.peers.Durable(ctx, id)
	if err != nil {
		return err
	}
	for _, peer := range s.peers.Replicas(id) {
		if durable[peer] < upTo {
			return fmt.Errorf("%w: %s is lagging and may still have the rows in its log", store.ErrUnavailable, peer)
		}
	}
	return nil
}

// away is about a replica that cannot be asked for its files.
func away(peer string) error {
	id, _, err := cluster.SplitPeer(peer)
	if err != nil {
		return err
	}
	return fmt.Errorf("%s may have them and is not connected: start it, or evict it if it is lost", id)
}
