package mux

import (
	"slices"
	"time"

	"github.com/hashicorp/raft"
)

// Raft gives each follower of each group two random timers: for heartbeats, and for appends that only tell the commit index.
// They wake a node that has nothing to do some fifty times a second. So while a follower has a pipeline, the two goroutines
// of raft are parked here, and their requests are repeated with the pings: those of all groups in one write. Raft gets the
// answers through the pipeline. Followers see what they would see from raft, and raft hears only what they have said.

const (
	// beatsPerLease is how many heartbeats a leader's lease has to last.
	beatsPerLease = 3
	// beatsPerCommit is how many heartbeats pass until the commit index is told again. A replica that was opened again has
	// forgotten it.
	beatsPerCommit = 4
)

// KeepAlive makes the mux send the heartbeats of the raft of this transport, unless its lease is too short for the interval of
// pings. The caller has to call Appending and StayAwake from now on.
func (t *Transport) KeepAlive(r *raft.Raft, lease time.Duration) {
	if lease >= beatsPerLease*t.m.cfg.PingInterval {
		t.kept.Store(r)
	}
}

// Appending announces that the log here is about to end at an index. Raft replicates nothing that was not announced.
func (t *Transport) Appending(last uint64) {
	t.logEnd.Store(last)
	t.stir()
}

// StayAwake parks no append until done is called. A transfer of the leadership asks the goroutine that makes them.
func (t *Transport) StayAwake() (done func()) {
	t.awake.Add(1)
	t.stir()
	return func() { t.awake.Add(-1) }
}

func (t *Transport) stir() {
	for _, p := range t.keptAlive() {
		p.stir()
	}
}

// leadingTerm is 0 unless the replica leads, and without KeepAlive.
func (t *Transport) leadingTerm() uint64 {
	if r := t.kept.Load(); r != nil {
		if term := r.CurrentTerm(); r.State() == raft.Leader {
			return term
		}
	}
	return 0
}

// follows reports whether a heartbeat of a term changes nothing but the time of the last contact. Otherwise raft writes the
// term to its disk, also when it was about to campaign in the same one.
func (t *Transport) follows(term uint64) bool {
	r := t.kept.Load()
	return r != nil && r.State() == raft.Follower && r.CurrentTerm() == term && time.Since(r.LastContact()) < (beatsPerLease-1)*t.m.cfg.PingInterval
}

func (t *Transport) keptAlive() []*pipeline {
	if all := t.pipelines.Load(); all != nil {
		return *all
	}
	return nil
}

// keep begins or ends the heartbeats of a pipeline.
func (t *Transport) keep(p *pipeline, alive bool) {
	t.mu.Lock()
	defer t.mu.Unlock()
	all := slices.DeleteFunc(slices.Clone(t.keptAlive()), func(o *pipeline) bool { return o == p })
	if alive {
		all = append(all, p)
	}
	t.pipelines.Store(&all)
}

// parkHeartbeat waits for the end of the follower's pipeline, if it has one. It reports whether the heartbeat is still wanted.
func (t *Transport) parkHeartbeat(follower raft.ServerID, args *raft.AppendEntriesRequest) (wanted bool) {
	for _, p := range t.keptAlive() {
		if p.follower != follower || p.term != args.Term || !p.heartbeat.CompareAndSwap(nil, args) {
			continue
		}
		defer p.heartbeat.Store(nil)
		p.park(nil)
		return p.leads()
	}
	return true
}

// parkRepeat keeps an append that tells the follower nothing new, until there may be something. It reports whether it did.
func (p *pipeline) parkRepeat(args *raft.AppendEntriesRequest) bool {
	told := p.told.Load()
	if len(args.Entries) > 0 || told != args.PrevLogEntry || told != args.LeaderCommitIndex || !p.leads() || p.t.awake.Load() > 0 {
		return false
	}
	if p.removed() {
		return false // raft waits for this append to end the replication
	}
	p.repeat.Store(args)
	defer p.repeat.Store(nil)
	for p.leads() && p.t.logEnd.Load() <= told && p.t.awake.Load() == 0 {
		if !p.park(p.stirred) {
			return false
		}
	}
	return true
}

// park waits until it is woken, or for the end: false.
func (p *pipeline) park(wake <-chan struct{}) bool {
	select {
	case <-wake:
		return true
	case <-p.broken:
	case <-p.t.hurry:
	case <-p.t.m.done:
	}
	return false
}

func (p *pipeline) leads() bool { return p.term != 0 && p.t.leadingTerm() == p.term }

// removed reports whether the follower has left the group. Raft knows that before the entry that says so is committed.
func (p *pipeline) removed() bool {
	members := p.t.kept.Load().GetConfiguration().Configuration().Servers
	return !slices.ContainsFunc(members, func(s raft.Server) bool { return s.ID == p.follower })
}

func (p *pipeline) stir() {
	select {
	case p.stirred <- struct{}{}:
	default:
	}
}

// keepAlive repeats what is parked, in all groups.
func (m *Mux) keepAlive(round int) {
	for _, t := range *m.groups.Load() {
		for _, p := range t.keptAlive() {
			if !p.leads() {
				p.stir() // raft ends the pipeline as soon as it has its goroutine back
				continue
			}
			p.again(p.heartbeat.Load(), p.beating)
			if round%beatsPerCommit == 0 && len(p.slots) == 0 {
				p.again(p.repeat.Load(), p.slots)
			}
		}
	}
}

// again sends a request if there is one, and a slot for it. After a failure raft takes over, and meets it too.
func (p *pipeline) again(args *raft.AppendEntriesRequest, slots chan struct{}) {
	if args == nil {
		return
	}
	select {
	case slots <- struct{}{}:
		f := &appendFuture{args: args, resp: new(raft.AppendEntriesResponse), slots: slots, unasked: true}
		if p.send(f, false) != nil {
			_ = p.Close()
		}
	default:
	}
}
