package raftgroup

import (
	"slices"
	"time"

	"github.com/hashicorp/raft"
)

const (
	deposeEvery = 250 * time.Millisecond
	// deposeAfter is the time in which an unfit leader can transfer its leadership, which disturbs less than an election.
	deposeAfter = time.Second
)

func (rt *Runtime) unfit(peer string) bool { return rt.deps.Unfit != nil && rt.deps.Unfit(peer) }

// depose campaigns against unfit leaders, which may be too slow to transfer their leadership or to learn of the verdict.
// It takes and returns the time since which each replica has been waiting.
func (rt *Runtime) depose(now time.Time, waiting map[*Replica]time.Time) map[*Replica]time.Time {
	next := map[*Replica]time.Time{}
	for _, r := range rt.all() {
		leader := r.Leader()
		if !rt.unfit(leader) || !r.maySucceed() {
			continue
		}
		since, ok := waiting[r]
		switch {
		case !ok:
			next[r] = now
		case now.Sub(since) < deposeAfter*time.Duration(1+r.rank(leader)):
			next[r] = since
		default:
			r.logger.Info("campaigning against an unfit leader", "peer", leader)
			r.Campaign()
		}
	}
	return next
}

// maySucceed reports whether this follower may lead, and can win without the votes of unfit nodes.
func (r *Replica) maySucceed() bool {
	self := r.rt.cfg.Self
	if r.State() != raft.Follower || r.rt.BadDisk() || r.spec.MayLead != nil && !r.spec.MayLead(self) {
		return false
	}
	voters := r.Voters()
	fit := slices.DeleteFunc(slices.Clone(voters), func(p string) bool {
		return r.rt.unfit(p) || p != self && !r.rt.deps.Transport.Answers(p)
	})
	return 2*len(fit) > len(voters)
}
