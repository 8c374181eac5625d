package coap

import (
	"context"
	"errors"
	"slices"
	"strings"

	"github.com/mochi-mqtt/server/v2/packets"
	"github.com/plgd-dev/go-coap/v3/message"
	"github.com/plgd-dev/go-coap/v3/message/codes"
	"github.com/zeebo/xxh3"

	"github.com/sluice-iot/sluice/broker"
	commandstate "github.com/sluice-iot/sluice/internal/features/commands/state"
	"github.com/sluice-iot/sluice/telemetry"
)

// criticalOptions are the supported options among those that a server must not ignore.
var criticalOptions = []message.OptionID{message.URIHost, message.URIPort, message.URIPath, message.URIQuery, message.Accept, message.Block1, message.Block2}

func (s *Server) serve(ctx context.Context, r *request) (*response, error) {
	for _, o := range r.Options {
		if o.ID&1 == 1 && !slices.Contains(criticalOptions, o.ID) {
			return nil, failure(codes.BadOption, "unsupported option %d", o.ID)
		}
	}
	// Some modems put the whole path into one option.
	r.path = strings.Trim(strings.Join(r.values(message.URIPath), "/"), "/")
	levels := strings.Split(r.path, "/")
	var post func(*request, []byte) (*telemetry.Publish, error)
	switch isCommand := len(levels) >= 3 && levels[0] == "devices" && levels[2] == "commands"; {
	case len(levels) == 3 && (levels[0] == "devices" || levels[0] == "gateways") && levels[2] == "telemetry":
		post = s.telemetryPublish
	case isCommand && len(levels) == 4 && commandstate.ValidName(levels[3]):
		post = reportPublish
	case !isCommand || len(levels) != 3:
		return s.serveMapped(ctx, r)
	}
	switch r.device = levels[1]; {
	case post == nil && r.Code != codes.GET:
		return nil, failure(codes.MethodNotAllowed, "use GET")
	case post != nil && r.Code != codes.POST && r.Code != codes.PUT:
		return nil, failure(codes.MethodNotAllowed, "use POST")
	case !telemetry.ValidDeviceID(r.device):
		return nil, failure(codes.BadRequest, "%v", telemetry.ErrDeviceID)
	}
	login, err := s.logIn(ctx, r)
	if err != nil {
		return nil, err
	}
	if post == nil {
		return s.nextCommand(ctx, r, login)
	}
	return s.upload(r, func(body []byte) error {
		p, err := post(r, body)
		if err != nil {
			return err
		}
		return login.Post(ctx, p)
	})
}

func (s *Server) telemetryPublish(r *request, body []byte) (*telemetry.Publish, error) {
	// CoAP does not mark retransmissions, so every request may be one. The address is no part of its identity,
	// because NAT can change it between transmissions. The DTLS session is (RFC 7252, section 9.1.1).
	number := xxh3.HashSeed(r.Token, r.id.session)
	p := &telemetry.Publish{Topic: r.path, Payload: body, QoS: 1, Dup: true, PacketID: uint16(r.MessageID), Number: number, Datagram: true}
	if key := r.query("key"); key != "" {
		p.PacketID, p.Number, p.Datagram = 0, xxh3.HashString(key), false
	}
	if route := s.route(r.path); route.Mapped {
		return forMapping(p, route, contentFormat(r, body)), nil
	}
	return p, convert(p, contentFormat(r, body))
}

func reportPublish(r *request, body []byte) (*telemetry.Publish, error) {
	topic := commandstate.Prefix + "things/" + r.device + "/executions" + r.path[strings.LastIndexByte(r.path, '/'):] + "/response/"
	switch contentFormat(r, body) {
	case message.AppJSON:
		return &telemetry.Publish{Topic: topic + "json", Payload: body, QoS: 1}, nil
	case message.AppCBOR:
		return &telemetry.Publish{Topic: topic + "cbor", Payload: body, QoS: 1}, nil
	}
	return nil, failure(codes.UnsupportedMediaType, "use JSON (50) or CBOR (60)")
}

func (s *Server) nextCommand(ctx context.Context, r *request, login Login) (*response, error) {
	format := message.AppJSON
	if accept, ok := r.number(message.Accept); ok {
		format = message.MediaType(accept)
	}
	if format != message.AppJSON && format != message.AppCBOR {
		return nil, failure(codes.NotAcceptable, "accept JSON (50) or CBOR (60)")
	}
	result, err := s.download(r, func() ([]byte, error) {
		c, remaining, err := s.backend.NextCommand(ctx, r.device, login.Allow)
		if c == nil {
			return nil, err
		}
		return encodeCommand(c, remaining, format)
	})
	if err != nil {
		return nil, err
	}
	if len(result.payload) > 0 {
		result = result.with(message.ContentFormat, uint32(format))
	}
	return result.with(message.MaxAge, 0), nil // proxies must not cache it
}

// explain returns the response for an error, or nil if the client has to retransmit.
func explain(err error) *response {
	if r := (*response)(nil); errors.As(err, &r) {
		return r
	}
	var refusal *broker.Refusal
	if !errors.As(err, &refusal) {
		return nil
	}
	r := failure(codes.BadRequest, "%s", refusal.Reason)
	switch refusal.Code {
	case packets.ErrBadUsernameOrPassword.Code:
		r.code = codes.Unauthorized
	case packets.ErrNotAuthorized.Code:
		r.code = codes.Forbidden
	case packets.ErrQuotaExceeded.Code:
		r.retryLater().code = codes.TooManyRequests
	case packets.ErrServerUnavailable.Code, packets.ErrServerShuttingDown.Code:
		r.retryLater().code = codes.ServiceUnavailable
	}
	return r
}
