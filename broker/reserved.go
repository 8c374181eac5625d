package broker

import (
	"cmp"
	"context"
	"crypto/x509"
	"strings"
	"time"

	"github.com/sluice-iot/sluice/internal/auth"
	"github.com/sluice-iot/sluice/internal/protocol/mqttingest"
	"github.com/sluice-iot/sluice/shard/device/session"
	"github.com/sluice-iot/sluice/telemetry"
)

// Reserved serves topics that begin with $ and are not the broker's own. Nothing is retained there. Topic and Filter
// do not block.
type Reserved interface {
	// Topic says what a publish on a reserved topic is: if as is not empty, telemetry that goes where it would on the
	// topic as, and to no subscriber; else a request for Serve, or, if it is not known, nothing.
	Topic(topic string) (as string, known bool)
	// Filter reports whether there can be messages under a reserved filter. If all of them are answers, which go to
	// who has asked, nobody but the connection keeps the subscription.
	Filter(filter string) (known, answers bool)
	// Serve does what a client asks, and may take its time until ctx ends. The client gets its acknowledgement
	// afterwards; after a *Refusal a negative one, and after another error, which means that the outcome is not known,
	// none, so that it asks again. The requests of a connection are served one after another (see Partition), and after
	// one that gets no acknowledgement only those of QoS 0.
	Serve(ctx context.Context, r *Request) error
	// Finish completes a message whenever a client gets it, for example with a link that expires. It returns the payload
	// to send, which may be the given one. It does not block.
	Finish(topic string, payload []byte) []byte
	// Partition names the partition of a request's topic, such as a device. Requests keep their order only within it.
	// It does not block.
	Partition(topic string) string
}

// finished is a message on a reserved topic as a client gets it now.
func (b *Broker) finished(m *session.Message) []byte {
	if b.cfg.Reserved != nil {
		return b.cfg.Reserved.Finish(m.Topic, m.Payload)
	}
	return m.Payload
}

// Request is a publish that asks for something. It may be read until Serve returns.
type Request struct {
	Client   auth.Client
	Topic    string
	Payload  []byte
	Received time.Time

	publish *publish
}

// Certificate is what the client has shown of itself, nil for nothing. Whether it proves anything the Authenticator
// has decided.
func (r *Request) Certificate() *x509.Certificate { return r.publish.conn.certificate() }

func (c *conn) certificate() *x509.Certificate {
	if p := lowest(c.Conn); p != nil && p.certificate != "" {
		leaf, _ := x509.ParseCertificate([]byte(p.certificate)) // the handshake has parsed it before
		return leaf
	}
	if state := tlsState(c.Conn); state != nil && len(state.PeerCertificates) > 0 {
		return state.PeerCertificates[0]
	}
	return nil
}

// Packet is the packet id of the publish, 0 with QoS 0, and whether the client says that it has sent it before.
func (r *Request) Packet() (id uint16, again bool) { return r.publish.PacketID, r.publish.Dup }

// Hears reports whether the client can get an answer. Over HTTP it cannot.
func (r *Request) Hears() bool { return r.publish.conn.session != nil }

// Send gives the client, and nobody else, a message of QoS 0, whether it has subscribed or not. It does not block; an
// answer to a client that has gone or does not read is dropped.
func (r *Request) Send(topic string, payload []byte) {
	c := r.publish.conn
	s := c.session
	if s == nil {
		return
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	if !s.gone && s.conn == c {
		s.pass(c.b, &outgoing{m: &session.Message{Topic: topic, Payload: payload}}, time.Now())
	}
}

// Store has telemetry of a device stored that the request contains, and returns when it is durable: once, if the client
// repeats itself. The errors are those of Serve.
func (r *Request) Store(ctx context.Context, device string, payload []byte) error {
	p := *r.publish
	if !telemetry.ValidDeviceID(device) {
		return refusal(mqttingest.CodeBadDevice)
	}
	p.Device, p.Topic, p.Payload, p.Source = device, "devices/"+device+"/telemetry", payload, r.Payload
	if p.conn.mayWrite != nil && !p.conn.mayWrite(device) {
		if p.refusePermanently(codeNoPublish); p.Quarantine != "" {
			p.custom = true // so that being quarantined is no error of store
			if err := p.conn.b.store(ctx, &p); err != nil {
				return ErrOutcomeUnknown // not a Refusal, which would be acknowledged
			}
		}
		return refusal(codeNoPublish)
	}
	return p.conn.b.store(ctx, &p)
}

// Refusal is why a request is refused for good.
type Refusal struct {
	Code   byte // of MQTT 5
	Reason string
}

func (r *Refusal) Error() string { return r.Reason }

// noMapping begins the reason why basic ingest is quarantined.
const noMapping = mqttingest.NoMapping

// reserve decides what a publish on a reserved topic is.
func (c *conn) reserve(p *publish) {
	as, known := "", false
	if c.b.cfg.Reserved != nil {
		as, known = c.b.cfg.Reserved.Topic(p.Topic)
	}
	switch {
	case !known || strings.ContainsAny(p.Topic, "+#") || !mqttingest.ValidSize(p.Topic):
		p.refuse(codeServersTopic)
		return
	case !c.mayPublish(p.Topic, false):
		if as == "" || p.QoS == 0 || c.version == 5 {
			p.refuse(codeNoPublish)
			return
		}
		p.Topic = as
		c.deny(p, true)
		return
	case c.reader.oversize != nil || len(p.Payload) > c.b.cfg.PayloadBytesMax:
		p.Topic = cmp.Or(as, p.Topic)
		p.Device, _ = c.peek(p)
		p.refusePermanently(mqttingest.CodeTooLarge)
		return
	case as == "":
		p.delivery = nil
		p.forwardOnly, p.request = true, true
		return
	}
	p.delivery = &session.Message{Topic: p.Topic, Payload: p.Payload, QoS: p.QoS, Origin: p.Client} // nobody can subscribe to that
	p.Topic = as
	switch topic := telemetry.ParseTopic(as); {
	case topic.Kind == telemetry.TopicInvalid && !(topic.Nested() && c.b.covers(as)):
		p.refusePermanently(mqttingest.CodeBadDevice)
	case topic.Kind == telemetry.TopicDevice && c.mayWrite != nil && !c.mayWrite(topic.ID):
		c.deny(p, true)
	case topic.Kind == telemetry.TopicDevice:
		p.Device = topic.ID
	default:
		p.May = c.mayWrite
		if topic.Custom() && !c.mapped(p) {
			p.Quarantine, p.custom = noMapping+as, true
		}
	}
}

// answers reports whether there is nothing under a filter but answers to the client itself.
func (b *Broker) answers(filter string) bool {
	if !strings.HasPrefix(filter, "$") || b.cfg.Reserved == nil {
		return false
	}
	_, answers := b.cfg.Reserved.Filter(filter)
	bell, _ := b.bell(filter)
	return answers && bell == ""
}

// unknown reports whether a filter is about reserved topics that do not exist.
func (b *Broker) unknown(filter string) bool {
	if !strings.HasPrefix(filter, "$") || strings.HasPrefix(filter, sysPrefix) {
		return false
	}
	if bell, _ := b.bell(filter); bell != "" {
		return false
	}
	if b.cfg.Reserved == nil {
		return true
	}
	known, _ := b.cfg.Reserved.Filter(filter)
	return !known
}
