package broker

import (
	"cmp"
	"context"
	"time"

	"github.com/sluice-iot/sluice/internal/auth"
	"github.com/sluice-iot/sluice/internal/lib/clock"
	"github.com/sluice-iot/sluice/telemetry"
)

// loginLifetime bounds the use of a credential after its expiry.
const loginLifetime = 5 * time.Minute

// Login is an authenticated client without a connection, such as a CoAP device. It is safe for concurrent use.
type Login struct {
	conn       *conn
	generation uint64
	until      time.Time
}

// LogIn authenticates a client by the rules for an MQTT client with the ID who.Client. The error is a *Refusal.
func (b *Broker) LogIn(ctx context.Context, who Credentials) (*Login, error) {
	l := &Login{generation: b.loginGeneration.Load(), until: clock.Now().Add(loginLifetime)}
	who.Sessionless = true
	var err error
	if l.conn, err = b.sender(ctx, &Sender{Credentials: who, MaySend: always}); err != nil {
		return nil, err
	}
	if t := l.conn.identity.Terms; t != nil && cmp.Or(t.Until, l.until).Before(l.until) {
		l.until = t.Until
	}
	return l, nil
}

func always() bool { return true }

// ExpireLogins invalidates every Login, because some credential has been revoked.
func (b *Broker) ExpireLogins() { b.loginGeneration.Add(1) }

// Valid reports whether the Login may serve another request. Otherwise the client has to be logged in again.
func (l *Login) Valid() bool {
	b := l.conn.b
	return l.generation == b.loginGeneration.Load() && !b.draining.Load() && clock.Now().Before(l.until)
}

// Allow applies the current policies.
func (l *Login) Allow(action auth.Action, topic string) bool {
	return l.conn.rights.Allow(action, topic)
}

// Post has the contract of Broker.Post.
func (l *Login) Post(ctx context.Context, p *telemetry.Publish) error {
	if !l.Allow(auth.Connect, l.conn.client) {
		return refusal(codeNoConnect)
	}
	return l.conn.b.post(ctx, l.conn, always, p, &PostOptions{})
}

// Unread samples a message that was refused because no mapping covers its topic, if the client may publish there.
func (l *Login) Unread(topic string, payload []byte) {
	if c := l.conn; l.Allow(auth.Publish, topic) {
		c.b.cfg.Trace.Unread(c.identity.Name, &telemetry.Publish{Client: c.client, Topic: topic, Payload: payload})
	}
}

// Close releases the Login. Calls in progress still complete.
func (l *Login) Close() { l.conn.rights.Close() }
