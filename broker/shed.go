package broker

import (
	"math/rand/v2"
	"slices"

	"github.com/mochi-mqtt/server/v2/packets"
)

// codeShed is what a client is told that is to connect to another node.
var codeShed = packets.Code{Code: packets.ErrUseAnotherServer.Code, Reason: "connections are being rebalanced across nodes: reconnect"}

// Shed closes up to n connections, so that their clients come back through the load balancer, and returns how many.
// It takes those that lose least by it, at random among equals.
func (b *Broker) Shed(n int) (closed int) {
	var byCost [shedCosts][]*conn
	all := slices.Collect(b.sessions.all())
	rand.Shuffle(len(all), func(i, j int) { all[i], all[j] = all[j], all[i] })
	for _, s := range all {
		if c, cost := s.shedCost(); c != nil && len(byCost[cost]) < n {
			byCost[cost] = append(byCost[cost], c)
		}
		if len(byCost[0]) == n {
			break
		}
	}
	chosen := slices.Concat(byCost[:]...)
	for _, c := range chosen[:min(n, len(chosen))] {
		c.fail(codeShed)
		closed++
	}
	return closed
}

// What a client loses with its connection; the costs add up.
const (
	shedRepeats  = 1 << iota // it sends again what has no answer yet
	shedMessages             // it has subscriptions and no durable session: what is published meanwhile passes it by
	shedCosts
)

// shedCost returns the session's connection, nil if it has none that stays.
func (s *live) shedCost() (c *conn, cost int) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if c = s.conn; c == nil {
		return nil, 0
	}
	if !s.durable && len(s.subs) > 0 {
		cost += shedMessages
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.life.isClosing() {
		return nil, 0
	}
	if c.ids.unanswered > 0 {
		cost += shedRepeats
	}
	return c, cost
}
