package broker

import (
	"container/list"
	"time"
)

const (
	// admissionsFirst CONNECTs at a time allow 5,000 per second if each takes 50 ms.
	admissionsFirst = 256
	// Fewer than admissionsMin would rarely share a commit, so that each would cost more.
	admissionsMin = 128
	admissionsMax = 8192
	// admissionTarget is how long a CONNECT may take on a busy node. A publish passes through the same queues.
	admissionTarget = 300 * time.Millisecond
	// admissionExpiry frees the place of a CONNECT that waits for something else than CPU, such as an election.
	admissionExpiry = time.Second
)

// admissions bounds the CONNECTs between their turn and their CONNACK. Each one that ends makes room for the next, so clients are
// admitted as fast as the cluster serves them, and the excess waits where it costs nothing. turns.mu guards the fields.
type admissions struct {
	limit      int
	running    list.List // of time.Time: when each began, oldest first
	fast, slow int       // CONNECTs that have ended since the last call of adapt
	reached    bool      // the limit has delayed a CONNECT since then
}

// hasRoom reports whether another CONNECT may begin.
func (a *admissions) hasRoom(now time.Time) bool {
	if a.running.Len() < a.limit {
		return true
	}
	for e := a.running.Front(); e != nil && now.Sub(e.Value.(time.Time)) >= admissionExpiry; e = a.running.Front() {
		a.running.Remove(e)
	}
	a.reached = true
	return a.running.Len() < a.limit
}

func (a *admissions) begin(now time.Time) *list.Element { return a.running.PushBack(now) }

// end also accepts a CONNECT whose place has expired.
func (a *admissions) end(place *list.Element, now time.Time) {
	if now.Sub(a.running.Remove(place).(time.Time)) > admissionTarget {
		a.slow++
	} else {
		a.fast++
	}
}

// adapt lowers the limit if most CONNECTs are slow and the node lacks CPU. Slowness alone may be that of a webhook or a
// disk, which more concurrency hides.
func (a *admissions) adapt(busy bool) {
	switch {
	case busy && a.slow > a.fast:
		a.limit = max(a.limit-a.limit/8, admissionsMin)
	case a.reached, a.limit < admissionsFirst:
		a.limit = min(a.limit+a.limit/16, admissionsMax)
	default: // the next storm may find less capacity
		a.limit = max(a.limit-a.limit/16, admissionsFirst)
	}
	a.fast = 0
	a.slow = 0
	a.reached = false
}
