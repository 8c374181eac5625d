package resend_test

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"
)

type reading struct {
	packet
	stored bool
}

// lossyClient follows MQTT over a link that loses publishes and acknowledgements. It knows which readings have arrived.
type lossyClient struct {
	t      *testing.T
	random *rand.Rand
	link   *connection
	broken bool // publishes no longer arrive

	firstID, lastID uint16
	inFlight        []*reading
	acknowledgeable int // of inFlight, the ones that this connection has delivered

	// A shard cannot rule out that the client still waits for the packets in doubt. They are the latest of their packet ID,
	// since the start of the last connection that gave the shard a new reading.
	inDoubt, ofConnection map[byte]map[uint16]packet
	progressed            map[byte]bool

	seen    map[packet]bool
	history []string
	counts  map[string]int
}

func (c *lossyClient) transmit(r *reading, dup bool) {
	if c.broken = c.broken || c.random.IntN(12) == 0; c.broken {
		return
	}
	c.acknowledgeable++
	shard := r.topic[0]
	stored := c.link.publish(r.packet, dup)
	c.history = append(c.history, fmt.Sprint(r.packet, dup))
	switch {
	case r.stored && stored:
		c.t.Fatalf("the last reading is stored twice: %v", c.history)
	case r.stored:
		c.counts["repeats"]++
	case stored && dup && c.seen[r.packet]:
		c.counts["lookalikes"]++
	case !stored && (!dup || c.inDoubt[shard][r.id] != r.packet):
		c.t.Fatalf("the last reading is lost: %v", c.history)
	}
	r.stored = r.stored || stored
	c.progressed[shard] = c.progressed[shard] || stored
	c.inDoubt[shard][r.id] = r.packet
	c.ofConnection[shard][r.id] = r.packet
	c.seen[r.packet] = true
}

func (c *lossyClient) publish(topics []string) {
	c.lastID = max(1, c.lastID+1)
	r := &reading{packet: packet{c.lastID, topics[c.random.IntN(len(topics))], fmt.Sprint(c.random.IntN(2))}}
	c.inFlight = append(c.inFlight, r)
	c.transmit(r, false)
}

func (c *lossyClient) receiveAcknowledgements(n int) {
	c.inFlight = slices.Delete(c.inFlight, 0, n)
	c.acknowledgeable -= n
}

func (c *lossyClient) reconnect() {
	for shard := range c.inDoubt {
		if c.progressed[shard] {
			c.inDoubt[shard] = c.ofConnection[shard]
		}
		c.ofConnection[shard] = map[uint16]packet{}
	}
	clear(c.progressed)
	c.history = append(c.history, "|")
	c.link = c.link.connect(c.link.client)
	c.broken = false
	c.acknowledgeable = 0
	for _, r := range c.inFlight {
		c.transmit(r, true)
	}
}

func TestEveryReadingIsStoredOnceOverALossyLink(t *testing.T) {
	counts := map[string]int{}
	for seed := range uint64(1000) {
		random := rand.New(rand.NewPCG(seed, 1))
		topics := []string{"a/leak", "a/door", "b/leak"}[:1+random.IntN(3)]
		window := []int{1, 2, 20}[random.IntN(3)]
		c := lossyClient{
			t: t, random: random, link: newCluster().connect("sensor"), firstID: []uint16{0, 65533}[random.IntN(2)],
			inDoubt: map[byte]map[uint16]packet{'a': {}, 'b': {}}, ofConnection: map[byte]map[uint16]packet{},
			progressed: map[byte]bool{}, seen: map[packet]bool{}, counts: counts,
		}
		c.reconnect()
		for range 300 {
			switch step := random.IntN(40); {
			case step < 16 && len(c.inFlight) < window:
				c.publish(topics)
			case step < 20:
				c.receiveAcknowledgements(min(1, c.acknowledgeable))
			case step < 28:
				c.receiveAcknowledgements(c.acknowledgeable)
			case step < 38:
				if len(c.inFlight) == 0 { // it sleeps, and may use a packet ID to subscribe when it wakes up
					c.lastID = c.firstID + uint16(random.IntN(2))
				}
				c.reconnect()
			case step == 38:
				c.link.restore()
			default:
				c.link.resize()
			}
		}
	}
	if counts["repeats"] < 1000 || counts["lookalikes"] < 1000 {
		t.Errorf("the cases are too rare: %v", counts)
	}
}
