package raftgroup

import (
	"errors"
	"fmt"
	"slices"
	"time"
)

// A replica whose snapshot or rows are corrupt stays out of elections until they are repaired: its
// election gate is shut. It gives no vote, asks for none, and transfers a leadership. It still takes
// entries, because its log is whole and commits must not wait for the repair. To its group, its
// messages about elections seem to be lost. Raft is made for that, so nothing about safety changes.
//
// The gate is shut only while there is a leader or may soon be one. If the group finds no leader
// without this replica for GateMax, it has probably lost another member, and nobody could repair
// this one either. Its vote is still valid, because log, term and vote are not corrupt, and without
// it the group might stay without a leader for ever.

// errGate answers who asks for the vote of a corrupt replica.
var errGate = errors.New("the replica is excluded from elections until it is repaired")

// Corrupt is what is corrupt in the replica and not repaired yet; nil: nothing.
func (r *Replica) Corrupt() error {
	r.mu.Lock()
	c := r.corrupt
	r.mu.Unlock()
	if c != nil {
		return c
	}
	if r.spec.Corrupt != nil {
		return r.spec.Corrupt()
	}
	return nil
}

// gate is why the replica stays out of elections, nil if it takes part. It does not block.
func (r *Replica) gate() error {
	why := r.Corrupt()
	r.mu.Lock()
	said := r.gated
	r.gated = why != nil
	silence := r.election.silence(time.Now())
	r.mu.Unlock()
	switch {
	case why != nil && !said:
		r.logger.Warn("replica excluded from voting and elections until it is repaired", "err", why)
	case why == nil && said:
		r.logger.Info("replica repaired, taking part in elections again")
	}
	if why == nil || silence >= r.rt.cfg.GateMax || r.alone() {
		return nil
	}
	return fmt.Errorf("%w: %w", errGate, why)
}

// alone reports whether the replica is the only voter: nobody else could lead.
func (r *Replica) alone() bool {
	return r.opened.Load() && slices.Equal(r.Voters(), []string{r.rt.cfg.Self})
}

// refuse is gate for the transport.
func (r *Replica) refuse() error {
	err := r.gate()
	if err != nil {
		r.rt.deps.Metrics.Refusals.Inc()
	}
	return err
}

// Recheck looks at once whether anything is corrupt, after the answer of Spec.Corrupt has changed.
func (r *Replica) Recheck() { _ = r.gate() } // says so

// leaveCorrupt gives the leaderships of corrupt replicas away. They could not answer queries for
// rows that are gone anyway.
func (rt *Runtime) leaveCorrupt() {
	gated := 0
	corrupt := map[*Replica]bool{}
	for _, r := range rt.all() {
		if r.gate() != nil {
			gated++
		}
		r.mu.Lock()
		corrupt[r] = r.gated
		r.mu.Unlock()
	}
	rt.deps.Metrics.Gated.Set(float64(gated))
	rt.relieve(func(r *Replica) bool { return corrupt[r] })
}
