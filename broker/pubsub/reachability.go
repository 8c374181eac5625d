package pubsub

import (
	"time"

	"github.com/sluice-iot/sluice/internal/lib/wire"
	"github.com/sluice-iot/sluice/shard/device/session"
	"github.com/sluice-iot/sluice/telemetry"
)

// Some nodes may not reach each other while a third one reaches both. A shard whose
// leader is on the other side is lost here and works elsewhere: a client of it must not
// wait, but go there. A leader that is heard of answers pulls, so that a node knows which
// shards it sees; every answer to a pull tells which those are. A shard is unreachable that a
// peer sees and this node does not; one that nobody sees has no leader, and is waited for.
// Nobody is let in early, or stands for election, where a shard is unreachable. Lost is one that
// has been unreachable for a moment during which this process ran without a pause: clients are
// sent away.

const (
	// reachedMax is how old the last word of a leader may be for a node to say that it
	// sees the shard: a held pull and a little more.
	reachedMax = pullHold + 100*time.Millisecond
	// unreachableAfter is how old it must be for a node to believe that it has lost the shard.
	// When a leader dies its peers have last heard of it within pullHold of each other:
	// while unreachableAfter >= reachedMax + pullHold none of them takes it to be at another.
	unreachableAfter = reachedMax + pullHold + 100*time.Millisecond
	// lostAfter is how long a shard must have been missed without a break to be lost.
	lostAfter = 2 * pullHold
	// reportGapMax is the longest interval between the peers' reports of a shard that is not a break.
	reportGapMax = pullHold + pullHold/2
	// pauseMax is how late the hub's beat may be. Beyond it, this process stood still, and
	// what it has missed says nothing.
	pauseMax = pullHold - beat
	// unreachableMax is how long a peer's word counts without another one.
	unreachableMax = 2*pullHold + 100*time.Millisecond
	// unreachableLook is how often a CONNECT that waits looks whether its shard is unreachable.
	unreachableLook = 250 * time.Millisecond
)

// hear notes that the leader of a shard has spoken. mu is held.
func (o *origin) hear(now time.Time) {
	o.spoke = now
	o.heard, o.missed, o.unreachable = now, time.Time{}, time.Time{}
}

// misses reports whether a shard that another node sees is unreachable. It must have been
// missed a moment before as well: after a pause of this process, the words of the
// leader may stand behind those of the other node. mu is held.
func (o *origin) misses(now time.Time) bool {
	age := now.Sub(o.heard)
	if age < unreachableAfter-pullHold {
		return false
	}
	// During a break no node hears a leader, and a peer may hear the next one just before this node does.
	interrupted := now.Sub(o.reported) > reportGapMax && !o.lost(now)
	if o.missed.IsZero() || interrupted {
		o.missed = now
	}
	o.reported = now
	return age >= unreachableAfter && now.Sub(o.missed) >= pullHold/2
}

// lost reports whether it has been missed for longer. mu is held.
func (o *origin) lost(now time.Time) bool {
	return !o.unreachable.IsZero() && now.Sub(o.unreachable) <= unreachableMax && o.unreachable.Sub(o.missed) >= lostAfter
}

// excuse forgets what was missed while this process stood still.
func (r *routes) excuse() {
	r.mu.Lock()
	defer r.mu.Unlock()
	for _, o := range r.sources {
		o.missed, o.unreachable = time.Time{}, time.Time{}
	}
}

// seen lists the shards whose leaders this node hears.
func (r *routes) seen(now time.Time) (out []telemetry.ShardID) {
	r.mu.RLock()
	defer r.mu.RUnlock()
	for _, o := range r.sources {
		if o.peer == "" && !o.heard.IsZero() && now.Sub(o.heard) <= reachedMax {
			out = append(out, o.shard)
		}
	}
	return out
}

// compare takes what a peer sees, and returns what this node has lost.
func (r *routes) compare(seen []telemetry.ShardID, now time.Time) (out []session.Unreachable) {
	r.mu.Lock()
	defer r.mu.Unlock()
	for _, id := range seen {
		o := r.sources[shardSource(id)]
		if o == nil || o.heard.IsZero() || !o.misses(now) {
			continue
		}
		o.unreachable = now
		if !o.lost(now) {
			continue
		}
		out = append(out, session.Unreachable{Shard: id, For: now.Sub(o.heard)})
	}
	return out
}

// unreachable reports whether a shard is, as far as is known at now.
func (r *routes) unreachable(id telemetry.ShardID, now time.Time) bool {
	r.mu.RLock()
	defer r.mu.RUnlock()
	o := r.sources[shardSource(id)]
	return o != nil && !o.unreachable.IsZero() && now.Sub(o.unreachable) <= unreachableMax
}

// lost reports whether a shard is lost here.
func (r *routes) lost(id telemetry.ShardID, now time.Time) bool {
	r.mu.RLock()
	defer r.mu.RUnlock()
	o := r.sources[shardSource(id)]
	return o != nil && o.lost(now)
}

// appendReached encodes the shards that a node sees.
func appendReached(dst []byte, seen []telemetry.ShardID) []byte {
	dst = wire.AppendUint(dst, uint64(len(seen)))
	for _, id := range seen {
		dst = wire.AppendUint(dst, uint64(id))
	}
	return dst
}

func decodeReached(rd *wire.Reader) (seen []telemetry.ShardID) {
	for range rd.Count(1) {
		seen = append(seen, telemetry.ShardID(rd.Uint()))
	}
	return seen
}

// Unreachable implements shard.Sessions.
func (h *Hub) Unreachable(id telemetry.ShardID) bool { return h.routes.unreachable(id, time.Now()) }

// missed takes what a peer sees.
func (h *Hub) missed(seen []telemetry.ShardID) {
	if list := h.routes.compare(seen, time.Now()); len(list) > 0 {
		h.client().Unreachable(list)
	}
}

// unreachables counts the shards that are.
func (r *routes) unreachables(now time.Time) (n int) {
	r.mu.RLock()
	defer r.mu.RUnlock()
	for _, o := range r.sources {
		if !o.unreachable.IsZero() && now.Sub(o.unreachable) <= unreachableMax {
			n++
		}
	}
	return n
}
