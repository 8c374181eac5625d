package broker

import (
	"time"

	"github.com/mochi-mqtt/server/v2/packets"

	"github.com/sluice-iot/sluice/internal/protocol/bridge"
	"github.com/sluice-iot/sluice/telemetry"
)

// detector returns nil unless the client has declared itself a bridge, in its CONNECT or by announcing its state.
func (c *conn) detector(announced bool) *bridge.Detector {
	if (c.bridge || announced) && c.replays.Load() == nil {
		c.replays.Store(bridge.NewDetector(c.client))
	}
	return c.replays.Load()
}

// noteBridged returns the telemetry.Publish.Bridged of a PUBLISH.
func (c *conn) noteBridged(pk *packets.Packet, now time.Time) *telemetry.Bridged {
	return c.detector(bridge.IsStateTopic(pk.TopicName)).Publish(pk, now)
}

// noteSubscription follows a SUBSCRIBE or UNSUBSCRIBE, after which a bridge replays its retained messages.
func (c *conn) noteSubscription(packetID uint16) {
	c.detector(false).Subscribed(packetID, time.Now())
}
