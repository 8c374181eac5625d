package gossip

import (
	"fmt"
	"maps"
	"slices"
	"sync"
	"time"
)

// Two processes with one node id are a machine that was cloned with its disk, or a configuration
// that was copied. A node that restarts at another address looks the same until the old one is
// declared dead.
const (
	// twinsAfter is how long that takes at most, on a busy machine.
	twinsAfter = 30 * time.Second
	// twinsGone is how long nothing must be heard of one of them: two exchanges of all that is known.
	twinsGone = 30 * time.Second
)

// twins are the ids that several addresses claim.
type twins struct {
	mu sync.Mutex
	by map[string]claim
}

type claim struct {
	since, last time.Time
	at          [2]string // ascending
}

func (t *twins) note(id, a, b string, now time.Time) {
	t.mu.Lock()
	defer t.mu.Unlock()
	c := t.by[id]
	if at := [2]string{min(a, b), max(a, b)}; c.at != at || now.Sub(c.last) > twinsGone {
		c = claim{since: now, at: at}
	}
	c.last = now
	if t.by == nil {
		t.by = map[string]claim{}
	}
	t.by[id] = c
}

// lasting describes those that are no restart, in the same words on every node.
func (t *twins) lasting(now time.Time) (out []string) {
	t.mu.Lock()
	defer t.mu.Unlock()
	for _, id := range slices.Sorted(maps.Keys(t.by)) {
		switch c := t.by[id]; {
		case now.Sub(c.last) > twinsGone:
			delete(t.by, id)
		case c.last.Sub(c.since) > twinsAfter:
			out = append(out, fmt.Sprintf("two nodes are running as %s, at %s and %s: stop the duplicate, and give it its own node.id and an empty data directory", id, c.at[0], c.at[1]))
		}
	}
	return out
}

// Twins are alarms about nodes that run with the id of another one.
func (g *Gossip) Twins() []string { return g.twins.lasting(time.Now()) }
