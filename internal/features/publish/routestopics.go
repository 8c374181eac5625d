package publish

import (
	"context"
	"crypto/rand"
	"errors"
	"io"
	"net/http"
	"regexp"
	"strings"

	"github.com/danielgtaylor/huma/v2"

	"github.com/sluice-iot/sluice/api/v1/rbac"
	"github.com/sluice-iot/sluice/internal/auth"
	"github.com/sluice-iot/sluice/internal/features/clients"
	"github.com/sluice-iot/sluice/internal/httpapi"
	"github.com/sluice-iot/sluice/telemetry"
)

// topicAnswer has the members that devices of AWS IoT Core read.
type topicAnswer struct {
	Message string `json:"message" example:"OK"`
	TraceID string `json:"traceId"`
}

func (s *routes) topicRoutes() {
	op := huma.Operation{
		OperationID: "publish-topic", Method: http.MethodPost, Path: "/topics/{topic}", Summary: "Publish on an MQTT topic",
		Description: "Compatible with AWS IoT Core Publish. A device authenticates with a client certificate, or with a token or password in Authorization, and has the same permissions as over MQTT. " +
			"Admins, and operators whose token lists the action publish, may publish on any topic. Other operators and the telemetry role may publish only telemetry.",
		Parameters: append([]*huma.Param{
			httpapi.PathParam("topic", "the topic, with %2F for each slash"),
			httpapi.QueryParam("qos", "0 or 1; in both cases the response is sent once the message is durable", &huma.Schema{Type: huma.TypeInteger, Default: 0}),
			httpapi.QueryParam("retain", "true for a retained message", &huma.Schema{Type: huma.TypeBoolean}),
		}, propertyParams()...),
		RequestBody: &huma.RequestBody{Description: "Raw payload", Content: map[string]*huma.MediaType{"application/octet-stream": {}}},
		Responses:   map[string]*huma.Response{"200": httpapi.JSONResponse[topicAnswer](s.Server, "The message is durable")},
	}
	s.RegisterPlain(rbac.Anybody, op, func(w http.ResponseWriter, r *http.Request, p *httpapi.Params) error {
		who := s.Who(r)
		var act *huma.Operation
		if who.Name != "" && who.Role.May(rbac.Operator) && telemetry.ParseTopic(p.Path("topic")).Custom() {
			act = &op
		}
		s.Audited(w, r, op.Method+" "+op.Path, act, http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			if err := s.postTopic(r, p, who); err != nil {
				s.FailThing(w, r, err)
				return
			}
			w.Header().Set("Content-Type", "application/json")
			_ = httpapi.MarshalBody(w, topicAnswer{"OK", rand.Text()}) // the client is gone if this fails
		}))
		return nil
	})
}

func (s *routes) postTopic(r *http.Request, p *httpapi.Params, who auth.Principal) error {
	m, err := s.readTopicMessage(r, p)
	if err != nil {
		return err
	}
	operator := s.CheckRole(r, rbac.Operator)
	m.MaySend = func() bool { return who.Role.May(rbac.Telemetry) || operator.Open() }
	if who.Name != "" && who.Role.May(rbac.Telemetry) {
		m.User = who.Name
	}
	lacksGrant := false
	m.MayPublish = func() bool {
		if m.User == "" && who.Scope == nil {
			return operator.Open() && s.Granted(r, rbac.PermitPublish)
		}
		lacksGrant = who.Role == rbac.Operator && !who.Scope.Grants(rbac.PermitPublish)
		return mayPublishOn(who, m.Topic)
	}
	ctx, cancel := context.WithTimeout(r.Context(), httpapi.DeviceTimeout)
	defer cancel()
	s.confineTopicMessage(ctx, m)
	err = s.Clients.PublishMessage(ctx, r, m)
	if err != nil && !errors.As(err, new(*httpapi.TopicError)) {
		return httpapi.Problemf(http.StatusServiceUnavailable, "%v", err)
	}
	if lacksGrant && err != nil {
		refusal := httpapi.GrantRefusal(rbac.PermitPublish)
		s.RecordRefusal(r, httpapi.RouteOf(r.Context()), refusal)
		return httpapi.RefusalProblem(refusal)
	}
	if who.Scope != nil && m.User != "" {
		return err
	}
	return operator.Explain(err)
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

func (s *routes) readTopicMessage(r *http.Request, p *httpapi.Params) (m *clients.TopicMessage, err error) {
	m = &clients.TopicMessage{Topic: p.Path("topic"), Retain: p.Query.Get("retain") == "true"}
	switch p.Query.Get("qos") {
	case "", "0":
	case "1":
		m.QoS = 1
	default:
		return nil, httpapi.Invalidf("qos must be 0 or 1")
	}
	if m.Properties, err = readProperties(r.Header, p.Query); err != nil {
		return nil, err
	}
	m.Payload, err = io.ReadAll(io.LimitReader(r.Body, int64(s.Config.MessageBytesMax)+1))
	switch {
	case err != nil:
		return nil, httpapi.Invalidf("the payload was truncated")
	case len(m.Payload) > s.Config.MessageBytesMax:
		s.reader.TooLong(m.Topic, m.Payload, r.Header.Get("Traceparent"))
		return nil, httpapi.Problemf(http.StatusRequestEntityTooLarge, "the payload is too large")
	}
	return m, nil
}

// byTopic refuses Sparkplug, whose decoder changes the state of an edge node before the devices can be checked.
func byTopic(g *httpapi.GroupScope, r *http.Request) error {
	if strings.Contains(httpapi.FirstPathValue(r), "spBv1.0/") {
		const cause = "Sparkplug is not available with access that is limited to device groups"
		g.AuditRefusal(httpapi.FirstPathValue(r), cause)
		return httpapi.Problemf(http.StatusForbidden, cause)
	}
	return nil
}
