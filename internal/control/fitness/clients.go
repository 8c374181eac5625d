package fitness

import "math"

const (
	// evacuateAfter lets a balancer see two failed checks, five seconds apart, so that it does not return the clients.
	evacuateAfter = 12 * second

	spreadAfter = 30 * second // outlasts the gaps of a rolling restart, and the balancer's checks
	spreadEvery = 5 * second
	spreadShare = 0.01 // of a node's clients in each step
	spreadSlack = 0.1  // by which the emptiest node may stay below the mean
	// futileSteps without a gain for the emptiest node show that clients do not connect through a balancer.
	futileSteps = 12
)

// evacuation times the disconnection of an unfit node's clients. Those that return may have no other address, so the node
// accepts them, and each pause is four times as long as the previous one.
type evacuation struct{ rounds, next int }

// due counts a round.
func (v *evacuation) due(unfit bool) bool {
	if !unfit {
		*v = evacuation{}
		return false
	}
	v.rounds++
	if v.rounds < max(v.next, evacuateAfter) {
		return false
	}
	v.next = 4 * v.rounds
	return true
}

// spreader evens out the clients once after a node has started or recovered.
type spreader struct {
	rounds int // since all nodes are healthy
	gained int // the most clients that the emptiest node has had
	futile int
	done   bool
}

// step counts a round, and returns the number of clients that this node should disconnect.
func (s *spreader) step(e *Evidence, v Verdict, enabled bool) int {
	mean, least, healthy := e.clients()
	if !enabled || !healthy || len(v) > 0 {
		*s = spreader{}
		return 0
	}
	s.rounds++
	if s.done || s.rounds < spreadAfter || s.rounds%spreadEvery != 0 {
		return 0
	}
	s.futile++
	if least > s.gained {
		s.gained = least
		s.futile = 0
	}
	s.done = s.futile > futileSteps || least >= int(mean*(1-spreadSlack))
	own := float64(e.Reports[e.Self].Clients)
	if s.done || own <= mean {
		return 0
	}
	return int(math.Ceil(min(own-mean, own*spreadShare)))
}

// clients counts the clients of the available nodes. healthy is false if any of them is down, starting or suspected.
func (e *Evidence) clients() (mean float64, least int, healthy bool) {
	var total, nodes int
	least = math.MaxInt
	for _, m := range e.Members {
		if !m.Available {
			continue
		}
		r := e.Reports[m.ID]
		if r == nil || e.Reports[e.Self].Links[m.ID] != (Link{}) {
			return 0, 0, false
		}
		nodes++
		total += r.Clients
		least = min(least, r.Clients)
	}
	return float64(total) / float64(max(1, nodes)), least, nodes > 0
}
