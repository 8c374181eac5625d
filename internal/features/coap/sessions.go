package coap

import (
	"crypto/rand"
	"encoding/binary"
	"net/netip"
	"slices"
	"sync"
	"sync/atomic"

	"github.com/pion/dtls/v3/pkg/protocol"
	"github.com/pion/dtls/v3/pkg/protocol/handshake"
	"github.com/pion/dtls/v3/pkg/protocol/recordlayer"

	"github.com/sluice-iot/sluice/internal/lib/lru"
)

// SessionBytes is the memory to plan for an idle session. One with a longer certificate chain counts as several.
const SessionBytes = 4 << 10

const (
	// handshakesMax applies separately before and after the cookie exchange, so forged hellos displace only each other.
	handshakesMax = 2048
	// credentialSessionsMax keeps a device that repeats its handshake from displacing the sessions of sleeping ones.
	credentialSessionsMax = 256

	connectionIDAt = 11 // offset in a record, RFC 9146
	handshakeAt    = recordlayer.FixedHeaderSize
	randomAt       = handshakeAt + handshake.HeaderLength + 2
)

// sessions routes the datagrams of a DTLS socket. A session's ID is also its connection ID.
type sessions struct {
	*Server
	socket *socket
	awake  atomic.Int64

	unverified, verified, established *lru.Cache[uint64, *session]

	routing      sync.Mutex
	byID         map[uint64]*session
	byCredential map[uint64][]*session // oldest first
	// A new handshake replaces the session of its address only once it has succeeded (RFC 6347, section 4.2.8).
	opening, open map[netip.AddrPort]*session
}

func newSessions(s *Server, sock *socket) *sessions {
	cache := lru.New[uint64, *session]
	return &sessions{
		Server: s, socket: sock, unverified: cache(handshakesMax), verified: cache(handshakesMax), established: cache(int64(s.cfg.SessionsMax)),
		byCredential: map[uint64][]*session{},
		byID:         map[uint64]*session{}, opening: map[netip.AddrPort]*session{}, open: map[netip.AddrPort]*session{},
	}
}

func (t *sessions) receive(d datagram) {
	if len(d.data) < connectionIDAt+8 && (len(d.data) <= handshakeAt || encrypted(d.data)) {
		t.metrics.unanswered.WithLabelValues("malformed").Inc()
		return
	}
	kind := protocol.ContentType(d.data[0])
	t.routing.Lock()
	opening, open := t.opening[d.remote], t.open[d.remote]
	if kind == protocol.ContentTypeConnectionID && encrypted(d.data) {
		opening, open = nil, t.byID[binary.BigEndian.Uint64(d.data[connectionIDAt:])]
	}
	t.routing.Unlock()
	random, isHello := clientRandom(d.data)
	if isHello && (opening == nil || opening.random != random) && (open == nil || open.random != random) {
		endAll(opening)
		opening = t.start(d, random)
	}
	if opening != nil {
		opening.deliver(d)
	}
	switch {
	case open != nil && (opening == nil || kind == protocol.ContentTypeApplicationData):
		open.deliver(d)
	case opening == nil:
		t.metrics.unanswered.WithLabelValues("unknown_session").Inc()
	}
}

// encrypted reports whether the epoch of the first record is positive.
func encrypted(data []byte) bool { return data[3]|data[4] != 0 }

// begins reports whether a datagram starts with the first fragment of a hello message.
func begins(data []byte, hello handshake.Type) bool {
	var h handshake.Header
	return len(data) >= randomAt+handshake.RandomLength && protocol.ContentType(data[0]) == protocol.ContentTypeHandshake && !encrypted(data) &&
		h.Unmarshal(data[handshakeAt:]) == nil && h.Type == hello && h.FragmentOffset == 0
}

func clientRandom(data []byte) (random [handshake.RandomLength]byte, ok bool) {
	if !begins(data, handshake.TypeClientHello) {
		return random, false
	}
	return [handshake.RandomLength]byte(data[randomAt:]), true
}

func (t *sessions) start(hello datagram, random [handshake.RandomLength]byte) *session {
	var id [8]byte
	_, _ = rand.Read(id[:]) // never fails
	s := &session{table: t, id: binary.BigEndian.Uint64(id[:]) | 1, random: random, origin: hello.route, offer: keyOfferOf(hello.data)}
	l := newLink(s)
	s.link = l
	t.routing.Lock()
	t.byID[s.id], t.opening[hello.remote] = s, s
	t.routing.Unlock()
	endAll(t.unverified.Put(s.id, s, 1)...)
	t.running.Go(func() { s.run(l, s.handshake) })
	return s
}

// verify is called when a client has returned its cookie.
func (t *sessions) verify(s *session) {
	if t.unverified.Delete(s.id) {
		endAll(t.verified.Put(s.id, s, 1)...)
	}
}

// establish keeps the previous session of the address reachable by its connection ID: NAT may have reassigned the port.
func (t *sessions) establish(s *session) {
	t.verified.Delete(s.id)
	t.routing.Lock()
	if t.opening[s.origin.remote] == s {
		delete(t.opening, s.origin.remote)
		t.open[s.origin.remote] = s
	}
	var oldest *session
	if s.credential = s.proof.hash(); s.credential != 0 {
		if t.byCredential[s.credential] = append(t.byCredential[s.credential], s); len(t.byCredential[s.credential]) > credentialSessionsMax {
			oldest = t.byCredential[s.credential][0]
		}
	}
	t.routing.Unlock()
	endAll(oldest)
	endAll(t.established.Put(s.id, s, 1+int64(len(slices.Concat(s.proof.certificates...))/SessionBytes))...)
	t.metrics.sessions.Set(float64(t.established.Weight()))
}

func (t *sessions) remove(s *session) {
	t.unverified.Delete(s.id)
	t.verified.Delete(s.id)
	t.established.Delete(s.id)
	t.metrics.sessions.Set(float64(t.established.Weight()))
	t.routing.Lock()
	defer t.routing.Unlock()
	delete(t.byID, s.id)
	if t.byCredential[s.credential] = slices.DeleteFunc(t.byCredential[s.credential], func(o *session) bool { return o == s }); len(t.byCredential[s.credential]) == 0 {
		delete(t.byCredential, s.credential)
	}
	for _, index := range []map[netip.AddrPort]*session{t.opening, t.open} {
		if index[s.origin.remote] == s {
			delete(index, s.origin.remote)
		}
	}
}

func endAll(list ...*session) {
	for _, s := range list {
		if s != nil {
			s.end()
		}
	}
}
