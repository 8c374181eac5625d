package server

import (
	"cmp"
	"context"
	"crypto/rand"
	"errors"
	"maps"
	"net/http"

	"github.com/danielgtaylor/huma/v2"

	"github.com/sluice-iot/sluice/api/v1/rbac"
)

// thingRoute is a route of AWS IoT Core's data plane. A device may use it if it could ask the same over MQTT, people and
// programs if they have a role.
type thingRoute struct {
	role rbac.Role
	// topic is where the same is asked over MQTT; the answer comes there with /accepted behind it.
	topic func(*params) string
	// handle is told who asks: "device NAME", "user NAME" or "anonymous". Its errors are answered in the form of AWS.
	handle func(w http.ResponseWriter, r *http.Request, p *params, who string) error
}

// forThings adds such a route. What an operator changes by it is in the audit log.
func (s *Server) forThings(mux *http.ServeMux, op huma.Operation, route thingRoute) {
	op.Description += " Compatible with AWS IoT Core. Available to devices, with their MQTT credentials and permissions, and to the role " + string(route.role) + "."
	s.plain(mux, rbac.Anybody, op, func(w http.ResponseWriter, r *http.Request, p *params) error {
		ctx, cancel := context.WithTimeout(r.Context(), topicWait)
		defer cancel()
		r = r.WithContext(ctx)
		who, person, err := s.thingCaller(r, route.role, route.topic(p))
		if err != nil {
			s.failThing(w, r, err)
			return nil
		}
		infoOf(ctx).fromDevice = !person
		var act *huma.Operation
		if person && route.role == rbac.Operator {
			act = &op
		}
		s.record(w, r, op.Method+" "+op.Path, act, http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			if err := route.handle(w, r, p, who); err != nil {
				s.failThing(w, r, err)
			}
		}))
		return nil
	})
}

// thingCaller says who sends a request, and whether that is somebody with a role rather than a device.
func (s *Server) thingCaller(r *http.Request, role rbac.Role, topic string) (who string, person bool, err error) {
	if p := s.who(r); p.Name != "" && p.Role.May(role) {
		return "user " + p.Name, true, nil
	}
	check := s.checkRole(r, role)
	c, err := s.backend.Topics.AdmitAs(r.Context(), r, check.open, topic, topic+"/accepted")
	err = check.explain(err)
	if c.Identity == "" {
		return "anonymous", true, err
	}
	return "device " + c.Identity, false, err
}

// thingErrors are the names by which the SDKs of AWS tell errors apart.
var thingErrors = map[int]string{
	http.StatusBadRequest:            "InvalidRequestException",
	http.StatusUnauthorized:          "UnauthorizedException",
	http.StatusForbidden:             "ForbiddenException",
	http.StatusNotFound:              "ResourceNotFoundException",
	http.StatusConflict:              "ConflictException",
	http.StatusRequestEntityTooLarge: "RequestEntityTooLargeException",
	http.StatusUnsupportedMediaType:  "UnsupportedDocumentEncodingException",
	http.StatusTooManyRequests:       "ThrottlingException",
	http.StatusServiceUnavailable:    "ServiceUnavailableException",
}

// thingError is the body of an error there.
type thingError struct {
	Code    int    `json:"code"`
	Message string `json:"message"`
	TraceID string `json:"traceId"`
}

func (s *Server) failThing(w http.ResponseWriter, r *http.Request, err error) {
	if refused := (*TopicError)(nil); errors.As(err, &refused) {
		err = newProblem(refused.Status, "%s", refused.Reason)
	}
	p := s.problem(r.Context(), err)
	maps.Copy(w.Header(), p.GetHeaders())
	if (p.Status == http.StatusServiceUnavailable || p.Status == http.StatusTooManyRequests) && w.Header().Get("Retry-After") == "" {
		w.Header().Set("Retry-After", "1")
	}
	w.Header().Set("Content-Type", "application/json")
	w.Header().Set("X-Amzn-Errortype", cmp.Or(thingErrors[p.Status], "InternalFailureException"))
	w.WriteHeader(p.Status)
	_ = marshalBody(w, thingError{p.Status, p.Detail, rand.Text()}) // the client is gone if this fails
}
