package session

import (
	"container/heap"
	"maps"
	"slices"

	"github.com/google/btree"

	"github.com/sluice-iot/sluice/internal/protocol/fence"
	"github.com/sluice-iot/sluice/shard/device"
)

// Bounds of one shard. They are the same on every replica, so they are no
// configuration.
const (
	sessionsMax      = 1 << 20   // a shard with more could not be snapshotted in time
	subscriptionsMax = 10_000    // of a session; the broker's own limit is lower
	retainedMax      = 1 << 17   // messages
	retainedBytesMax = 256 << 20 // their bytes
	receivedMax      = 65_535    // QoS 2 publishes of a client that wait for their release
	keysMax          = 1 << 16   // of QoS 2 publishes, remembered to recognise a repeat
)

// treeDegree gives B-tree nodes of up to 63 items.
const treeDegree = 32

// State is the sessions, queues, retained messages and wills of one shard. See the
// package comment.
type State struct {
	// Admit says whether a client may have an id, given its proof, and whether the proof is for that very id. now is in
	// microseconds.
	Admit func(client string, proof []byte, now int64) (ok, own bool)
	// Barred says whether a device may not connect, whatever it proves. nil: all may.
	Barred func(device string) bool
	// Budget may be nil.
	Budget *device.Budget
	// OnRetain is called when the retained message of a topic is replaced or cleared. It may be nil.
	OnRetain func(topic string)

	now      int64
	sessions map[string]*state
	ordered  *btree.BTreeG[*state] // the same sessions by client ID, for listing
	index    Index[*sub]
	groups   map[string]*group
	retained topics
	kept     int // bytes of retained
	origins  map[string]*origin
	keys     []uint64 // of QoS 2 publishes, oldest first
	known    map[uint64]struct{}
	wills    willQueue
	nextWill uint64
	serial   uint64 // the last epoch of a session or number of a publish; unique, so that a later session of a client is never taken for an earlier one
	drops    Drops

	timers  timers
	owners  map[Owner]int      // connected sessions
	givenUp map[string]GivenUp // by node, until a later process of it has a session
	backlog map[*state]struct{}
	effects Effects
	noticed uint64 // number of the last notice
	views   []*View

	matched  []*sub              // scratch of fanOut
	level    uint32              // feature level
	charged  *Message            // see chargeQueued
	admitted *Message            // is being queued after mayFanOut allowed it, even if that exhausts the budget
	queued   int                 // bytes in all queues
	returned *btree.BTreeG[Will] // messages that wait for another member of their group, by ID

	chargedToQuota *Message // see chargeQueued

	terms     fence.Table // the latest term in which each node has sent a batch
	revoked   fence.Table
	unsettled unsettledConns
	ended     endedSessions
	transit   int64 // microseconds for which the present batch was delayed after it was sent
}

// Owner is a process that holds connections.
type Owner struct {
	Node  string
	Epoch uint64
}

// GivenUp says that a process was taken to be gone, and its connections with it. If it is
// not, it must attach them again whenever the number has grown.
type GivenUp struct {
	Owner
	Number uint64
}

// Drops counts messages that a durable session did not get.
type Drops struct{ Full, Aged, Expired uint64 }

// Will is one that is due: its client is gone for long enough.
type Will struct {
	ID      uint64
	Client  string
	Message *Message
	Group   string // if set, Message is not a will but goes to a member of this shared subscription
}

// state is one session.
type state struct {
	client    string
	identity  string
	epoch     uint64
	owner     Owner // the last one
	since     int64 // when its CONNECT came in, by the clock of the leaders
	connected bool
	durable   bool
	expiry    int64
	limits    limits
	subs      Filters[*sub]
	queue     []Item // numbers ascend by one; the first is not acknowledged
	first     uint64 // number of queue[0], or of the next message
	live      int    // items not acknowledged
	sent      uint64 // number of the last message that may have been on the wire
	bytes     int
	received  []receipt
	will      packed // "" is none
	willDelay int64
	willAt    int64 // 0 is never
	endAt     int64 // 0 is never
	timer     int64 // what is in timers for it; 0 is nothing

	expiries *expiries // nil until the queue has been found full; not replicated
}

type limits struct {
	count, bytes int
	age          int64
	overflow     int // see Connect.OverflowBytes
}

// receipt is a QoS 2 publish of the client that it has not released.
type receipt struct {
	id        uint16
	number    uint64
	delivered bool
	takers    string // as the first node that had it says, for every other one
}

// sub is a subscription of a durable session in the index.
type sub struct {
	s *state
	Subscription
}

// Subscribed is the filter.
func (v *sub) Subscribed() string { return v.Filter }

// group is the members of a shared filter.
type group struct {
	members []*sub
	turn    uint64
}

// origin is a node that proposes: its last batch and what that was answered.
type origin struct {
	epoch, seq uint64
	answers    []byte
}

// Item is a message in a session's queue.
type Item struct {
	Seq      uint64 // 0: of QoS 0, for a client that is connected, in no queue
	Message  *Message
	QoS      byte // granted
	Retain   bool
	Released bool // QoS 2: the client has it
	IDs      []uint32
	at       int64  // when it was queued
	group    string // the shared subscription that it came through
	acked    bool
}

// PacketID is the packet id under which every node sends the item.
func (it *Item) PacketID() uint16 { return uint16((it.Seq-1)%65_535) + 1 }

// Delivery is an item for a connected client.
type Delivery struct {
	Node  string
	Epoch uint64 // of the session
	To    string
	Item  Item
}

// FilterChange is the new weight of a filter among the durable sessions: 0 or 1,
// for a shared one members that are here and away.
type FilterChange struct {
	Filter     string
	Here, Away uint64
}

// Effects is what an entry means for the world outside; only the leader acts on it.
type Effects struct {
	Deliveries []Delivery
	Filters    []FilterChange
	GivenUp    []GivenUp
	Dropped    []Dropped
	Gone       []Gone
	Wills      bool     // some became due
	Notices    []Notice // which every replica keeps until they are delivered: Empty does not look at them

	Interrupted []Hint // connections that may have missed messages, and have to be closed
}

// Dropped is a message that had no room in a session's queue.
type Dropped struct{ Client, Topic string }

// Gone is a connection that has ended with its node.
type Gone struct {
	Ref
	Identity string
}

// Empty reports that there is nothing to do.
func (e *Effects) Empty() bool {
	return len(e.Deliveries)+len(e.Filters)+len(e.GivenUp)+len(e.Dropped)+len(e.Interrupted) == 0 && !e.Wills
}

// DropUnnumbered takes out the messages of QoS 0, which may come once at most: for effects
// on which an earlier leader may have acted. Others have numbers, by which a repeat is
// recognised.
func (e *Effects) DropUnnumbered() {
	e.Deliveries = slices.DeleteFunc(e.Deliveries, func(d Delivery) bool { return d.Item.QoS == 0 })
}

// New returns an empty state.
func New() *State {
	return &State{sessions: map[string]*state{}, groups: map[string]*group{}, retained: newTopics(),
		unsettled: newUnsettledConns(),
		ordered:   btree.NewG(treeDegree, func(a, b *state) bool { return a.client < b.client }),
		origins:   map[string]*origin{}, known: map[uint64]struct{}{}, wills: newWillQueue(), returned: newWillTree(), owners: map[Owner]int{}, givenUp: map[string]GivenUp{}, backlog: map[*state]struct{}{}, nextWill: 1}
}

// TakeEffects returns what has happened since the last call.
func (st *State) TakeEffects() Effects {
	e := st.effects
	st.effects = Effects{}
	return e
}

// NextDue is when the state wants to be told the time, 0 for never.
func (st *State) NextDue() int64 {
	for len(st.timers) > 0 {
		t := st.timers[0]
		if s := st.sessions[t.client]; s != nil && s.timer == t.at {
			return t.at
		}
		heap.Pop(&st.timers)
	}
	return 0
}

// Owners lists the processes that hold connections of sessions of this shard.
func (st *State) Owners() []Owner {
	out := make([]Owner, 0, len(st.owners))
	for o := range st.owners {
		out = append(out, o)
	}
	return out
}

// GivenUp lists the processes that were given up, one for each node.
func (st *State) GivenUp() []GivenUp { return slices.Collect(maps.Values(st.givenUp)) }

// Counts are the state's figures.
type Counts struct {
	Sessions, Connected, Queued, QueuedBytes, Retained, RetainedBytes, Wills int
	Drops                                                                    Drops
}

// Counts returns the figures of this moment.
func (st *State) Counts() Counts {
	c := Counts{Sessions: len(st.sessions), Retained: st.retained.len(), RetainedBytes: st.kept, Wills: st.wills.len(), Drops: st.drops}
	for _, n := range st.owners {
		c.Connected += n
	}
	for s := range st.backlog {
		c.Queued += s.live
		c.QueuedBytes += s.bytes
	}
	return c
}

// Hint says how far a connected client's queue goes.
type Hint struct {
	Owner  Owner
	Client string
	Epoch  uint64
	Last   uint64
}

// Hints lists the connected sessions with something in their queue.
func (st *State) Hints() []Hint {
	var out []Hint
	for s := range st.backlog {
		if s.connected {
			out = append(out, Hint{s.owner, s.client, s.epoch, s.last()})
		}
	}
	return out
}

// Fetch returns what is queued for a session from a number on, at most max items
// and about bytesMax bytes, and the number of the newest.
func (st *State) Fetch(ref Ref, from uint64, maximum, bytesMax int) (items []Item, last uint64, err error) {
	s := st.sessions[ref.Client]
	if s == nil || s.epoch != ref.Epoch {
		return nil, 0, ErrFenced
	}
	start := max(from, s.first) - s.first
	for i := start; i < uint64(len(s.queue)) && len(items) < maximum && bytesMax > 0; i++ {
		if it := s.queue[i]; !it.acked {
			items = append(items, it)
			bytesMax -= it.Message.Bytes()
		}
	}
	return items, s.last(), nil
}

// Filters lists all filters of durable sessions with their weights.
func (st *State) Filters() []FilterChange {
	out := make([]FilterChange, 0, st.index.Len()+len(st.groups))
	st.index.Filters(func(f string) { out = append(out, FilterChange{Filter: f, Here: 1}) })
	for f := range st.groups {
		out = append(out, st.weigh(f))
	}
	return out
}

// weigh is the present weight of a filter.
func (st *State) weigh(filter string) FilterChange {
	c := FilterChange{Filter: filter}
	if g := st.groups[filter]; g != nil {
		for _, m := range g.members {
			if m.s.connected {
				c.Here++
			} else {
				c.Away++
			}
		}
		return c
	}
	if st.index.Has(filter) {
		c.Here = 1
	}
	return c
}

func (s *state) last() uint64 { return s.first + uint64(len(s.queue)) - 1 }

// timers is a heap of (when, client); entries that are no longer a session's are
// void. The order is total, so that all replicas go through it alike.
type timers []timer

type timer struct {
	at     int64
	client string
}

func (t timers) Len() int      { return len(t) }
func (t timers) Swap(i, j int) { t[i], t[j] = t[j], t[i] }
func (t timers) Less(i, j int) bool {
	return t[i].at < t[j].at || t[i].at == t[j].at && t[i].client < t[j].client
}
func (t *timers) Push(x any) { *t = append(*t, x.(timer)) }
func (t *timers) Pop() any {
	old := *t
	x := old[len(old)-1]
	*t = old[:len(old)-1]
	return x
}
