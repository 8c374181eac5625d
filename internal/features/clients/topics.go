package clients

import (
	"context"
	"errors"
	"net"
	"net/http"
	"net/netip"
	"strings"

	"github.com/mochi-mqtt/server/v2/packets"

	"github.com/sluice-iot/sluice/broker"
	"github.com/sluice-iot/sluice/internal/auth"
	"github.com/sluice-iot/sluice/internal/auth/httpauth"
	"github.com/sluice-iot/sluice/internal/httpapi"
	"github.com/sluice-iot/sluice/telemetry"
)

// PublishAs publishes for whoever sends the request, by the rules for MQTT clients, and returns when the message is
// safe. It does not read the body. open reports whether that may be somebody who is no device. An error that is no
// *TopicError says that the outcome is not known.
func (b *Service) PublishAs(ctx context.Context, r *http.Request, open func() bool, topic string, payload []byte, qos byte, retain bool) error {
	return b.PublishMessage(ctx, r, &TopicMessage{Topic: topic, Payload: payload, QoS: qos, Retain: retain, MaySend: open, MayPublish: open})
}

// PublishMessage is PublishAs with the properties of MQTT 5, and also publishes for users with a role.
func (b *Service) PublishMessage(ctx context.Context, r *http.Request, msg *TopicMessage) error {
	m := b.MQTT()
	switch {
	case m == nil:
		return errNoBroker
	case msg.User == "" && httpauth.HasClusterCredential(r) && !msg.MaySend():
		return errNoDevice
	}
	what := &telemetry.Publish{Topic: msg.Topic, Payload: msg.Payload, QoS: msg.QoS, TraceParent: r.Header.Get("Traceparent")}
	if m.Publisher == nil {
		return topicError(m.Topics.Post(ctx, shown(r), msg.MayPublish, what, msg.Retain))
	}
	from := &broker.Sender{Credentials: shown(r), User: msg.User, MaySend: msg.MaySend, MayPublish: msg.MayPublish}
	return topicError(m.Publisher.PostFrom(ctx, from, what, &broker.PostOptions{Retain: msg.Retain, Properties: msg.Properties, Check: msg.Check}))
}

// AdmitAs tells who sends the request, or refuses with a *TopicError unless that client may publish on one topic and
// receive on the other.
func (b *Service) AdmitAs(ctx context.Context, r *http.Request, open func() bool, publish, receive string) (auth.Client, error) {
	m := b.MQTT()
	switch {
	case m == nil:
		return auth.Client{}, errNoBroker
	case httpauth.HasClusterCredential(r) && !open():
		return auth.Client{}, errNoDevice
	}
	who, err := m.Topics.Admit(ctx, shown(r), open, publish, receive)
	return who, topicError(err)
}

// errNoDevice spares a token the device login, which would count it as a failed attempt.
var errNoDevice = &httpapi.TopicError{Status: http.StatusUnauthorized, Reason: "an API token is not a device credential"}

var errNoBroker = &httpapi.TopicError{Status: http.StatusServiceUnavailable, Reason: "this node is not ready yet: retry, or use another node"}

// shown is what the sender of a request would log in with over MQTT.
func shown(r *http.Request) broker.Credentials {
	who := broker.Credentials{Remote: &net.TCPAddr{}, TLS: r.TLS}
	if a, err := netip.ParseAddrPort(r.RemoteAddr); err == nil {
		who.Remote = net.TCPAddrFromAddrPort(a)
	}
	if user, password, ok := r.BasicAuth(); ok {
		who.Username, who.Password = user, []byte(password)
	} else if scheme, token, _ := strings.Cut(r.Header.Get("Authorization"), " "); strings.EqualFold(scheme, "bearer") {
		who.Password = []byte(strings.TrimSpace(token))
	}
	return who
}

func topicError(err error) error {
	if refused := (*broker.Refusal)(nil); errors.As(err, &refused) {
		status, ok := topicStatus[refused.Code]
		if !ok {
			status = http.StatusBadRequest
		}
		return &httpapi.TopicError{Status: status, Reason: refused.Reason}
	}
	return err
}

// topicStatus has the answers to reason codes of MQTT 5; all others are mistakes of the request.
var topicStatus = map[byte]int{
	0x86: http.StatusUnauthorized,
	0x87: http.StatusForbidden,
	0x88: http.StatusServiceUnavailable,
	0x89: http.StatusServiceUnavailable,
	0x8A: http.StatusForbidden,
	0x8B: http.StatusServiceUnavailable,
	0x96: http.StatusTooManyRequests,
	0x97: http.StatusTooManyRequests,
}

// TopicMessage is a message for an MQTT topic, with the rights of a sender that is no device.
type TopicMessage struct {
	Topic      string
	Payload    []byte
	QoS        byte
	Retain     bool
	Properties packets.Properties

	User                string      // authenticated by the Guard; "": the request may be a device's
	MaySend, MayPublish func() bool // telemetry, and other messages

	// Check, unless nil, must accept the telemetry after any mapping and before it is stored. It may block.
	Check func(*telemetry.Publish) error
}
