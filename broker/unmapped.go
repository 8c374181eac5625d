package broker

import (
	"strings"

	"github.com/sluice-iot/sluice/telemetry"
)

// awaitsMapping reports whether p is an acknowledged message of an authenticated client on a topic that no mapping covers.
// Messages of anonymous clients are excluded, because anybody could fill the quarantine with them.
func (c *conn) awaitsMapping(p *publish) bool {
	if _, relays := c.rights.(Uplink); relays || c.identity.Key == 0 || c.identity.Claim != "" {
		return false
	}
	return p.QoS > 0 && len(p.Payload) > 0 && !c.b.covers(p.Topic)
}

// ownsTopic reports whether a topic names the client, or a policy lets the client store readings from it. This tells the
// report of a device from the message of an application to a device that is offline.
func (c *conn) ownsTopic(topic string) bool {
	if strings.HasSuffix(topic, "/commands") {
		return false
	}
	if name := c.identity.Name; name != "" && strings.Contains(topic, name) {
		return true
	}
	s, ok := c.rights.(Storer)
	return ok && s.Stores(topic)
}

// ownDevice returns the device that the client has proven to be, or "".
func (c *conn) ownDevice() string {
	if telemetry.ValidDeviceID(c.identity.Name) {
		return c.identity.Name
	}
	return ""
}

// keepUnmapped quarantines an allowed publish that would reach nobody. A subscriber that appears meanwhile still gets it.
func (c *conn) keepUnmapped(p *publish) {
	sample := *p.message()
	sample.Unwanted = true
	p.traceUnread(&sample)
	p.Device = c.ownDevice()
	p.Quarantine = noMapping + p.Topic
	p.forwardOnly = false
	p.custom = true
	p.mustDeliver = true
}
