package coap

import (
	"context"
	"fmt"
	"math/rand/v2"
	"net/netip"
	"slices"
	"strings"
	"time"

	"github.com/plgd-dev/go-coap/v3/message"
	"github.com/plgd-dev/go-coap/v3/message/codes"
	"github.com/plgd-dev/go-coap/v3/udp/coder"
	"github.com/zeebo/xxh3"
)

const (
	amplificationMax = 3    // RFC 9175, section 2.4
	replyBytesMax    = 1152 // RFC 7252, section 4.6
	headerBytes      = 4
	optionsMax       = 24
)

// peerID is a DTLS session or, without DTLS, an address.
type peerID struct {
	session uint64
	address netip.AddrPort
}

// peer is the sender of one message.
type peer struct {
	id       peerID
	address  netip.AddrPort
	verified bool               // a handshake has shown that the sender receives at this address
	proof    *proof             // nil without DTLS
	finish   func(reply []byte) // called once, with nil if there is no reply
}

// exchangeKey covers the whole message, because devices that restart reuse message IDs.
type exchangeKey struct {
	peer    peerID
	message xxh3.Uint128
}

type cached struct {
	reply []byte
	at    time.Time
}

type request struct {
	*peer
	message.Message
	replyBytes   int // the limit for the reply
	path, device string
}

func (r *request) values(id message.OptionID) (out []string) {
	for _, o := range r.Options {
		if o.ID == id {
			out = append(out, string(o.Value))
		}
	}
	return out
}

func (r *request) query(name string) string {
	for _, q := range r.values(message.URIQuery) {
		if key, value, _ := strings.Cut(q, "="); key == name {
			return value
		}
	}
	return ""
}

func (r *request) number(id message.OptionID) (uint32, bool) {
	v, err := r.Options.GetUint32(id)
	return v, err == nil
}

// response is the result of a request. Failures are passed as errors.
type response struct {
	code    codes.Code
	options message.Options
	payload []byte
}

func (r *response) Error() string { return string(r.payload) }

func failure(code codes.Code, format string, args ...any) *response {
	return &response{code: code, payload: fmt.Appendf(nil, format, args...)}
}

func (r *response) with(id message.OptionID, value uint32) *response {
	b := make([]byte, 4)
	n, _ := message.EncodeUint32(b, value) // four bytes always suffice
	r.options = append(r.options, message.Option{ID: id, Value: b[:n]})
	return r
}

// retryLater spreads the retries of a fleet over 5 to 15 seconds.
func (r *response) retryLater() *response { return r.with(message.MaxAge, 5+rand.Uint32N(11)) }

func class(c codes.Code) int { return int(c >> 5) }

// receive handles one message without waiting for the cluster.
func (s *Server) receive(from *peer, data []byte) {
	r := &request{peer: from, replyBytes: replyBytesMax}
	r.Options, r.Type = make(message.Options, 0, optionsMax), message.Unset
	if !from.verified {
		r.replyBytes = min(replyBytesMax, amplificationMax*len(data))
	}
	if _, err := coder.DefaultCoder.Decode(data, &r.Message); err != nil || r.Code == codes.Empty || class(r.Code) != 0 || r.Type > message.NonConfirmable {
		if err != nil {
			s.metrics.unanswered.WithLabelValues("malformed").Inc()
		}
		var reset []byte // also the answer to a ping
		if r.Type == message.Confirmable {
			reset = encode(message.Message{Type: message.Reset, MessageID: r.MessageID})
		}
		from.finish(reset)
		return
	}
	key, weight := exchangeKey{from.id, xxh3.Hash128(data)}, int64(requestBytes+len(data))
	if reply, started := s.begin(r, key, weight); !started {
		from.finish(reply)
		return
	}
	s.running.Go(func() {
		reply := s.respond(r, key)
		s.end(key, weight)
		from.finish(reply)
	})
}

// begin admits a request, unless it is a retransmission or exceeds a limit.
func (s *Server) begin(r *request, key exchangeKey, weight int64) (reply []byte, started bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if c, ok := s.responses.Get(key); ok && !expired(c.at) && len(c.reply) <= r.replyBytes {
		return c.reply, false
	}
	switch {
	case s.pending[key]:
		s.metrics.unanswered.WithLabelValues("in_flight").Inc()
		return nil, false
	case s.perPeer[key.peer] >= peerRequestsMax:
		return s.reply(r, failure(codes.TooManyRequests, "more than %d requests in flight", peerRequestsMax).retryLater()), false
	case !s.inflight.TryAcquire(weight):
		return s.reply(r, overloaded()), false
	}
	s.pending[key] = true
	s.perPeer[key.peer]++
	return nil, true
}

func overloaded() *response {
	return failure(codes.ServiceUnavailable, "the node is overloaded").retryLater()
}

func (s *Server) end(key exchangeKey, weight int64) {
	s.inflight.Release(weight)
	s.mu.Lock()
	defer s.mu.Unlock()
	delete(s.pending, key)
	if s.perPeer[key.peer]--; s.perPeer[key.peer] == 0 {
		delete(s.perPeer, key.peer)
	}
}

func (s *Server) respond(r *request, key exchangeKey) []byte {
	ctx, cancel := context.WithTimeout(s.ctx, requestTimeout)
	defer cancel()
	result, err := s.serve(ctx, r)
	if err != nil {
		if result = explain(err); result == nil {
			s.logger.Debug("coap request has an unknown outcome", "device", r.device, "err", err)
			s.metrics.unanswered.WithLabelValues("outcome_unknown").Inc()
			return nil
		}
	}
	reply := s.reply(r, result)
	if err == nil || result.code == codes.BadRequest { // a quarantined message is stored, so its repeat would succeed
		s.responses.Put(key, cached{reply, time.Now()}, int64(entryBytes+len(reply)))
	}
	return reply
}

// reply encodes a response, and shortens a diagnostic payload to the limit of the request.
func (s *Server) reply(r *request, result *response) []byte {
	s.metrics.responses.WithLabelValues(fmt.Sprintf("%d.%02d", class(result.code), int(result.code&31))).Inc()
	slices.SortFunc(result.options, func(a, b message.Option) int { return int(a.ID) - int(b.ID) })
	m := message.Message{Type: message.Acknowledgement, MessageID: r.MessageID, Token: r.Token, Code: result.code, Options: result.options, Payload: result.payload}
	if r.Type == message.NonConfirmable {
		if unwanted, _ := r.number(message.NoResponse); unwanted&(1<<(class(result.code)-1)) != 0 { // RFC 7967
			return nil
		}
		m.Type = message.NonConfirmable // the request's message ID is as unique towards this peer as one of our own
	}
	b := encode(m)
	if excess := len(b) - r.replyBytes; excess > 0 {
		m.Payload = []byte(strings.ToValidUTF8(string(m.Payload[:max(0, len(m.Payload)-excess)]), ""))
		b = encode(m)
	}
	return b
}

// encode returns nil for an invalid message.
func encode(m message.Message) []byte {
	size, err := coder.DefaultCoder.Size(m)
	if err != nil {
		return nil
	}
	b := make([]byte, size)
	if _, err := coder.DefaultCoder.Encode(m, b); err != nil {
		return nil
	}
	return b
}
