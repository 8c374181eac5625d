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

// addressesDevice reports whether a topic is one on which devices receive, so that a message on it is no report of its sender.
func (c *conn) addressesDevice(topic string) bool {
	rest, native := strings.CutPrefix(topic, "devices/")
	id, _, _ := strings.Cut(rest, "/")
	return native && id != c.identity.Name || strings.HasSuffix(topic, "/commands")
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
	p.unheard = true
}
