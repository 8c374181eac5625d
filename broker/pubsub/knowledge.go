package pubsub

import (
	"maps"
	"slices"
	"time"

	"github.com/sluice-iot/sluice/internal/lib/mutate"
	"github.com/sluice-iot/sluice/telemetry"
)

// knowledge says how far this node's index of subscriptions can be trusted. An empty index means "no subscribers" only
// if it is informed.
type knowledge struct {
	until    time.Duration // since the hub was made
	informed bool          // every shard's filters are leased, or cannot have changed
	lapsed   bool          // some shard's filters are not leased
	absent   []*peer       // whose clients' filters are not leased because of a fault
}

func (h *Hub) elapsed() time.Duration { return time.Since(h.made) }

// know returns the present knowledge. It reads the clock, because a paused process must not rely on an expired lease.
func (h *Hub) know() *knowledge {
	now := h.elapsed()
	if k := h.knowledge.Load(); k != nil && now < k.until {
		return k
	}
	k := &knowledge{until: now + beat/2} // a lease that ends meanwhile has leaseMargin behind it
	k.informed, k.lapsed = h.routes.informed(h.shards.Count(), time.Now(), h.isLeaderless)
	if !k.informed {
		return k
	}
	for id, p := range h.knownPeers() {
		if p.apart.Load() && !h.routes.leased(id, time.Now()) {
			k.absent = append(k.absent, p)
		}
	}
	h.knowledge.Store(k)
	return k
}

// Wanted reports whether anybody anywhere may have subscribed to anything that reaches telemetry or is not a device's own
// command. It is true while this node does not know.
func (h *Hub) Wanted() bool {
	if h.routes.filters.Load() > 0 {
		return true
	}
	k := h.know()
	for _, p := range k.absent {
		p.missed.telemetry.Store(true)
	}
	return !k.informed && !mutate.On(mutate.UnknownIsEmpty)
}

// Heard reports whether a message on a topic may go to another node or to a shard.
func (h *Hub) Heard(topic string) bool { return h.routes.heard(topic) || !h.know().informed }

// mayFollow reports whether telemetry and notices can be routed.
func (h *Hub) mayFollow() bool {
	k := h.know()
	if k.informed && k.lapsed {
		h.metrics.lapsed.Inc()
	}
	return k.informed
}

// informed reports whether the filters of every shard are leased, or complete and frozen.
func (r *routes) informed(shards uint32, now time.Time, frozen func(telemetry.ShardID) bool) (informed, lapsed bool) {
	r.mu.RLock()
	defer r.mu.RUnlock()
	for id := range telemetry.ShardID(shards) {
		o := r.sources[shardSource(id)]
		if o != nil && !now.After(o.until) {
			continue
		}
		if o == nil || !o.whole || !frozen(id) {
			return false, true
		}
		lapsed = true
	}
	return true, lapsed
}

func (r *routes) leased(source string, now time.Time) bool {
	r.mu.RLock()
	defer r.mu.RUnlock()
	o := r.sources[source]
	return o != nil && !now.After(o.until)
}

// hearsLeader reports whether the leader of a shard has responded directly of late.
func (r *routes) hearsLeader(id telemetry.ShardID, now time.Time) bool {
	r.mu.RLock()
	defer r.mu.RUnlock()
	o := r.sources[shardSource(id)]
	return o != nil && now.Sub(o.heard) <= reachedMax+pullHold/2
}

// isLeaderless reports whether no node heard the leader of a shard at the last beat.
func (h *Hub) isLeaderless(id telemetry.ShardID) bool {
	s := h.leaderless.Load()
	return s != nil && (*s)[id] && h.stalledFor() <= stallMax
}

// findLeaderless returns the silent shards that no peer hears either. A node that is cut off, or has just been paused, cannot
// tell, and finds none.
func (h *Hub) findLeaderless(now time.Time) silence {
	silent := h.routes.silent(now)
	var latest time.Time // of the views
	for _, p := range h.knownPeers() {
		v := p.currentView()
		if v == nil {
			continue
		}
		if v.asked.After(latest) {
			latest = v.asked
		}
		maps.DeleteFunc(silent, func(id telemetry.ShardID, _ bool) bool { return slices.Contains(v.seen, id) })
	}
	if !latest.IsZero() {
		h.witnessed = now
		if now.Sub(h.apartUntil) < silentAfter { // the other peers may not have responded yet
			return nil
		}
		maps.DeleteFunc(silent, func(id telemetry.ShardID, _ bool) bool { return !h.routes.silentBefore(id, latest) })
		return silent
	}
	h.apartUntil = now
	// Without any peer, a node that still leads long after its Raft lease must be a quorum by itself.
	if len(silent) == 0 || now.Sub(h.witnessed) <= leaseMax || !h.leadsAny() {
		return nil
	}
	return silent
}

// silentBefore reports whether the leader of a shard had already missed a pull at a time.
func (r *routes) silentBefore(id telemetry.ShardID, at time.Time) bool {
	r.mu.RLock()
	defer r.mu.RUnlock()
	o := r.sources[shardSource(id)]
	return o != nil && at.Sub(o.spoke) > reachedMax
}

func (h *Hub) leadsAny() bool {
	for id := range telemetry.ShardID(h.shards.Count()) {
		if h.shards.Leads(id) {
			return true
		}
	}
	return false
}
