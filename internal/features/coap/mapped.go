package coap

import (
	"cmp"
	"context"
	"crypto/x509"
	"strings"

	"github.com/plgd-dev/go-coap/v3/message"
	"github.com/plgd-dev/go-coap/v3/message/codes"

	"github.com/sluice-iot/sluice/telemetry"
	"github.com/sluice-iot/sluice/telemetry/mapping"
)

func (s *Server) route(path string) mapping.Route {
	if s.cfg.Route == nil || strings.HasPrefix(path, "$") {
		return mapping.Route{}
	}
	return s.cfg.Route(path)
}

// serveMapped serves a path that has no meaning of its own.
func (s *Server) serveMapped(ctx context.Context, r *request) (*response, error) {
	route := s.route(r.path)
	writes := r.Code == codes.POST || r.Code == codes.PUT
	r.device = clientOf(r, route)
	switch {
	case !route.Mapped:
		if writes {
			s.noteUnread(ctx, r)
		}
		return nil, failure(codes.NotFound, "use /devices/ID/telemetry, or add a mapping")
	case !writes:
		return nil, failure(codes.MethodNotAllowed, "use POST")
	case !telemetry.ValidDeviceID(r.device):
		return nil, failure(codes.BadRequest, "name the device with ?client=ID")
	}
	login, err := s.logIn(ctx, r)
	if err != nil {
		return nil, err
	}
	return s.upload(r, func(body []byte) error {
		p, err := s.telemetryPublish(r, body)
		if err != nil {
			return err
		}
		return login.Post(ctx, p)
	})
}

// anonymousClient is the client ID of a request that has no credential and names no device.
const anonymousClient = "coap"

// clientOf returns the ID under which a request logs in, or "" if its credential needs one.
func clientOf(r *request, route mapping.Route) string {
	switch {
	case r.proof != nil:
		return cmp.Or(r.query("client"), r.proof.name(), route.Device)
	case r.query("token") != "":
		return cmp.Or(r.query("client"), route.Device)
	case route.ByClient: // all such devices would become one
		return r.query("client")
	}
	return cmp.Or(r.query("client"), route.Device, anonymousClient)
}

// name returns the device that a key or certificate claims to belong to. The login verifies it.
func (p *proof) name() string {
	if len(p.certificates) > 0 {
		if leaf, err := x509.ParseCertificate(p.certificates[0]); err == nil {
			return leaf.Subject.CommonName
		}
	}
	return p.device
}

func (s *Server) noteUnread(ctx context.Context, r *request) {
	if !telemetry.ValidDeviceID(r.device) {
		return
	}
	if login, err := s.logIn(ctx, r); err == nil {
		login.Unread(r.path, r.Payload)
	}
}

// forMapping converts a payload only if it is native telemetry, or if the rule expects JSON. The rule quarantines an invalid one.
func forMapping(p *telemetry.Publish, route mapping.Route, format message.MediaType) *telemetry.Publish {
	converted := *p
	if convert(&converted, format) != nil {
		return p
	}
	native := telemetry.ParseTopic(p.Topic).Kind == telemetry.TopicDevice && mapping.IsNative(converted.Payload)
	if native || route.JSON && format == message.AppCBOR {
		return &converted
	}
	return p
}
