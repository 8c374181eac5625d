package httpapi

import (
	"cmp"
	"context"
	"crypto/rand"
	"errors"
	"maps"
	"net/http"
	"time"

	"github.com/danielgtaylor/huma/v2"

	"github.com/sluice-iot/sluice/api/v1/rbac"
	"github.com/sluice-iot/sluice/internal/auth"
)

// DeviceGuard admits devices to HTTP routes by the rules for MQTT clients.
type DeviceGuard interface {
	// AdmitAs identifies the sender, or refuses with a *TopicError unless that client may publish on one topic and receive on the
	// other. open reports whether the sender may be someone other than a device.
	AdmitAs(ctx context.Context, r *http.Request, open func() bool, publish, receive string) (auth.Client, error)
}

// ThingRoute is a route of AWS IoT Core's data plane. A device may use it if it could ask the same over MQTT, people and
// programs if they have a role.
type ThingRoute struct {
	Role rbac.Role
	// topic is where the same is asked over MQTT; the answer comes there with /accepted behind it.
	Topic func(*Params) string
	// handle is told who asks: "device NAME", "user NAME" or "anonymous". Its errors are answered in the form of AWS.
	Handle func(w http.ResponseWriter, r *http.Request, p *Params, who string) error
}

// RegisterForThings adds such a route. What an operator changes by it is in the audit log.
func (s *Server) RegisterForThings(op huma.Operation, route ThingRoute) {
	op.Description += " Compatible with AWS IoT Core. Available to devices, with their MQTT credentials and permissions, and to the role " + string(route.Role) + "."
	s.RegisterPlain(rbac.Anybody, op, func(w http.ResponseWriter, r *http.Request, p *Params) error {
		ctx, cancel := context.WithTimeout(r.Context(), DeviceTimeout)
		defer cancel()
		r = r.WithContext(ctx)
		who, person, err := s.thingCaller(r, route.Role, route.Topic(p))
		if err != nil {
			s.FailThing(w, r, err)
			return nil
		}
		infoOf(ctx).fromDevice = !person
		var act *huma.Operation
		if person && route.Role == rbac.Operator {
			act = &op
		}
		s.Audited(w, r, op.Method+" "+op.Path, act, http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			if err := route.Handle(w, r, p, who); err != nil {
				s.FailThing(w, r, err)
			}
		}))
		return nil
	})
}

// thingCaller says who sends a request, and whether that is somebody with a role rather than a device.
func (s *Server) thingCaller(r *http.Request, role rbac.Role, topic string) (who string, person bool, err error) {
	if p := s.Who(r); p.Name != "" && p.Role.May(role) {
		return "user " + p.Name, true, nil
	}
	check := s.CheckRole(r, role)
	c, err := s.deps.Devices.AdmitAs(r.Context(), r, check.Open, topic, topic+"/accepted")
	err = check.Explain(err)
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

// FailThing sends an error in the format of AWS IoT Core.
func (s *Server) FailThing(w http.ResponseWriter, r *http.Request, err error) {
	if refused := (*TopicError)(nil); errors.As(err, &refused) {
		err = Problemf(refused.Status, "%s", refused.Reason)
	}
	p := s.Problem(r.Context(), err)
	maps.Copy(w.Header(), p.GetHeaders())
	if (p.Status == http.StatusServiceUnavailable || p.Status == http.StatusTooManyRequests) && w.Header().Get("Retry-After") == "" {
		w.Header().Set("Retry-After", "1")
	}
	w.Header().Set("Content-Type", "application/json")
	w.Header().Set("X-Amzn-Errortype", cmp.Or(thingErrors[p.Status], "InternalFailureException"))
	w.WriteHeader(p.Status)
	_ = MarshalBody(w, thingError{p.Status, p.Detail, rand.Text()}) // the client is gone if this fails
}

// TopicError is why a message is refused.
type TopicError struct {
	Status int
	Reason string
}

func (e *TopicError) Error() string { return e.Reason }

// DeviceTimeout is how long a device waits for the answer to a message: its SDKs give up later.
const DeviceTimeout = 20 * time.Second
