package local

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/mochi-mqtt/server/v2/packets"

	"github.com/sluice-iot/sluice/internal/edge/relay"
	"github.com/sluice-iot/sluice/internal/protocol/edgeproto/edgeprop"
)

// propertyBytesMax keeps a forwarded message within one record of the queue.
const propertyBytesMax = 16 << 10

// forwards reports whether mqtt.forward selects a topic.
func (p *policy) forwards(topic string) bool {
	return relay.MatchesAny(p.forward, topic) && relay.Device(topic) == ""
}

// checkForward returns the refusal of a message that would fail again after every reconnect, or the zero Code.
func checkForward(m *message) packets.Code {
	if strings.ContainsAny(m.ResponseTopic, "+#") {
		return withReason(packets.ErrTopicNameInvalid, "the response topic contains a wildcard")
	}
	if m.cost()-len(m.Payload) > propertyBytesMax {
		return withReason(packets.ErrQuotaExceeded, fmt.Sprintf("the properties exceed %d bytes", propertyBytesMax))
	}
	return packets.Code{}
}

// forward queues a publish for the cluster's broker. It marks a mapped one, which the cluster would otherwise store again,
// and with the permissions of the site instead of those of the client.
func (c *conn) forward(ctx context.Context, p *publish) {
	if code := checkForward(p.message); code.Code != 0 {
		if p.mapped { // its readings are stored all the same
			c.reportPublish(faultForward, p, code)
		} else {
			p.refusal = code
		}
		return
	}
	if p.Topic[0] == '$' {
		p.Retain = false
		c.b.noteRequest(p.message)
	}
	packet := p.Packet
	isMark := func(pair [2]string) bool { return pair[0] == edgeprop.Mapped }
	packet.UserProperties = slices.DeleteFunc(slices.Clone(p.UserProperties), isMark)
	if p.mapped {
		packet.UserProperties = append(packet.UserProperties, [2]string{edgeprop.Mapped, ""})
	}
	p.forwarded = true
	if err := c.b.intake.Forward(ctx, &packet); err != nil {
		p.refusal = withReason(packets.ErrServerBusy, err.Error())
		p.failed = true
	}
}
