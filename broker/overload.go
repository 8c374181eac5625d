package broker

import (
	"context"
	"slices"
	"time"
)

// The commit deadline is for a shard that does not answer. On a node that merely has more to commit than it can within
// the deadline, it would close every connection just before its turn: all is committed, nothing is acknowledged, all is
// sent again, and the node never gets out of that. So it waits while publishes that have waited long do get committed.
//
// The publish of a gateway needs every shard, so a long queue may complete none for a whole deadline. Telemetry therefore
// waits for as long as all shards make progress (Config.Progress): sending it again would only lengthen the queue.
//
// It also waits while the node replays its logs. After a power failure no other node is further, and what a fleet sends
// again every few seconds would take most of the CPU from the replay.

// overloadDeadlines bounds that wait, in commit deadlines.
const overloadDeadlines = 6

// committed takes note of the result of telemetry. An overdue publish gets a new deadline for its routing and acknowledgement.
func (b *Broker) committed(p *publish) {
	waited := time.Since(p.at)
	if waited < b.cfg.CommitDeadline/2 {
		return
	}
	what, _, _ := judged(&p.result, p.custom)
	if what == answerSuccess {
		b.lateCommit.Store(int64(time.Since(b.started)))
	}
	if what != answerNever && waited >= b.cfg.CommitDeadline {
		p.overdue = waited
	}
}

// overloaded reports whether a publish that had waited for half of the deadline was committed within the last deadline, and when.
func (b *Broker) overloaded() (time.Time, bool) {
	since := time.Duration(b.lateCommit.Load())
	at := b.started.Add(since)
	return at, since > 0 && time.Since(at) < b.cfg.CommitDeadline
}

// commitContext ends a commit deadline after since, or later while the node is overloaded.
func (b *Broker) commitContext(parent context.Context, since time.Time) (context.Context, context.CancelFunc) {
	ctx, cancel := context.WithDeadline(parent, since.Add(overloadDeadlines*b.cfg.CommitDeadline))
	var check func()
	check = func() {
		if late, ok := b.overloaded(); ok && ctx.Err() == nil {
			time.AfterFunc(time.Until(late.Add(b.cfg.CommitDeadline)), check)
		} else {
			cancel()
		}
	}
	left := time.Until(since.Add(b.cfg.CommitDeadline))
	if left <= 0 {
		check()
		return ctx, cancel
	}
	timer := time.AfterFunc(left, check)
	return ctx, func() {
		timer.Stop()
		cancel()
	}
}

// sinceLocked is when the commit deadline of p began: the time without room, or of a replay, does not count. A client
// that has gone waits for no replay, because no limit counts its connection. A kept publish also needs the shard of its
// session, which Progress does not cover.
func (c *conn) sinceLocked(p *publish) time.Time {
	var replayed, progress time.Time
	answerable := !c.life.isFinishing() && !p.unanswerable()
	if c.b.cfg.Replayed != nil && answerable {
		replayed = c.b.cfg.Replayed()
	}
	if c.b.cfg.Progress != nil && answerable && !p.forwardOnly && !p.request && !p.isPersistent() && p.state <= publishSubmitted {
		progress = c.b.cfg.Progress()
	}
	return slices.MaxFunc([]time.Time{p.at.Add(p.overdue), c.b.started.Add(c.rateLocked().held), replayed, progress}, time.Time.Compare)
}

// unanswerable reports whether only the end of its connection gets p, and those behind it, any further.
func (p *publish) unanswerable() bool {
	if p.state != publishRouted {
		return false
	}
	what, _, _ := p.outcome()
	return what == answerNever
}
