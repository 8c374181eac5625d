package local

import (
	"fmt"
	"slices"
	"strings"

	"github.com/sluice-iot/sluice/internal/edge/relay"
	"github.com/sluice-iot/sluice/internal/protocol/edgeproto"
	"github.com/sluice-iot/sluice/internal/protocol/mqttingest"
	"github.com/sluice-iot/sluice/shard/device/session"
	"github.com/sluice-iot/sluice/telemetry"
)

// rights authorizes the actions of one user.
type rights struct {
	*policy
	client *Client
	name   string
}

var revoked = Client{Devices: []string{}}

func (a *authenticator) rights(u user) rights {
	p := a.policy.Load()
	if account := p.account(u); account != nil {
		return rights{p, &account.Client, u.name}
	}
	return rights{policy: p, client: &revoked}
}

func (p *policy) hasDevice(id string) bool {
	return p.siteDevices == nil || id == p.site || p.siteDevices.Contains(id)
}

func (r rights) owns(id string) bool {
	return id != "" && (r.client.Devices == nil && id == r.name || edgeproto.Devices(r.client.Devices).Contains(id))
}

func (r rights) actsFor(device string) bool { return r.owns(device) && r.hasDevice(device) }

// denial returns the reason why the user cannot act for a device, or "".
func (r rights) denial(device string) string {
	switch {
	case !r.owns(device):
		return fmt.Sprintf("device %.128q is not among this client's devices", device)
	case !r.hasDevice(device):
		return fmt.Sprintf("device %.128q is not among this site's devices", device)
	}
	return ""
}

// ownsTopic reports whether a topic or filter is below devices/ID, anomalies/ID or gateways/ID for one of the user's IDs.
func (r rights) ownsTopic(topic string) bool {
	root, rest, _ := strings.Cut(topic, "/")
	id, _, _ := strings.Cut(rest, "/")
	if root == "gateways" {
		return id == "+" || id != "" && id == r.name || r.owns(id)
	}
	return (root == "devices" || root == "anomalies") && (id == "+" || r.actsFor(id))
}

// private reports whether a topic belongs to the shadows through which the agent itself is managed.
func (p *policy) private(topic string) bool {
	return strings.HasPrefix(topic, "$aws/things/"+p.site+"/shadow/name/edge")
}

// publishDenial returns the reason why the user cannot publish to a topic, or "".
func (r rights) publishDenial(topic string) string {
	switch parsed := telemetry.ParseTopic(topic); {
	case parsed.Kind == telemetry.TopicDevice:
		return r.denial(parsed.ID)
	case strings.HasPrefix(topic, "anomalies/") || topic[0] == '$' && r.private(topic):
		return "the topic is reserved for the agent"
	case topic[0] == '$':
		return r.denial(relay.Device(topic))
	case !r.ownsTopic(topic) && !relay.MatchesAny(r.client.Topics, topic):
		return "the topic is not among this client's topics"
	}
	return ""
}

func (r rights) mayReceive(topic string) bool {
	if strings.HasPrefix(topic, "$") {
		return r.actsFor(relay.Device(topic)) && !r.private(topic)
	}
	return r.ownsTopic(topic) || relay.MatchesAny(r.client.Topics, topic) || relay.MatchesAny(r.client.Subscribe, topic)
}

// subscribeDenial returns the reason why a subscription could receive nothing, or "". A filter may be wider than the
// user's rights, because each message is checked.
func (r rights) subscribeDenial(subscription string) string {
	filter, shared := session.SplitShared(subscription)
	if !mqttingest.ValidFilter(filter) {
		return "invalid topic filter"
	}
	if filter[0] != '$' {
		owned := func(f string) bool { return r.ownsTopic(relay.Intersect(filter, f)) }
		granted := func(f string) bool { return relay.Intersect(filter, f) != "" }
		if slices.ContainsFunc([]string{"devices/+/#", "anomalies/+/#", "gateways/+/#"}, owned) ||
			slices.ContainsFunc(r.client.Topics, granted) || slices.ContainsFunc(r.client.Subscribe, granted) {
			return ""
		}
		return "the filter matches none of this client's devices and topics"
	}
	switch device := relay.Device(filter); {
	case device == "" || r.private(filter):
		return "the agent does not relay this reserved topic"
	case relay.IsCommand(relay.Upstream(filter)) && (shared || device == "+"):
		return "a subscription to commands must name one device, and cannot be shared"
	case device != "+":
		return r.denial(device)
	}
	return ""
}
