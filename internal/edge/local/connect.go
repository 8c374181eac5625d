package local

import (
	"crypto/tls"
	"errors"
	"fmt"
	"time"

	mqtt "github.com/mochi-mqtt/server/v2"
	"github.com/mochi-mqtt/server/v2/packets"

	"github.com/sluice-iot/sluice/internal/auth/slowdown"
	"github.com/sluice-iot/sluice/internal/protocol/bridge"
	"github.com/sluice-iot/sluice/internal/protocol/stamp"
)

const (
	clientIDBytesMax = 256
	// After takeoversMax in a row, each within takeoverWindow of its connect, two clients probably share an ID. A device
	// that reconnects after a silent loss of its connection takes over less often.
	takeoversMax   = 3
	takeoverWindow = 2 * time.Minute
)

var errRefused = errors.New("connection refused")

// connackCodes311 translates the refusals for MQTT 3.1.1.
var connackCodes311 = map[byte]byte{
	packets.ErrClientIdentifierNotValid.Code: 2, packets.ErrServerBusy.Code: 3, packets.ErrBadUsernameOrPassword.Code: 4, packets.ErrNotAuthorized.Code: 5,
}

func withReason(code packets.Code, reason string) packets.Code {
	return packets.Code{Code: code.Code, Reason: reason}
}

// connect admits a client and gives it its session, or sends a negative CONNACK.
func (c *conn) connect(cl *mqtt.Client, params *packets.ConnectParams) error {
	c.client, c.version, cl.Properties.Will = cl, cl.Properties.ProtocolVersion, mqtt.Will{}
	c.durable = c.version < 5 && !params.Clean || cl.Properties.Props.SessionExpiryInterval > 0
	if params.ClientIdentifier == "" {
		cl.ID = stamp.AssignClientID()
		cl.Properties.Props.AssignedClientID = cl.ID
	}
	l := login{remote: cl.Net.Remote, username: string(params.Username), password: string(params.Password)}
	if secure, ok := c.Conn.(*tls.Conn); ok {
		l.tls = new(secure.ConnectionState())
	}
	u, err := c.login(l)
	if errors.Is(err, slowdown.ErrBusy) {
		return c.refuse(packets.ErrServerBusy)
	} else if err != nil {
		return c.refuse(packets.ErrBadUsernameOrPassword)
	}
	code := c.checkConnect(u, params)
	if code.Code == 0 {
		code = c.takeOver(u, params.Clean)
	}
	if code.Code != 0 {
		c.b.faults.report(faultLogin, "remote", l.remote, "user", u.name, "client", fmt.Sprintf("%.128s", cl.ID), "err", code)
		return c.refuse(code)
	}
	if params.WillFlag {
		c.will = newMessage(params.WillTopic, params.WillPayload, &params.WillProperties)
		c.will.qos, c.will.Retain, c.will.origin = params.WillQos, params.WillRetain, cl.ID
		c.willDelay = time.Duration(params.WillProperties.WillDelayInterval) * time.Second
	}
	c.deadline, c.idle = time.Time{}, time.Duration(params.Keepalive)*time.Second*3/2
	return nil
}

func (c *conn) refuse(code packets.Code) error {
	if c.version < 5 {
		code.Code = connackCodes311[code.Code]
	}
	c.acknowledge(packets.Connack, 0, code)
	return errRefused
}

func (c *conn) checkConnect(u user, params *packets.ConnectParams) packets.Code {
	r, id := c.b.auth.rights(u), c.client.ID
	switch {
	case len(id) > clientIDBytesMax:
		return withReason(packets.ErrClientIdentifierNotValid, fmt.Sprintf("the client ID exceeds %d bytes", clientIDBytesMax))
	case id != u.name && r.accounts[id] != nil && !r.owns(id):
		return withReason(packets.ErrClientIdentifierNotValid, "the client ID is the name of another user")
	case params.WillFlag && !bridge.IsStateTopic(params.WillTopic): // the will of a bridge goes nowhere
		if code := checkTopic(r, params.WillTopic); code.Code != 0 {
			return withReason(packets.ErrNotAuthorized, fmt.Sprintf("will on %.128q: %s", params.WillTopic, code.Reason))
		}
	}
	return packets.CodeSuccess
}

// takeOver ends the previous connection of the client ID. mochi would let its cleanup race with the new connection.
func (c *conn) takeOver(u user, clean bool) packets.Code {
	b, id := c.b, c.client.ID
	b.mu.Lock()
	defer b.mu.Unlock()
	for s := b.sessions[id]; s != nil; s = b.sessions[id] {
		if s.user.name != u.name {
			return withReason(packets.ErrClientIdentifierNotValid, "the client ID is in use by another user")
		}
		old := s.conn
		if old == nil {
			break
		}
		if !old.ending && time.Since(s.since) < takeoverWindow {
			c.countTakeover(old)
		}
		old.disconnectLocked(packets.ErrSessionTakenOver)
		b.mu.Unlock()
		<-old.detached
		b.mu.Lock()
	}
	if b.auth.policy.Load().account(u) == nil {
		return withReason(packets.ErrServerBusy, "the account changed during the login")
	}
	resumed := c.attach(u, clean)
	if old := b.latest[id]; old != nil {
		c.previous = old.drained
		old.replaced <- resumed
	}
	c.noteOriginals()
	b.latest[id] = c
	return packets.CodeSuccess
}

// countTakeover reports clients that keep disconnecting each other. MQTT 3.1.1 tells neither of them the reason.
func (c *conn) countTakeover(old *conn) {
	if c.takeovers = old.takeovers + 1; c.takeovers >= takeoversMax {
		c.b.faults.report(faultTakeover, "client", c.client.ID, "remote", c.RemoteAddr().String(), "previous", old.RemoteAddr().String(),
			"err", "two clients may have the same ID")
	}
}
