package broker

import (
	"context"
	"crypto/rand"
	"crypto/tls"
	"errors"
	"net"
	"net/http"
	"net/netip"
	"time"

	"github.com/mochi-mqtt/server/v2/packets"

	"github.com/sluice-iot/sluice/internal/auth"
	"github.com/sluice-iot/sluice/internal/lib/clock"
	"github.com/sluice-iot/sluice/telemetry"
)

// Identity is who a client was proven to be. A session belongs to the identity
// that created it: the same client id under another identity is refused.
type Identity struct {
	Name string // "" is nobody in particular, the same for all who are not told apart
	Key  uint64 // tells what has proven it from what else could; 0: nothing has

	// Proof, if there is one, goes with the CONNECT to the shard of the session, which has the last word. That costs
	// no time of its own.
	Proof string

	// Tentative says that the shard, or another answer, may show that it is not so. If policies refuse it, the Authenticator
	// is asked again, for the final answer.
	Tentative bool

	// Claim is what many clients share that want to become devices. Their client ids mean nothing: each gets a session of its
	// own, which ends with the connection.
	Claim string

	Terms *Terms // nil: none
}

// Unproven reports whether the client has presented neither a credential nor a claim.
func (id Identity) Unproven() bool { return id.Key == 0 && id.Claim == "" }

// Terms hold for one connection.
type Terms struct {
	Until    time.Time // it ends then, by clock.Now; zero is never
	Policies []string  // see auth.Client
	Number   uint64    // the Authenticator's, to find the connection again
	timer    *time.Timer
}

// Credentials is what a client showed with its CONNECT.
type Credentials struct {
	Client   string // client id, assigned by the broker when the client sent none
	Username string
	Password []byte
	Remote   net.Addr
	Conn     net.Conn // the connection that carries MQTT
	// TLS is the state of an encrypted connection, nil for a plain one.
	TLS *tls.ConnectionState
	// Request has begun the WebSocket, nil for other connections.
	Request *http.Request
	// Assigned says that the client has no id of its own.
	Assigned bool
	// Refused says that the shard has refused the proof of the first answer: is the client somebody else?
	Refused bool
	// Final says that no shard is asked afterwards: the client has to have proven who it is.
	Final bool
	// Sessionless marks a client that has an ID but no MQTT session, see Login.
	Sessionless bool
	// SharedKey is the pre-shared key that a handshake has proven for the device in Username.
	SharedKey []byte
	// Abandoned reports whether the client has given up. Only the goroutine in Authenticate may call it. It may be nil.
	Abandoned func() bool
}

// ErrBadCredentials and ErrBanned tell the client why; every other error of an
// Authenticator is answered "server unavailable", because it is ours. ErrUnavailable is one that needs no line in the
// log for each client.
var (
	ErrBadCredentials = errors.New("bad user name or password")
	ErrBanned         = errors.New("banned")
	ErrUnavailable    = errors.New("authentication is temporarily unavailable")
)

// TellError is ErrBadCredentials with what the client may know of it.
type TellError string

func (e TellError) Error() string { return string(e) }

// Is implements errors.Is.
func (e TellError) Is(target error) bool { return target == ErrBadCredentials }

// badCredentials is the answer to a client without the right ones.
func badCredentials(err error) packets.Code {
	code := packets.ErrBadUsernameOrPassword
	if tell := TellError(""); errors.As(err, &tell) {
		code.Reason = string(tell)
	}
	return code
}

// codeOver ends a connection whose time is over. A client that logs in again may go on.
var codeOver = packets.Code{Code: 0xA0, Reason: "credentials expired: reconnect with new ones"}

// expire ends c when its terms say so.
func (c *conn) expire() {
	if t := c.identity.Terms; t != nil && !t.Until.IsZero() {
		t.timer = time.AfterFunc(t.Until.Sub(clock.Now()), func() { c.fail(codeOver) })
	}
}

// expired is called when c has ended.
func (c *conn) expired() {
	if t := c.identity.Terms; t != nil && t.timer != nil {
		t.timer.Stop()
	}
}

// Authenticator decides who a client is. It may block until ctx ends (the connect
// timeout) and is called from many goroutines. It is asked a second time if the shard refuses its proof.
type Authenticator interface {
	Authenticate(ctx context.Context, c Credentials) (Identity, error)
}

// Authorizer decides what clients may do.
type Authorizer interface {
	// Open returns the rights of a client that connects. It may block until ctx ends, and after an error the client
	// is told to try again.
	Open(ctx context.Context, c auth.Client) (Rights, error)
}

// Rights are those of one connection. All methods may be called from any goroutine, also after Close; they must not
// block nor call the broker.
type Rights interface {
	// Allow is asked for every packet and every message for the client, so that a right that is taken back holds for
	// what follows: with the client id (Connect), the filter (Subscribe) or the topic.
	Allow(action auth.Action, topic string) bool
	// Writes reports whether the client may write telemetry of a device, whatever the topic.
	Writes(device string) bool
	// Confirm is called when a client that was auth.Client.Tentative has proven who it is, before anybody else has the
	// Rights.
	Confirm()
	// Close is called once, when the connection has ended.
	Close()
}

// login is who a connection belongs to, as CONNECT has shown. It does not change afterwards.
type login struct {
	user     string // as the client names itself; "" for none
	identity Identity
	rights   Rights
	mayWrite func(device string) bool // of rights; nil: everything
	willKey  uint64                   // of its will topic, or 0
}

// everything are the rights without an Authorizer.
type everything struct{}

func (everything) Allow(auth.Action, string) bool { return true }
func (everything) Writes(string) bool             { return true }
func (everything) Confirm()                       {}
func (everything) Close()                         {}

// authorize gets the rights of c, and decides about its CONNECT.
func (c *conn) authorize(ctx context.Context) packets.Code {
	if c.b.cfg.Authorizer == nil {
		return packets.CodeSuccess
	}
	rights, err := c.b.cfg.Authorizer.Open(ctx, c.who())
	if err != nil {
		c.b.log.Warn("cannot determine client permissions", "client", c.client, "err", err)
		return codeNoRights
	}
	c.rights, c.mayWrite = rights, rights.Writes
	if !rights.Allow(auth.Connect, c.client) {
		return codeNoConnect
	}
	return packets.CodeSuccess
}

// visit gives a client with a claim a session of its own. It could have the id of the device that it is to become.
func (c *conn) visit() {
	c.client = c.identity.Name + "/" + rand.Text()[:10] + "/" + c.client
	c.expiryCapped = c.expiry > 0
	c.clean, c.expiry = true, 0
}

// who is the client for those who decide about it.
func (c *conn) who() auth.Client {
	who := auth.Client{Identity: c.identity.Name, Claim: c.identity.Claim, ID: c.client, Assigned: c.assigned, Tentative: c.identity.Tentative}
	if c.identity.Terms != nil {
		who.Policies = c.identity.Terms.Policies
	}
	if telemetry.ValidDeviceID(c.identity.Name) {
		who.Device = c.identity.Name
	}
	if a, err := netip.ParseAddrPort(c.RemoteAddr().String()); err == nil {
		who.Address = a.Addr()
	}
	return who
}

// What a client is told that may not do something. What it lacks, operators see.
var (
	codeNoRights  = packets.Code{Code: packets.ErrServerUnavailable.Code, Reason: "client permissions are not available yet, try again in a few seconds"}
	codeNoConnect = packets.Code{Code: packets.ErrNotAuthorized.Code, Reason: "no policy allows this identity to connect with this client id"}
	codeNoWill    = packets.Code{Code: packets.ErrNotAuthorized.Code, Reason: "no policy allows the last will"}
	codeNoPublish = packets.Code{Code: packets.ErrNotAuthorized.Code, Reason: "no policy allows this publish"}
)

// mayPublish reports whether c may publish on a topic.
func (c *conn) mayPublish(topic string, retain bool) bool {
	return c.rights.Allow(auth.Publish, topic) && (!retain || c.rights.Allow(auth.Retain, topic))
}
