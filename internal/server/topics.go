package server

import (
	"context"
	"crypto/rand"
	"errors"
	"io"
	"net/http"
	"regexp"
	"strings"
	"time"

	"github.com/danielgtaylor/huma/v2"
	"github.com/mochi-mqtt/server/v2/packets"

	"github.com/sluice-iot/sluice/api/v1/rbac"
	"github.com/sluice-iot/sluice/internal/auth"
	"github.com/sluice-iot/sluice/telemetry"
)

// Topics publishes for devices that speak HTTP and not MQTT.
type Topics interface {
	// PublishAs publishes for whoever sends the request, by the rules for MQTT clients, and returns when the message is
	// safe. It does not read the body. open reports whether that may be somebody who is no device. An error that is no
	// *TopicError says that the outcome is not known.
	PublishAs(ctx context.Context, r *http.Request, open func() bool, topic string, payload []byte, qos byte, retain bool) error
	// AdmitAs tells who sends the request, or refuses with a *TopicError unless that client may publish on one topic and
	// receive on the other.
	AdmitAs(ctx context.Context, r *http.Request, open func() bool, publish, receive string) (auth.Client, error)
	// PublishMessage is PublishAs with the properties of MQTT 5, and also publishes for users with a role.
	PublishMessage(ctx context.Context, r *http.Request, m *TopicMessage) error
}

// TopicMessage is a message for an MQTT topic, with the rights of a sender that is no device.
type TopicMessage struct {
	Topic      string
	Payload    []byte
	QoS        byte
	Retain     bool
	Properties packets.Properties

	User                string      // authenticated by the Guard; "": the request may be a device's
	MaySend, MayPublish func() bool // telemetry, and other messages

	// Check, unless nil, must accept the telemetry after any mapping and before it is stored. It may block.
	Check func(*telemetry.Publish) error
}

// TopicError is why a message is refused.
type TopicError struct {
	Status int
	Reason string
}

func (e *TopicError) Error() string { return e.Reason }

// topicWait is how long a device waits for the answer to a message: its SDKs give up later.
const topicWait = 20 * time.Second

// topicAnswer has the members that devices of AWS IoT Core read.
type topicAnswer struct {
	Message string `json:"message" example:"OK"`
	TraceID string `json:"traceId"`
}

func (s *Server) topicRoutes(mux *http.ServeMux) {
	if s.backend.Topics == nil {
		return
	}
	op := huma.Operation{
		OperationID: "publish-topic", Method: http.MethodPost, Path: "/topics/{topic}", Summary: "Publish on an MQTT topic",
		Description: "Compatible with AWS IoT Core Publish. A device authenticates with a client certificate, or with a token or password in Authorization, and has the same permissions as over MQTT. " +
			"Admins, and operators whose token lists the action publish, may publish on any topic. Other operators and the telemetry role may publish only telemetry.",
		Parameters: append([]*huma.Param{
			pathParam("topic", "the topic, with %2F for each slash"),
			queryParam("qos", "0 or 1; in both cases the response is sent once the message is durable", &huma.Schema{Type: huma.TypeInteger, Default: 0}),
			queryParam("retain", "true for a retained message", &huma.Schema{Type: huma.TypeBoolean}),
		}, propertyParams()...),
		RequestBody: &huma.RequestBody{Description: "Raw payload", Content: map[string]*huma.MediaType{"application/octet-stream": {}}},
		Responses:   map[string]*huma.Response{"200": jsonResponse[topicAnswer](s, "The message is durable")},
	}
	s.plain(mux, rbac.Anybody, op, func(w http.ResponseWriter, r *http.Request, p *params) error {
		who := s.who(r)
		var act *huma.Operation
		if who.Name != "" && who.Role.May(rbac.Operator) && telemetry.ParseTopic(p.path("topic")).Custom() {
			act = &op
		}
		s.record(w, r, op.Method+" "+op.Path, act, http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			if err := s.postTopic(r, p, who); err != nil {
				s.failThing(w, r, err)
				return
			}
			w.Header().Set("Content-Type", "application/json")
			_ = marshalBody(w, topicAnswer{"OK", rand.Text()}) // the client is gone if this fails
		}))
		return nil
	})
}

func (s *Server) postTopic(r *http.Request, p *params, who auth.Principal) error {
	m, err := s.readTopicMessage(r, p)
	if err != nil {
		return err
	}
	operator := s.checkRole(r, rbac.Operator)
	m.MaySend = func() bool { return who.Role.May(rbac.Telemetry) || operator.open() }
	if who.Name != "" && who.Role.May(rbac.Telemetry) {
		m.User = who.Name
	}
	lacksGrant := false
	m.MayPublish = func() bool {
		if m.User == "" && who.Scope == nil {
			return operator.open() && s.granted(r, rbac.PermitPublish)
		}
		lacksGrant = who.Role == rbac.Operator && !who.Scope.Grants(rbac.PermitPublish)
		return mayPublishOn(who, m.Topic)
	}
	ctx, cancel := context.WithTimeout(r.Context(), topicWait)
	defer cancel()
	confineTopicMessage(ctx, m)
	err = s.backend.Topics.PublishMessage(ctx, r, m)
	if err != nil && !errors.As(err, new(*TopicError)) {
		return newProblem(http.StatusServiceUnavailable, "%v", err)
	}
	if lacksGrant && err != nil {
		refusal := grantRefusal(rbac.PermitPublish)
		s.noteRefusal(r, infoOf(r.Context()).route, refusal)
		return refusalProblem(refusal)
	}
	if who.Scope != nil && m.User != "" {
		return err
	}
	return operator.explain(err)
}

// mayPublishOn decides about a user's message that is no telemetry. The reserved topics reach shadows, jobs and provisioning. The
// action publish does not cover those, and of them only shadows have an action.
func mayPublishOn(who auth.Principal, topic string) bool {
	switch {
	case who.Scope == nil:
		return who.Role.May(rbac.Admin)
	case !who.Scope.Grants(rbac.PermitPublish):
		return false
	case shadowTopic.MatchString(topic):
		return who.Scope.Permits(rbac.PermitShadows)
	}
	return !strings.HasPrefix(topic, "$")
}

var shadowTopic = regexp.MustCompile(`^\$aws/things/[^/]+/shadow/`)

func (s *Server) readTopicMessage(r *http.Request, p *params) (m *TopicMessage, err error) {
	m = &TopicMessage{Topic: p.path("topic"), Retain: p.query.Get("retain") == "true"}
	switch p.query.Get("qos") {
	case "", "0":
	case "1":
		m.QoS = 1
	default:
		return nil, invalid("qos must be 0 or 1")
	}
	if m.Properties, err = readProperties(r.Header, p.query); err != nil {
		return nil, err
	}
	m.Payload, err = io.ReadAll(io.LimitReader(r.Body, int64(s.cfg.MessageBytesMax)+1))
	switch {
	case err != nil:
		return nil, invalid("the payload was truncated")
	case len(m.Payload) > s.cfg.MessageBytesMax:
		s.ingest.TooLong(m.Topic, m.Payload, r.Header.Get("Traceparent"))
		return nil, newProblem(http.StatusRequestEntityTooLarge, "the payload is too large")
	}
	return m, nil
}
