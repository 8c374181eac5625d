package pubsub

import (
	"errors"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/sluice-iot/sluice/internal/protocol/fence"
	"github.com/sluice-iot/sluice/shard/device/session"
	"github.com/sluice-iot/sluice/telemetry"
)

// Telemetry is in the log of its device's shard when it comes here, and a device must not wait for the shards of its
// subscribers. If such a shard has had no leader for a second, the device gets its acknowledgement, and the message waits
// in the lane. The peers learn of that first, so that they can report the loss if this node crashes.

// silentAfter is how long a leader must not have spoken for its shard to be silent: an election
// takes less, as a rule, so that what it delays is waited for.
const silentAfter = time.Second

// committed reports whether m has been committed as telemetry before it came here. An empty
// message to be retained is none: it clears.
func committed(m *session.Message) bool {
	return !(m.Retain && len(m.Payload) == 0) && !telemetry.ParseTopic(m.Topic).Custom()
}

// following is telemetry on its way into the logs of the shards of its readers.
type following struct {
	hub    *Hub
	from   *fence.Sender // may be nil
	finish func(error)   // called once, not under mu

	mu        sync.Mutex
	left      []telemetry.ShardID // that have not answered
	ended     bool
	deferred  bool // it has been acknowledged before all shards had it
	cancelled bool // it must not be acknowledged
}

// answered takes the outcome of one shard.
func (f *following) answered(id telemetry.ShardID, err error) {
	f.mu.Lock()
	if i := slices.Index(f.left, id); i >= 0 {
		f.left = slices.Delete(f.left, i, i+1)
	}
	last, deferred := len(f.left) == 0, f.deferred
	ends := !f.ended && (err != nil || last)
	f.ended = f.ended || ends
	f.mu.Unlock()
	if deferred {
		f.hub.release(id, err)
	}
	if last && deferred && f.from != nil {
		f.from.Defer(-1)
	}
	if last {
		f.hub.Finish(f.from)
	}
	if ends {
		f.finish(err)
	}
}

// cancel reports whether the message of a withdrawn sender has to be dropped. An acknowledged one is kept if the client's next
// connection waits for it. Otherwise it would follow newer messages, and its loss is reported instead.
func (f *following) cancel() bool {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.cancelled = f.cancelled || !f.deferred || !f.from.Has(fence.Awaited)
	return f.cancelled
}

// look ends the wait if only leaderless shards have not answered; true when it is over. Nothing
// else ends it for such a shard, so that what waits for one goes on in its order.
func (f *following) look(leaderless, announced, next silence) (ended bool) {
	f.mu.Lock()
	over := f.ended
	ends := !over && !f.cancelled
	for _, id := range f.left {
		if !over && leaderless[id] {
			next[id] = true
		}
		ends = ends && leaderless[id] && announced[id]
	}
	if ends {
		f.ended = true
		f.deferred = true
		f.hub.hold(f.left)
		if f.from != nil {
			f.from.Defer(1)
		}
	}
	f.mu.Unlock()
	if ends {
		f.finish(nil)
	}
	return over || ends
}

// silence is the shards whose leaders have not been heard for a while.
type silence map[telemetry.ShardID]bool

// silent lists the shards whose leaders this node has heard, on any route, and has not heard of late.
func (r *routes) silent(now time.Time) (out silence) {
	r.mu.RLock()
	defer r.mu.RUnlock()
	for _, o := range r.sources {
		if o.peer == "" && !o.spoke.IsZero() && now.Sub(o.spoke) >= silentAfter {
			if out == nil {
				out = silence{}
			}
			out[o.shard] = true
		}
	}
	return out
}

// follow puts telemetry into the logs of the shards that want it.
func (h *Hub) follow(r *route, m *session.Message, key session.Key, done func(error)) {
	f := &following{hub: h, from: m.From, left: make([]telemetry.ShardID, 0, len(r.shards)), finish: done}
	for id := range r.shards {
		f.left = append(f.left, id)
	}
	if m.From != nil {
		m.From.Extend()
	}
	h.followMu.Lock()
	h.followed = append(h.followed, f)
	h.followMu.Unlock()
	for id, groups := range r.shards {
		op := operation{body: session.AppendMessage(nil, m, groups, key, false), following: f}
		op.done = func(a session.Answer, err error) {
			if err == nil {
				err = a.Status.Err()
			}
			if errors.Is(err, ErrBusy) && h.isLeaderless(id) { // too much waits for it already
				h.metrics.dropped.WithLabelValues("shard_silent").Inc()
				h.reportLoss(id, h.cfg.Self)
				err = nil
			}
			f.answered(id, err)
		}
		h.submitPublished(m, id, op)
	}
}

// lookAfterFollowed ends the waits for shards without a leader.
func (h *Hub) lookAfterFollowed(now time.Time) {
	leaderless := h.findLeaderless(now)
	h.leaderless.Store(&leaderless)
	announced, next := h.held.current(), silence{}
	if now.Equal(h.witnessed) && !h.board.trailerHasSpread() { // a node without peers has none to tell
		announced = nil
	}
	h.followMu.Lock()
	list := h.followed
	h.followed = nil
	h.followMu.Unlock()
	list = slices.DeleteFunc(list, func(f *following) bool { return f.look(leaderless, announced, next) })
	h.followMu.Lock()
	h.followed = append(list, h.followed...)
	h.followMu.Unlock()
	if h.held.announce(next) {
		h.board.wake()
	}
	h.recordHeld()
}

// held counts the acknowledged messages that wait for each shard.
type held struct {
	mu        sync.Mutex
	counts    map[telemetry.ShardID]int
	announced silence // replaced, never changed

	recorded []telemetry.ShardID // in Config.HeldFile; it belongs to Hub.run
}

func (x *held) current() silence {
	x.mu.Lock()
	defer x.mu.Unlock()
	return x.announced
}

// announce adds the shards with acknowledged messages to those that are about to have some, and reports a change.
func (x *held) announce(shards silence) bool {
	x.mu.Lock()
	defer x.mu.Unlock()
	for id := range x.counts {
		shards[id] = true
	}
	changed := !maps.Equal(shards, x.announced)
	x.announced = shards
	return changed
}

// holdings lists the shards for which this node may hold acknowledged telemetry.
func (h *Hub) holdings() []telemetry.ShardID { return slices.Collect(maps.Keys(h.held.current())) }

func (h *Hub) hold(shards []telemetry.ShardID) {
	h.held.mu.Lock()
	defer h.held.mu.Unlock()
	for _, id := range shards {
		h.held.counts[id]++
	}
}

// release takes the outcome of an acknowledged message. One that fails because the node stops remains announced.
func (h *Hub) release(id telemetry.ShardID, err error) {
	if errors.Is(err, errClosed) {
		return
	}
	if err != nil {
		h.metrics.dropped.WithLabelValues("shard_silent").Inc()
		h.reportLoss(id, h.cfg.Self)
	}
	h.held.mu.Lock()
	defer h.held.mu.Unlock()
	h.held.counts[id]--
	if h.held.counts[id] == 0 {
		delete(h.held.counts, id)
	}
}
