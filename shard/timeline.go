package shard

import (
	"context"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"time"

	"github.com/sluice-iot/sluice/shard/machine"
	"github.com/sluice-iot/sluice/store/lineage"
)

// timeline returns the timeline of this replica's leadership in a term, and begins it if necessary.
func (s *Shard) timeline(ctx context.Context, term uint64) (lineage.Timeline, error) {
	t := s.machine.Timeline()
	if t.Term == term {
		return t, nil
	}
	if _, err := s.Call(ctx, machine.TimelineEntry(rand.Uint64(), s.clock.Micros(time.Now()))); err != nil {
		return t, fmt.Errorf("begin timeline: %w", err)
	}
	if t = s.machine.Timeline(); t.Term != term {
		return t, s.notLeader()
	}
	return t, nil
}

// History returns the history of the log, including the timeline of this leader. It fails on other replicas.
func (s *Shard) History(ctx context.Context) (lineage.History, error) {
	term := s.Leading()
	if term == 0 {
		return nil, s.notLeader()
	}
	if _, err := s.timeline(ctx, term); err != nil {
		return nil, err
	}
	return s.machine.History(), nil
}

// useTimeline begins the timeline of a new leader.
func (s *Shard) useTimeline(ctx context.Context) {
	if _, err := s.timeline(ctx, s.Leading()); err != nil { // the next tick retries
		s.logger.Debug("cannot begin timeline", "err", err)
	}
}

// storeTimeline makes the latest timeline durable on this replica.
func (s *Shard) storeTimeline() {
	if err := s.positions.store(s.log, s.machine.Timeline()); err != nil { // the log stops the node if its disk has failed
		s.logger.Warn("cannot store timeline", "err", err)
	}
}

// losses is the alarm of a shard for acknowledged data that is lost or at risk; "" if there is none.
func (s *Shard) losses() string {
	all := []string{s.flush.Lost(), s.divergence(), s.divergedMembers(), s.filesAhead()}
	return strings.Join(slices.DeleteFunc(all, func(s string) bool { return s == "" }), "; ")
}
