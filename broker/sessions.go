package broker

import (
	"iter"
	"sync"

	"github.com/google/btree"

	"github.com/sluice-iot/sluice/shard/device/session"
)

// sessions is the node's table of connected clients. The gates serialise what
// happens to one client id here, taking over and ending included.
type sessions struct {
	mu      sync.RWMutex
	byID    map[string]*live
	ordered *btree.BTreeG[*live] // the same sessions by client ID
	early   map[string]arrival   // clients whose CONNECT is being decided
	gates   [256]sync.Mutex
}

// arrival is what this node hears of a client before it is here.
type arrival struct {
	last    uint64 // how far its queue goes
	givenUp bool   // its shard has taken this process to be gone
}

// sessionsDegree gives B-tree nodes of up to 63 sessions.
const sessionsDegree = 32

func (t *sessions) init() {
	t.byID, t.early = map[string]*live{}, map[string]arrival{}
	t.ordered = btree.NewG(sessionsDegree, func(a, b *live) bool { return a.id < b.id })
}

func (t *sessions) get(id string) *live {
	t.mu.RLock()
	defer t.mu.RUnlock()
	return t.byID[id]
}

func (t *sessions) put(s *live) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.byID[s.id] = s
	t.ordered.ReplaceOrInsert(s)
}

func (t *sessions) remove(s *live) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.byID[s.id] == s {
		delete(t.byID, s.id)
		t.ordered.Delete(s)
	}
}

func (t *sessions) len() int {
	t.mu.RLock()
	defer t.mu.RUnlock()
	return len(t.byID)
}

func (t *sessions) all() iter.Seq[*live] { return t.from("") }

// from iterates over the sessions in order, starting at a client ID. It reads a copy-on-write snapshot and holds no
// lock meanwhile.
func (t *sessions) from(id string) iter.Seq[*live] {
	t.mu.Lock()
	defer t.mu.Unlock()
	snapshot := t.ordered.Clone()
	return func(yield func(*live) bool) { snapshot.AscendGreaterOrEqual(&live{id: id}, yield) }
}

// expect notes what is queued for a client between the decision about its CONNECT
// and its first moment here.
func (t *sessions) expect(id string) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if _, ok := t.early[id]; !ok {
		t.early[id] = arrival{}
	}
}

// arrived returns what was noted and ends it.
func (t *sessions) arrived(id string) arrival {
	t.mu.Lock()
	defer t.mu.Unlock()
	a := t.early[id]
	delete(t.early, id)
	return a
}

// giveUp notes that some clients may have been given up on their way here.
func (t *sessions) giveUp(concerns func(id string) bool) {
	t.mu.Lock()
	defer t.mu.Unlock()
	for id, a := range t.early {
		if concerns(id) {
			a.givenUp = true
			t.early[id] = a
		}
	}
}

// find returns the session of ref, nil when it is not here. A client that is about
// to be here learns later how far its queue goes.
func (t *sessions) find(ref session.Ref, last uint64) *live {
	t.mu.Lock()
	defer t.mu.Unlock()
	if a, ok := t.early[ref.Client]; ok {
		a.last = max(a.last, last)
		t.early[ref.Client] = a
	}
	if s := t.byID[ref.Client]; s != nil && s.ref == ref {
		return s
	}
	return nil
}
