package broker

import (
	"errors"

	"github.com/mochi-mqtt/server/v2/packets"

	"github.com/sluice-iot/sluice/internal/protocol/mqttingest"
	"github.com/sluice-iot/sluice/shard/device"
	"github.com/sluice-iot/sluice/shard/device/session"
)

var codeNoMemory = packets.Code{Code: packets.ErrQuotaExceeded.Code, Reason: device.ErrNoMemory.Error()}

// fullCode is the reason code for a publish that failed with session.ErrFull.
func fullCode(err error) packets.Code {
	if errors.Is(err, session.ErrNoMemory) {
		return codeNoMemory
	}
	return mqttingest.CodeRetainedFull
}

// A clean session with a shorter queue keeps up with its messages, and is served regardless of the node's memory.
const (
	essentialQueueMessages = 1024
	essentialQueueBytes    = 512 << 10
)

func (b *Broker) outOfMemory() bool { return b.cfg.OutOfMemory != nil && b.cfg.OutOfMemory() }

// queueFull reports whether a clean session can take no further message, whatever its size. s.mu is held.
func (s *live) queueFull(b *Broker) bool {
	n := s.unsent.Len() + len(s.sent)
	return n >= b.cfg.QueueMax || (n >= essentialQueueMessages || s.bytes >= essentialQueueBytes) && b.outOfMemory()
}

// subscriptionsFull reports whether a session can take no further filter. s.mu is held.
func (s *live) subscriptionsFull(b *Broker) bool {
	if len(s.subs) >= b.cfg.SubscriptionsMax {
		return true
	}
	return !s.durable && len(s.subs) >= session.EssentialSubscriptions && b.outOfMemory() // the shard decides for durable ones
}
