package broker

import (
	"fmt"
	"iter"
	"net"
	"net/netip"
	"strings"
	"time"

	"github.com/mochi-mqtt/server/v2/packets"

	"github.com/sluice-iot/sluice/internal/protocol/mqttingest"
	"github.com/sluice-iot/sluice/shard/device/session"
)

// Connection is what a node knows of a client that is connected to it, beside its session.
type Connection struct {
	Client    string
	Epoch     uint64 // of the session; 0 while its shard has no leader
	Identity  string `json:",omitempty"`
	User      string `json:",omitempty"` // see userName
	Address   string
	Transport string // tcp, tls, ws or wss
	Protocol  string // 3.1, 3.1.1 or 5
	KeepAlive int    // seconds, 0 is none
	Durable   bool

	Subscriptions int `json:",omitempty"`
	Queued        int `json:",omitempty"` // QoS 1 and 2 messages that are here and not acknowledged
	QueuedBytes   int `json:",omitempty"`
	InFlight      int `json:",omitempty"` // of them, those that have been sent

	Subs []session.Subscription `json:",omitempty"` // only where it is asked for
}

// ConnectionQuery is a question for connections in the order of their client ids: those in
// Selection.IDs, or those that everything else selects. Node and Connected mean nothing here.
type ConnectionQuery struct {
	session.Selection
	Address  string `json:",omitempty"` // of the client: host, host and port, or prefix (10.1.0.0/16)
	Protocol string `json:",omitempty"`
}

// ParseAddress makes a condition of an address, a host with its port, or a prefix.
func ParseAddress(s string) (func(address string) bool, error) {
	if p, err := netip.ParsePrefix(s); err == nil {
		return func(address string) bool {
			a, err := netip.ParseAddrPort(address)
			return err == nil && p.Masked().Contains(a.Addr().Unmap().WithZone(""))
		}, nil
	}
	if a, err := netip.ParseAddr(s); err == nil {
		return func(address string) bool {
			b, err := netip.ParseAddrPort(address)
			return err == nil && b.Addr().Unmap() == a.Unmap()
		}, nil
	}
	if a, err := netip.ParseAddrPort(s); err == nil {
		return func(address string) bool {
			b, err := netip.ParseAddrPort(address)
			return err == nil && b.Port() == a.Port() && b.Addr().Unmap() == a.Addr().Unmap()
		}, nil
	}
	return nil, fmt.Errorf("invalid address %q: use 10.1.2.3, 10.1.2.3:50123 or 10.1.0.0/16", s)
}

// Connections lists clients that are connected to this node.
func (b *Broker) Connections(q *ConnectionQuery) ([]Connection, error) {
	from := func(string) bool { return true }
	if q.Address != "" {
		var err error
		if from, err = ParseAddress(q.Address); err != nil {
			return nil, err
		}
	}
	var out []Connection
	for s := range b.candidates(&q.Selection) {
		if x, ok := s.describe(q.Whole); ok && from(x.Address) && (q.Protocol == "" || q.Protocol == x.Protocol) {
			if out = append(out, x); len(out) == q.Limit {
				break
			}
		}
	}
	return out, nil
}

// candidates iterates over the sessions that q selects.
func (b *Broker) candidates(q *session.Selection) iter.Seq[*live] {
	return func(yield func(*live) bool) {
		if q.IDs != nil {
			for _, id := range q.IDs {
				if s := b.sessions.get(id); s != nil && !yield(s) {
					return
				}
			}
			return
		}
		for s := range b.sessions.from(max(q.After, q.Prefix)) {
			if !strings.HasPrefix(s.id, q.Prefix) {
				return
			}
			if q.Named(s.id) && (q.Durable == nil || s.durable == *q.Durable) && !yield(s) {
				return
			}
		}
	}
}

// describe is what is known of the session's connection; false when it has none.
func (s *live) describe(whole bool) (x Connection, ok bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	c := s.conn
	if c == nil {
		return x, false
	}
	x = Connection{Client: s.id, Epoch: s.ref.Epoch, Identity: s.identity.Name, Address: c.RemoteAddr().String(), Transport: transport(c.Conn),
		Protocol: [...]string{3: "3.1", 4: "3.1.1", 5: "5"}[c.version], KeepAlive: int(c.keepAlive / time.Second), Durable: s.durable,
		Subscriptions: len(s.subs), Queued: s.unsent.Len() + len(s.sent), QueuedBytes: s.bytes, InFlight: len(s.sent)}
	x.User = userName(c.user, s.identity.Name)
	if whole {
		for _, v := range s.subs {
			x.Subs = append(x.Subs, v.sub)
		}
	}
	return x, true
}

// userName returns the user name of a CONNECT as viewers may see it. Devices of other platforms send a token as that name, or after
// a question mark. A client that has proven an identity is therefore shown by the identity, and parameters are left out.
func userName(sent, identity string) string {
	const bytesMax = 128
	if identity != "" {
		return identity
	}
	name, _, _ := strings.Cut(sent, "?")
	return clip(name, bytesMax)
}

// transport names what carries MQTT.
func transport(nc net.Conn) string {
	name := "tcp"
	if ws, ok := nc.(*websocketConn); ok {
		nc, name = ws.Conn, "ws"
	}
	if _, secure := nc.(secured); secure {
		return map[string]string{"tcp": "tls", "ws": "wss"}[name]
	}
	return name
}

// codeDisconnected is what a client is told that an operator disconnects.
var codeDisconnected = packets.Code{Code: packets.ErrAdministrativeAction.Code, Reason: "disconnected by an operator"}

// Disconnect closes the connection of a session, and reports whether it has one here. A will is sent as the standard says: the
// client has not taken it back with a DISCONNECT of its own.
func (b *Broker) Disconnect(ref session.Ref) bool {
	s := b.sessions.get(ref.Client)
	if s == nil {
		return false
	}
	s.mu.Lock()
	c := s.conn
	same := s.ref.Epoch == ref.Epoch
	s.mu.Unlock()
	if c == nil || !same {
		return false
	}
	c.fail(codeDisconnected)
	return true
}

// CheckFilter says what is wrong with a filter for retained messages.
func CheckFilter(filter string) error {
	switch {
	case strings.HasPrefix(filter, "$"):
		return fmt.Errorf("filter %q begins with $: these topics have no retained messages", filter)
	case !mqttingest.ValidFilter(filter):
		return fmt.Errorf("invalid topic filter %q: + must be a whole level and # the whole last level; at most %d levels and %d bytes", filter, mqttingest.TopicLevelsMax, mqttingest.TopicBytesMax)
	}
	return nil
}
