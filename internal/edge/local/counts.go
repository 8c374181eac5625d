package local

import (
	"fmt"
	"sync"

	"github.com/mochi-mqtt/server/v2/packets"

	"github.com/sluice-iot/sluice/internal/protocol/bridge"
	"github.com/sluice-iot/sluice/internal/protocol/mqttingest"
)

// Counts describes the publishes since the start that were neither stored nor negatively acknowledged.
type Counts struct {
	// Replayed is the number of retained messages that a bridge has sent again.
	Replayed uint64 `json:"replayed,omitempty"`
	// Unrouted is the number of messages that were not forwarded, retained or delivered either.
	Unrouted      uint64 `json:"unrouted,omitempty"`
	UnroutedTopic string `json:"unrouted_topic,omitempty"` // of the latest one
}

type counters struct {
	mu     sync.Mutex // a leaf
	counts Counts
}

// Counts returns the current figures.
func (s *Server) Counts() Counts {
	c := &s.broker.counters
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.counts
}

func (c *counters) addReplayed() {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.counts.Replayed++
}

func (c *counters) addUnrouted(topic string) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.counts.Unrouted++
	c.counts.UnroutedTopic = fmt.Sprintf("%.256s", topic)
}

// unrouted reports whether a publish with this outcome reaches nobody, although its publisher sees no error.
func (c *conn) unrouted(p *publish, code packets.Code) bool {
	switch {
	case code.Code == 0 || p.result != nil || p.forwarded || bridge.IsStateTopic(p.Topic):
		return false
	case code.Code >= packets.ErrUnspecifiedError.Code && c.version == 5 && p.qos > 0 && !p.will:
		return false
	case code == mqttingest.CodeRetainedFull:
		return !c.b.hasSubscribers(p.message)
	}
	return true
}
