package raftgroup

import (
	"context"
	"time"

	"github.com/hashicorp/raft"

	"github.com/sluice-iot/sluice/internal/lib/retry"
)

// Raft's own timers are long, so that a busy CPU never causes an election. Campaigns make the
// common cases fast:
//
//   - a leader's node is down by two independent signals: the survivors campaign, the first in
//     line at once, the next one Stagger later;
//   - all nodes restart: nobody knows a leader, so replicas campaign in line as soon as a quorum of
//     them says so;
//   - the first in line lags: a replica that is ahead overtakes it.

const (
	reachEvery = 20 * time.Millisecond
	reachTries = 25
	// overtakeAfter is what a candidate gets to win without this replica's vote.
	overtakeAfter = 20 * time.Millisecond
	// overtakeStagger separates two replicas that are both ahead of the candidate: the election
	// of the first ends the wait of the second.
	overtakeStagger = 60 * time.Millisecond
	// termWaitMax bounds the wait for raft to store a candidate's term. Raft ignores the term of some requests.
	termWaitMax   = time.Second
	termWaitEvery = 2 * time.Millisecond
)

// Campaign starts an election here at once, without a pre-vote: other voters follow even though
// they have a leader. It does nothing where the replica has no vote or has to stay out.
func (r *Replica) Campaign() {
	if !r.Votes() || r.gate() != nil {
		return
	}
	if err := r.rt.deps.Transport.Campaign(r.spec.Group); err != nil {
		r.logger.Debug("could not campaign", "err", err)
		return
	}
	r.rt.deps.Metrics.Campaigns.Inc()
}

// PeerDown campaigns for the groups that a dead peer led. It returns at once.
func (rt *Runtime) PeerDown(peer string) {
	if rt.unfit(rt.cfg.Self) {
		return // the fault is probably here, and a campaign would unseat a healthy leader
	}
	told := time.Now()
	for _, r := range rt.all() {
		if r.Leader() != peer || r.State() != raft.Follower {
			continue
		}
		wait := time.Duration(r.rank(peer)) * Stagger
		rt.Go(func() {
			if !retry.Wait(r.ctx, wait) {
				return
			}
			alive := r.LastContact().After(told) || rt.deps.Alive != nil && rt.deps.Alive(r.spec.Group) // it was not dead after all
			if r.Leader() == peer && r.State() == raft.Follower && !alive && r.reachesQuorum() {
				r.Campaign()
			}
		})
	}
}

// rank is this replica's place in the line of those that campaign. A node with a bad disk is the
// last: the leader of a full one can store nothing, not even its first entry, and would win again
// and again. Several such nodes keep their order, or they would split the vote.
func (r *Replica) rank(dead string) int {
	voters := r.Voters()
	place := rank(line(r.spec.Group, voters, r.preferred()), r.rt.cfg.Self, func(p string) bool {
		return p != dead && !r.rt.unfit(p) && r.rt.deps.Transport.Connected(p)
	})
	if r.rt.badDisk.Load() {
		place += len(voters)
	}
	return place
}

// reachesQuorum reports whether a quorum of the voters answers, soon. A node that is cut off holds
// all others for dead. If it campaigned, its term would unseat the others' leader as soon as they
// meet again. One that was paused finds its connections closed, and has new ones at once.
func (r *Replica) reachesQuorum() bool {
	for range reachTries {
		voters, votes := r.Voters(), 0
		for _, p := range voters {
			if p == r.rt.cfg.Self || r.rt.deps.Transport.Answers(p) {
				votes++
			}
		}
		if votes > len(voters)/2 {
			return true
		}
		if !retry.Wait(r.ctx, reachEvery) {
			return false
		}
	}
	return false
}

// elect campaigns for the groups of which nobody knows a leader. It reports whether all have one.
func (rt *Runtime) elect(ctx context.Context, now time.Time) (led bool) {
	var lost []*Replica
	all := rt.all()
	led = len(all) > 0
	for _, r := range all {
		led = led && r.Leader() != ""
		if r.candidate(now) {
			lost = append(lost, r)
		}
	}
	if len(lost) == 0 {
		return led
	}
	known := rt.leaders(ctx, lost)
	for _, r := range lost {
		// An election may have begun or ended while the peers were asked.
		if nobodyLeads(len(r.Voters()), rt.cfg.Self, known[r.spec.Group]) && r.candidate(time.Now()) {
			r.Campaign()
			r.mu.Lock()
			r.election = r.election.campaigned(now, rt.cfg.ElectionTimeout)
			r.mu.Unlock()
		}
	}
	return false
}

// candidate reports whether it is this replica's turn to campaign, if the others know no leader.
func (r *Replica) candidate(now time.Time) bool {
	led, term := r.Leader() != "" || r.State() == raft.Leader, r.CurrentTerm()
	r.mu.Lock()
	if led {
		r.election = r.election.led(term)
	} else {
		r.election = r.election.leaderless(now, term, r.rt.cfg.Patience)
	}
	e := r.election
	r.mu.Unlock()
	// A candidate of raft sends a pre-vote first. A voter that lags, and does not know this
	// server as a member yet, refuses that for ever.
	waits := r.State() == raft.Follower || r.State() == raft.Candidate && e.stuck(now)
	return e.turn(now, 0) && waits && r.Votes() && e.turn(now, r.rank(""))
}

// leaders asks every peer once, and returns the leaders that the replicas of each group know. A
// peer that does not answer is left out.
func (rt *Runtime) leaders(ctx context.Context, lost []*Replica) map[uint32][]string {
	ctx, cancel := context.WithTimeout(ctx, Stagger)
	defer cancel()
	groups := map[string][]uint32{}
	for _, r := range lost {
		for _, p := range r.Voters() {
			if p != rt.cfg.Self && rt.deps.Transport.Connected(p) {
				groups[p] = append(groups[p], r.spec.Group)
			}
		}
	}
	answers := make(chan []status, len(groups))
	for p, of := range groups {
		go func() {
			st, _ := rt.ask(ctx, p, of...)
			answers <- st
		}()
	}
	known := map[uint32][]string{}
	for range groups {
		for _, st := range <-answers {
			known[st.group] = append(known[st.group], st.leader)
		}
	}
	return known
}

// overtake campaigns when a candidate has asked for a vote that it cannot get, because its log is
// behind the one here, and nobody has won in the meantime. The replica that campaigns first may be
// the follower that lags, and if only two of three replicas are left, only this one can win. The
// request has made it forget the dead leader, so nothing else would make it campaign for most of a
// second.
func (r *Replica) overtake(req raft.RequestVoteRequest) {
	if !r.awaitTerm(req.Term) {
		return
	}
	if !retry.Wait(r.ctx, overtakeAfter+time.Duration(r.rank(string(req.Addr)))*overtakeStagger) {
		return
	}
	if r.Leader() != "" || r.State() != raft.Follower || r.CurrentTerm() != req.Term || !r.aheadOf(req.LastLogTerm, req.LastLogIndex) {
		return
	}
	r.logger.Info("overtaking a candidate whose log is behind", "candidate", string(req.Addr), "term", req.Term)
	r.Campaign()
}

// awaitTerm reports whether the replica reaches a term soon. Raft announces a request for a vote before it syncs the request's term.
func (r *Replica) awaitTerm(term uint64) bool {
	deadline := time.Now().Add(termWaitMax)
	for r.CurrentTerm() < term {
		if time.Now().After(deadline) || !retry.Wait(r.ctx, termWaitEvery) {
			return false
		}
	}
	return true
}

// aheadOf reports whether this replica's log is the more up-to-date one, as raft compares them.
func (r *Replica) aheadOf(term, index uint64) bool {
	last := r.LastIndex()
	var e raft.Log
	if err := r.spec.Log.GetLog(last, &e); err != nil {
		return false // a snapshot's end: raft's own timers remain
	}
	return e.Term > term || e.Term == term && last > index
}
