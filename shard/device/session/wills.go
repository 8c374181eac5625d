package session

import (
	"slices"

	"github.com/google/btree"
)

// WillsInFlightMax is how many due wills of a shard are published at a time. It spreads the wills of a lost node over
// time, so that subscribers can keep up.
const WillsInFlightMax = 256

// willQueue holds the wills that are due. Clients that reconnect take theirs out of order.
type willQueue struct {
	byID     *btree.BTreeG[Will]
	byClient map[string][]uint64 // ascending IDs
}

func newWillQueue() willQueue { return willQueue{newWillTree(), map[string][]uint64{}} }

func newWillTree() *btree.BTreeG[Will] {
	return btree.NewG(treeDegree, func(a, b Will) bool { return a.ID < b.ID })
}

func (q willQueue) len() int { return q.byID.Len() }

// add appends a will whose ID is greater than all others.
func (q willQueue) add(w Will) {
	q.byID.ReplaceOrInsert(w)
	q.byClient[w.Client] = append(q.byClient[w.Client], w.ID)
}

func (q willQueue) remove(id uint64) {
	w, ok := q.byID.Delete(Will{ID: id})
	if !ok {
		return
	}
	if rest, _ := without(q.byClient[w.Client], id); len(rest) > 0 {
		q.byClient[w.Client] = rest
	} else {
		delete(q.byClient, w.Client)
	}
}

// of lists the wills of a client, oldest first.
func (q willQueue) of(client string) (out []Will) {
	for _, id := range q.byClient[client] {
		if w, ok := q.byID.Get(Will{ID: id}); ok {
			out = append(out, w)
		}
	}
	return out
}

// oldest lists up to n wills, oldest first.
func (q willQueue) oldest(n int) (out []Will) {
	out = slices.Grow(out, min(n, q.len()))
	q.byID.Ascend(func(w Will) bool {
		out = append(out, w)
		return len(out) < n
	})
	return out
}

// Wills lists the wills that are due.
func (st *State) Wills() []Will { return st.wills.oldest(st.wills.len()) }

// NextWills lists the oldest wills that are due, at most WillsInFlightMax.
func (st *State) NextWills() []Will { return st.wills.oldest(WillsInFlightMax) }

// Owed is the oldest will of a client among those that are due.
func (st *State) Owed(client string) (w Will, owed bool) {
	ids := st.wills.byClient[client]
	if len(ids) == 0 {
		return Will{}, false
	}
	return st.wills.byID.Get(Will{ID: ids[0]})
}
