package pubsub

import (
	"math/rand/v2"
	"runtime"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/sluice-iot/sluice/shard/device/session"
	"github.com/sluice-iot/sluice/telemetry"
)

// routes is the aggregated index: who, of all nodes and shards, must be given a
// message on a topic. Every source's filters are as its owner last announced them.
type routes struct {
	self string

	mu      sync.RWMutex
	sources map[string]*origin
	index   session.Index[*target]
	own     int          // plain filters of this node's clients: its broker finds those itself
	filters atomic.Int64 // announced by all sources together
}

// origin is one source as this node knows it.
type origin struct {
	id       string
	peer     string // "" for a shard
	shard    telemetry.ShardID
	mark     mark
	plain    *target
	catchAll *target // replaces plain for filters that match all topics
	shared   map[string]*target
	known    map[string]uint64 // plain filters, each with the value of resets when it was last announced
	resets   uint64            // how often a full copy has begun
	swept    uint64            // the value of resets at the last sweep
	until    time.Time         // may be relied on until then
	givenUp  uint64            // of a shard: session.GivenUp.Number of this process
	recheck  bool              // it has grown
	whole    bool              // the filters are all that its owner had at some time

	spoke       time.Time // when its owner last spoke of it, on any route
	heard       time.Time // the same without a relay
	missed      time.Time // when a peer first said that it hears a leader that this node does not; zero since it does
	reported    time.Time // when a peer last said so
	unreachable time.Time // the same, once the shard has been missed for long enough
}

// target is where a matching filter leads; group is the whole filter of a shared
// subscription.
type target struct {
	origin *origin
	group  string
	weight uint64
	resets uint64 // of its origin, when a shared filter was last announced

	catchAll bool // see session.IsCatchAll
}

// targetOf returns the target of a filter that is not shared.
func (o *origin) targetOf(filter string) *target {
	if session.IsCatchAll(filter) {
		return o.catchAll
	}
	return o.plain
}

func newRoutes(self string) *routes { return &routes{self: self, sources: map[string]*origin{}} }

func shardSource(id telemetry.ShardID) string { return "s:" + strconv.FormatUint(uint64(id), 10) }

// shardOfSource is the inverse of shardSource; false for a node.
func shardOfSource(source string) (telemetry.ShardID, bool) {
	text, ok := strings.CutPrefix(source, "s:")
	n, err := strconv.ParseUint(text, 10, 32)
	return telemetry.ShardID(n), ok && err == nil
}

func (r *routes) originLocked(id string) *origin {
	o := r.sources[id]
	if o == nil {
		o = &origin{id: id, shared: map[string]*target{}, known: map[string]uint64{}}
		o.plain = &target{origin: o}
		o.catchAll = &target{origin: o, catchAll: true}
		if shard, ok := shardOfSource(id); ok {
			o.shard = shard
		} else {
			o.peer = id
		}
		r.sources[id] = o
	}
	return o
}

// apply takes news of one source: everything (reset) or what changed since the version
// that is known here; of this node's own, changes only. It reports whether they fitted.
func (r *routes) apply(id string, m mark, reset bool, changes []change) bool {
	ok := r.applyPage(id, m, reset, changes)
	if ok && reset {
		r.sweep(id, m.gen)
	}
	return ok
}

// applyPage is apply for an update that may be incomplete. A full copy can take many pages, so the previous filters
// remain in force until sweep; otherwise their subscribers would miss messages in between.
func (r *routes) applyPage(id string, m mark, reset bool, changes []change) bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	o := r.originLocked(id)
	if m.gen < o.mark.gen || !reset && m.gen>>eraBits != o.mark.gen>>eraBits {
		return false
	}
	if reset {
		o.resets++
		o.whole = false
	}
	for _, c := range changes {
		r.setLocked(o, c)
	}
	o.mark = m
	return true
}

// sweepStep is how many filters a sweep examines without releasing the lock, which every publish needs.
const sweepStep = 1024

// sweep removes the filters that the completed copy of a generation did not contain.
func (r *routes) sweep(id string, gen uint64) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if o := r.sources[id]; o != nil && o.mark.gen == gen && o.swept != o.resets {
		r.sweepLocked(o)
	}
}

// sweepLocked releases the lock between steps.
func (r *routes) sweepLocked(o *origin) {
	current, examined := o.resets, 0
	o.swept = current
	examine := func(filter string, announced uint64) {
		if announced < current {
			r.setLocked(o, change{filter, 0})
		}
		if examined++; examined%sweepStep == 0 {
			r.mu.Unlock()
			runtime.Gosched()
			r.mu.Lock()
		}
	}
	for filter, t := range o.shared {
		examine(filter, t.resets)
	}
	for filter, announced := range o.known {
		examine(filter, announced)
	}
}

func (r *routes) setLocked(o *origin, c change) {
	plain, shared := session.SplitShared(c.filter)
	if shared {
		t := o.shared[c.filter]
		switch {
		case t == nil && c.weight > 0:
			t = &target{origin: o, group: c.filter, weight: c.weight, resets: o.resets, catchAll: session.IsCatchAll(plain)}
			o.shared[c.filter] = t
			r.index.Add(plain, t)
		case t != nil && c.weight == 0:
			delete(o.shared, c.filter)
			r.index.Remove(plain, t)
		case t != nil:
			t.weight, t.resets = c.weight, o.resets
		}
	} else if o.peer == r.self && o.peer != "" {
		if c.weight > 0 { // told of changes only
			r.own++
		} else {
			r.own--
		}
	} else if _, known := o.known[plain]; c.weight > 0 {
		o.known[plain] = o.resets
		if !known {
			r.index.Add(plain, o.targetOf(plain))
		}
	} else if known {
		delete(o.known, plain)
		r.index.Remove(plain, o.targetOf(plain))
	}
	r.filters.Store(int64(r.index.Len() + r.own))
}

// heard reports whether any target stands under a topic.
func (r *routes) heard(topic string) (found bool) {
	r.mu.RLock()
	defer r.mu.RUnlock()
	r.index.Match(topic, func(*target) { found = true })
	return found
}

// renew lets a source be relied on until then.
func (r *routes) renew(id string, gen uint64, until time.Time, relayed bool) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if o := r.sources[id]; o != nil && o.mark.gen == gen && until.After(o.until) {
		o.until, o.whole = until, true
		o.spoke = time.Now()
		if !relayed {
			o.hear(o.spoke)
		}
	}
}

// renewOwn renews a source that this node owns.
func (r *routes) renewOwn(id string, now, until time.Time) {
	r.mu.Lock()
	defer r.mu.Unlock()
	o := r.sources[id]
	if o == nil {
		return
	}
	o.hear(now)
	o.whole = true
	if until.After(o.until) {
		o.until = until
	}
}

// giveUp notes under which number a shard last took this process to be gone.
func (r *routes) giveUp(id string, number uint64) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if o := r.sources[id]; o != nil && number > o.givenUp {
		o.givenUp, o.recheck = number, true
	}
}

// rechecks lists the shards that have taken this process to be gone since the last call.
func (r *routes) rechecks() (out []telemetry.ShardID) {
	r.mu.Lock()
	defer r.mu.Unlock()
	for _, o := range r.sources {
		if o.recheck {
			o.recheck = false
			out = append(out, o.shard)
		}
	}
	return out
}

// drop forgets a source whose owner will not come back.
func (r *routes) drop(id string) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if o := r.sources[id]; o != nil {
		delete(r.sources, id)
		o.resets++
		r.sweepLocked(o)
	}
}

// marks is what is known of the sources, for the next pull.
func (r *routes) marks() map[string]mark {
	r.mu.RLock()
	defer r.mu.RUnlock()
	out := make(map[string]mark, len(r.sources))
	for id, o := range r.sources {
		out[id] = o.mark
	}
	return out
}

// fresh reports whether every shard's source can be relied on at now: only then
// does finding no subscriber mean that there is none.
func (r *routes) fresh(shards uint32, now time.Time) bool {
	r.mu.RLock()
	defer r.mu.RUnlock()
	for id := range shards {
		if o := r.sources[shardSource(telemetry.ShardID(id))]; o == nil || now.After(o.until) {
			return false
		}
	}
	return true
}

// route is where one message goes.
type route struct {
	wanted bool                           // somebody has subscribed, whether reachable or not
	local  []string                       // shared groups whose message a client of this node gets
	peers  map[string][]string            // nodes with subscribers, and the groups that are theirs
	shards map[telemetry.ShardID][]string // shards with durable subscribers, likewise

	claimed bool // a filter is more specific than a catch-all
	skipped bool // a node with subscribers is away
}

// find decides for a topic: every node and shard with a plain filter that matches,
// and for each shared group one of those that have members, by their number.
// reachable tells which nodes can be sent to, for a shared group or for all. A publish
// of QoS 2, which has a fingerprint, is decided alike on every node: chosen says how.
func (r *routes) find(topic string, print uint64, chosen takers, reachable func(peer string, shared bool) bool) route {
	var out route
	var groups, unconnected map[string][]*target
	r.mu.RLock()
	defer r.mu.RUnlock()
	r.index.Match(topic, func(t *target) {
		o := t.origin
		out.wanted = true
		out.claimed = out.claimed || !t.catchAll
		if o.peer != "" && o.peer != r.self && !reachable(o.peer, t.group != "") {
			if t.group == "" || !reachable(o.peer, false) {
				out.skipped = true
				return
			}
			if unconnected == nil {
				unconnected = map[string][]*target{}
			}
			unconnected[t.group] = append(unconnected[t.group], t)
			return
		}
		if t.group == "" {
			out.add(o, r.self, "")
			return
		}
		if groups == nil {
			groups = map[string][]*target{}
		}
		groups[t.group] = append(groups[t.group], t)
	})
	for group, members := range unconnected {
		if groups[group] == nil { // a relay may reach one of them
			out.add(choose(members, print).origin, r.self, group)
		}
	}
	for group, members := range groups {
		t := chosen.of(group, members)
		if t == nil {
			t = choose(members, print)
		}
		out.add(t.origin, r.self, group)
	}
	return out
}

func (r *route) add(o *origin, self, group string) {
	switch {
	case o.peer == self:
		if group != "" {
			r.local = append(r.local, group)
		}
	case o.peer != "":
		if r.peers == nil {
			r.peers = map[string][]string{}
		}
		r.peers[o.peer] = appendGroup(r.peers[o.peer], group)
	default:
		if r.shards == nil {
			r.shards = map[telemetry.ShardID][]string{}
		}
		r.shards[o.shard] = appendGroup(r.shards[o.shard], group)
	}
}

func appendGroup(list []string, group string) []string {
	if group == "" {
		return list
	}
	return append(list, group)
}

// choose draws one of the members' owners by weight, the same one on every node for a
// publish with a fingerprint. A weight above weightHere
// counts members that are connected: while there are any, nobody else is drawn.
func choose(members []*target, print uint64) *target {
	total, best := uint64(0), uint64(0)
	for _, t := range members {
		best = max(best, t.weight/weightHere)
	}
	weight := func(t *target) uint64 {
		if best > 0 {
			return t.weight / weightHere
		}
		return t.weight
	}
	if print > 0 {
		return settled(members, print, weight)
	}
	for _, t := range members {
		total += weight(t)
	}
	at := rand.Uint64N(max(total, 1))
	for _, t := range members {
		if w := weight(t); at < w {
			return t
		} else {
			at -= w
		}
	}
	return members[0]
}

// weightHere is the weight of one connected member of a shared group; one that is
// away weighs 1.
const weightHere = 1 << 20
