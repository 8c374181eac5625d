package broker

import (
	"cmp"
	"context"
	"crypto/tls"
	"errors"
	"math"
	"net"
	"slices"
	"strings"
	"time"
	"unicode/utf8"

	"github.com/mochi-mqtt/server/v2/packets"

	"github.com/sluice-iot/sluice/broker/tap"
	"github.com/sluice-iot/sluice/internal/auth"
	"github.com/sluice-iot/sluice/internal/lib/clock"
	"github.com/sluice-iot/sluice/internal/protocol/fence"
	"github.com/sluice-iot/sluice/shard/device/session"
	"github.com/sluice-iot/sluice/telemetry"
)

// ErrOutcomeUnknown says that a message may have been stored or not: it is to be sent again.
var ErrOutcomeUnknown = errors.New("the message may not have been stored: send it again")

// nothingShown has the usual surprise: a port that browsers use, too, asks those for no certificate.
const nothingShown = "devices must use their MQTT credential; applications need a token with the operator role (viewer to read), sent as Authorization: Bearer or, for boto3 and the AWS CLI, as the key from sluice token create --aws. Client certificates work only without ALPN (curl --no-alpn) or with x-amzn-http-ca"

// posted stands for the connection of somebody who publishes without MQTT.
type posted struct {
	net.Conn
	remote net.Addr
	state  *tls.ConnectionState
}

func (p posted) RemoteAddr() net.Addr                 { return p.remote }
func (p posted) NetConn() net.Conn                    { return nil }
func (p posted) ConnectionState() tls.ConnectionState { return *p.state }

// Post publishes for a device that speaks HTTP, by the rules for MQTT clients, and returns when the message is durable
// or has reached its subscribers. A *Refusal says that nothing of it is. open reports whether somebody may
// publish who has not proven to be anybody: a port for HTTP may be closed to those while one for MQTT is not.
// Of what, it uses topic, payload, QoS, trace parent and the fields that identify a repeat.
func (b *Broker) Post(ctx context.Context, who Credentials, open func() bool, what *telemetry.Publish, retain bool) error {
	return b.PostFrom(ctx, &Sender{Credentials: who, MaySend: open, MayPublish: open}, what, &PostOptions{Retain: retain})
}

// Sender is the origin of a message that arrives without MQTT: a device, a user with a role, or an anonymous client.
type Sender struct {
	Credentials
	// User is the name of a person or program that the caller has authenticated. Device logins and policies do not apply to it.
	User string
	// MaySend and MayPublish report whether a sender that is no device may send telemetry, and other messages.
	MaySend, MayPublish func() bool
}

// PostOptions are the parts of a PUBLISH beside topic, payload and QoS.
type PostOptions struct {
	Retain     bool
	Properties packets.Properties // only those that reach subscribers are used

	// Check, unless nil, sees the message after any mapping. Its error refuses the message, and is returned.
	Check func(*telemetry.Publish) error
	// Report, unless nil, is told the outcome before PostFrom returns, if that is known.
	Report func(*tap.Event)
}

// ErrNotTelemetry refuses a message of a sender that may send only telemetry.
var ErrNotTelemetry error = &Refusal{Code: packets.ErrNotAuthorized.Code, Reason: "the message is not telemetry: publishing it requires the operator role"}

// check applies the rules for the strings of a PUBLISH, which subscribers would otherwise get as a malformed packet.
func (o *PostOptions) check(topic string) error {
	p := &o.Properties
	texts := []string{topic, p.ContentType, p.ResponseTopic}
	for _, u := range p.User {
		texts = append(texts, u.Key, u.Val)
	}
	invalid := func(s string) bool {
		return len(s) > math.MaxUint16 || !utf8.ValidString(s) || strings.ContainsRune(s, 0)
	}
	if slices.ContainsFunc(texts, invalid) || len(p.CorrelationData) > math.MaxUint16 || strings.ContainsAny(p.ResponseTopic, "+#") {
		return &Refusal{Code: packets.ErrMalformedPacket.Code, Reason: "topic and properties must be UTF-8 without NUL and shorter than 64 KiB, and the response topic must have no wildcard"}
	}
	return nil
}

// PostFrom is Post for any sender, with the properties of MQTT 5.
func (b *Broker) PostFrom(ctx context.Context, from *Sender, what *telemetry.Publish, opt *PostOptions) error {
	c, err := b.sender(ctx, from)
	if err != nil {
		return err
	}
	defer c.rights.Close()
	return b.post(ctx, c, from.MayPublish, what, opt)
}

func (b *Broker) post(ctx context.Context, c *conn, mayPublish func() bool, what *telemetry.Publish, opt *PostOptions) (err error) {
	if err := opt.check(what.Topic); err != nil {
		return err
	}
	now := time.Now()
	p := &publish{conn: c, at: now, bytes: int64(len(what.Payload)) + publishOverhead}
	p.Publish = telemetry.Publish{Client: c.client, Topic: what.Topic, Payload: what.Payload, Received: clock.Micros(now), QoS: what.QoS, TraceParent: what.TraceParent}
	p.Source, p.PacketID, p.Number, p.Dup, p.Datagram = what.Source, what.PacketID, what.Number, what.Dup, what.Datagram
	if opt.Retain || carries(&opt.Properties) {
		p.delivery = p.message()
		p.delivery.Retain = opt.Retain
		p.delivery.Expires = expiryOf(&opt.Properties, now)
		p.delivery.Props = propsOf(&opt.Properties)
	}
	if c.classify(p); p.forwardOnly && c.anonymous() && !mayPublish() {
		if m := b.cfg.Mapper; m != nil && m.Skips(&p.Publish) {
			return nil // an error would make a network server suspend its webhook
		}
		return ErrNotTelemetry
	}
	if p.refusal.Code == 0 && opt.Check != nil {
		if err := opt.Check(&p.Publish); err != nil {
			return err
		}
	}
	if p.refusal.Code == 0 {
		c.throttle(p)
	}
	if p.refusal.Code == 0 {
		p.refuseOverLimit()
	}
	if p.refusal.Code != 0 || p.forwardOnly || p.request {
		p.account(&p.result)
	}
	defer func() {
		if opt.Report != nil && !errors.Is(err, ErrOutcomeUnknown) { // otherwise the ingest path may still use p
			e := p.event(&p.result)
			opt.Report(&e)
		}
	}()
	switch {
	case p.refusal.Code != 0:
		b.cfg.Trace.Refused(&p.Publish, &telemetry.Result{Refused: 1, Reason: reasonOf(p.refusal)})
		return refusal(p.refusal)
	case p.request:
		if err := b.serveRequest(b.requests.ctx, p, p.at); err != nil {
			return errors.Join(ErrOutcomeUnknown, err)
		} else if p.refusal.Code != 0 {
			return refusal(p.refusal)
		}
		return nil
	case !p.forwardOnly:
		return b.postTelemetry(ctx, p, mayPublish)
	}
	m := p.message()
	m.Refusable = p.QoS > 0
	if err := b.spread(ctx, m); err != nil {
		return err
	}
	p.traceUnread(m)
	return nil
}

// postTelemetry stores p and gives it to subscribers. A sender that may publish on a mapped topic, but not store the readings,
// reaches the subscribers and is told of the refusal.
func (b *Broker) postTelemetry(ctx context.Context, p *publish, mayPublish func() bool) error {
	err := b.store(ctx, p)
	var refused *Refusal
	denied := p.mustDeliver && errors.As(err, &refused) && refused.Code == packets.ErrNotAuthorized.Code
	switch {
	case err != nil && !denied, !p.retain() && !b.cluster.Wanted():
		return err
	case p.custom && p.conn.anonymous() && !mayPublish(): // a mapping may cover topics that devices take commands from
		return err
	}
	return cmp.Or(b.spread(ctx, p.message()), err)
}

// anonymous reports whether c has not proven to be a device.
func (c *conn) anonymous() bool { return c.identity.Name == "" && c.identity.Key == 0 }

// sender logs in the origin of a posted message. The caller closes the rights.
func (b *Broker) sender(ctx context.Context, from *Sender) (*conn, error) {
	if b.draining.Load() {
		return nil, &Refusal{Code: packets.ErrServerShuttingDown.Code, Reason: "the node is shutting down: use another node"}
	}
	who := from.Credentials
	var nc net.Conn = &posted{remote: who.Remote, state: who.TLS}
	if who.TLS == nil {
		nc = &struct{ net.Conn }{nc} // without a state
	}
	c := newConn(b, nc)
	c.version, c.user, c.assigned, c.problemInfo = 5, who.Username, true, true
	if from.User != "" {
		c.client, c.rights = "user/"+from.User, everything{} // the slash keeps it apart from device ids
		return c, nil
	}
	if b.cfg.Authenticator != nil {
		who.Conn, who.Assigned, who.Final = nc, !who.Sessionless, true
		identity, err := b.cfg.Authenticator.Authenticate(ctx, who)
		switch {
		case errors.Is(err, ErrBadCredentials) && who.Sessionless:
			return nil, &Refusal{Code: packets.ErrBadUsernameOrPassword.Code, Reason: "missing, invalid or revoked credentials"}
		case errors.Is(err, ErrBadCredentials) && who.Username == "" && len(who.Password) == 0 && (who.TLS == nil || len(who.TLS.PeerCertificates) == 0):
			return nil, &Refusal{Code: packets.ErrBadUsernameOrPassword.Code, Reason: nothingShown}
		case errors.Is(err, ErrBadCredentials), errors.Is(err, ErrBanned):
			return nil, &Refusal{Code: packets.ErrBadUsernameOrPassword.Code, Reason: "the certificate, token or password does not belong to any device"}
		case err != nil:
			return nil, &Refusal{Code: packets.ErrServerUnavailable.Code, Reason: err.Error()}
		}
		c.identity = identity
	}
	if c.anonymous() && !from.MaySend() {
		return nil, &Refusal{Code: packets.ErrBadUsernameOrPassword.Code, Reason: nothingShown}
	}
	c.client = c.identity.Name
	if who.Sessionless {
		c.client, c.assigned = cmp.Or(c.client, who.Client), false
	}
	if code, is := c.blocked(); is {
		return nil, &Refusal{Code: packets.ErrNotAuthorized.Code, Reason: code.Reason}
	}
	if code := c.authorize(ctx); code != packets.CodeSuccess {
		c.rights.Close()
		return nil, refusal(code)
	}
	return c, nil
}

// Admit logs in a device that speaks HTTP, as Post does, and refuses it unless it could ask the same over MQTT: publish on one
// topic, and receive the answer on another.
func (b *Broker) Admit(ctx context.Context, who Credentials, open func() bool, publish, receive string) (auth.Client, error) {
	c, err := b.sender(ctx, &Sender{Credentials: who, MaySend: open})
	if err != nil {
		return auth.Client{}, err
	}
	defer c.rights.Close()
	if !c.rights.Allow(auth.Publish, publish) || !c.rights.Allow(auth.Receive, receive) {
		return auth.Client{}, &Refusal{Code: codeNoPublish.Code, Reason: "no policy allows this client to publish to " + publish + " and receive " + receive}
	}
	return c.who(), nil
}

func refusal(code packets.Code) error { return &Refusal{Code: code.Code, Reason: code.Reason} }

// store waits until telemetry is durable.
func (b *Broker) store(ctx context.Context, p *publish) error {
	size := p.Cost()
	b.budget.used.Add(size) // the API bounds what it takes
	b.inFlight.Add(1)
	b.accepted.Add(1)
	got := make(chan telemetry.Result, 1)
	b.ingest.Publish(&p.Publish, func(r telemetry.Result) {
		b.inFlight.Add(-1)
		b.budget.give(size, true)
		p.account(&r)
		got <- r
	})
	select {
	case <-ctx.Done():
		return errors.Join(ErrOutcomeUnknown, ctx.Err())
	case r := <-got:
		p.result = r
		what, code, outcome := judged(&r, p.custom)
		b.metrics.publishes[p.QoS][outcome].Inc()
		switch what {
		case answerNever:
			return ErrOutcomeUnknown
		case answerCode:
			return refusal(code)
		}
		return nil
	}
}

// spread waits until a message is with its subscribers.
func (b *Broker) spread(ctx context.Context, m *session.Message) error {
	got := make(chan error, 1)
	m.From = fence.Detached()
	b.cluster.Publish(m, session.Key{}, func(err error) { got <- err })
	select {
	case <-ctx.Done():
		m.From.Set(fence.Withdrawn) // the sender may retry elsewhere, and then send later messages
		return errors.Join(ErrOutcomeUnknown, ctx.Err())
	case err := <-got:
		if errors.Is(err, session.ErrFull) {
			return refusal(fullCode(err))
		} else if err != nil {
			return errors.Join(ErrOutcomeUnknown, err)
		}
		return nil
	}
}
