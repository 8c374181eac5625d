package hawkbit

import (
	"context"
	"encoding/json"
	"errors"
	"io"
	"net/http"
	"net/url"
	"strings"

	"github.com/danielgtaylor/huma/v2"

	"github.com/sluice-iot/sluice/api/v1/rbac"
	"github.com/sluice-iot/sluice/internal/features/clients"
	"github.com/sluice-iot/sluice/internal/httpapi"
)

type routes struct {
	*httpapi.Server
	service *Service
	devices *clients.Service
}

// AddRoutes adds the routes of hawkBit's device API to a server.
func AddRoutes(server *httpapi.Server, service *Service, devices *clients.Service) {
	s := &routes{Server: server, service: service, devices: devices}
	s.hawkBitRoutes()
}

// controllerCall is a request of a client that may make it.
type controllerCall struct {
	Caller
	r      *http.Request
	action string
}

// decode reads the body. SWUpdate puts lines of its log into texts without escaping them, so control characters count as spaces.
func (c *controllerCall) decode(to any) error {
	body, err := io.ReadAll(io.LimitReader(c.r.Body, httpapi.ControlBodyBytesMax+1))
	if len(body) > httpapi.ControlBodyBytesMax {
		return httpapi.Problemf(http.StatusRequestEntityTooLarge, "request body exceeds %d bytes", httpapi.ControlBodyBytesMax)
	}
	for i := range body {
		body[i] = max(body[i], ' ')
	}
	if err = errors.Join(err, json.Unmarshal(body, to)); err != nil {
		return httpapi.Invalidf("invalid JSON request body: %v", err)
	}
	return nil
}

func (s *routes) hawkBitRoutes() {
	h := s.service
	route := func(id, method, path, summary string, answer *huma.Response, handle func(context.Context, *controllerCall) (any, error)) {
		op := huma.Operation{
			OperationID: "hawkbit-" + id, Method: method, Path: "/{tenant}/controller/v1/{id}" + path, Summary: "hawkBit: " + summary,
			Description: "Devices authenticate with Authorization: TargetToken TOKEN or a client certificate.",
			Parameters:  []*huma.Param{httpapi.PathParam("tenant", "any"), httpapi.PathParam("id", "device")}, Responses: map[string]*huma.Response{"200": answer},
		}
		if strings.Contains(path, "{action}") {
			op.Parameters = append(op.Parameters, httpapi.PathParam("action", "action id from the poll response"))
		}
		s.RegisterPlain(rbac.Anybody, op, func(w http.ResponseWriter, r *http.Request, p *httpapi.Params) error {
			return s.controller(w, r, p, handle)
		})
	}
	taken := func() *huma.Response { return &huma.Response{Description: "Taken"} }
	feedback := func(take func(*Service, context.Context, Caller, string, *Feedback) error) func(context.Context, *controllerCall) (any, error) {
		return func(ctx context.Context, c *controllerCall) (any, error) {
			var f Feedback
			if err := c.decode(&f); err != nil {
				return nil, err
			}
			return nil, take(h, ctx, c.Caller, c.action, &f)
		}
	}
	route("poll", http.MethodGet, "", "poll for pending actions", httpapi.JSONResponse[Base](s.Server, "Links to pending actions"),
		func(ctx context.Context, c *controllerCall) (any, error) { return h.Poll(ctx, c.Caller) })
	route("deployment", http.MethodGet, "/deploymentBase/{action}", "get a deployment", httpapi.JSONResponse[DeploymentBase](s.Server, "The firmware"),
		func(ctx context.Context, c *controllerCall) (any, error) {
			return h.Deployment(ctx, c.Caller, c.action)
		})
	route("feedback", http.MethodPost, "/deploymentBase/{action}/feedback", "report the progress or outcome of an update", taken(), feedback((*Service).Feedback))
	route("cancellation", http.MethodGet, "/cancelAction/{action}", "get a cancellation", httpapi.JSONResponse[CancelAction](s.Server, "The action"),
		func(ctx context.Context, c *controllerCall) (any, error) {
			return h.Cancellation(ctx, c.Caller, c.action)
		})
	route("cancellation-feedback", http.MethodPost, "/cancelAction/{action}/feedback", "respond to a cancellation", taken(), feedback((*Service).CancellationFeedback))
	route("attributes", http.MethodPut, "/configData", "report device attributes, including the firmware version", taken(), func(ctx context.Context, c *controllerCall) (any, error) {
		var d ConfigData
		if err := c.decode(&d); err != nil {
			return nil, err
		}
		return nil, h.Describe(ctx, c.Caller, &d, func(payload []byte) error {
			return s.devices.PublishAs(ctx, c.r, s.CheckRole(c.r, rbac.Operator).Open, "devices/"+c.Device+"/telemetry", payload, 1, false)
		})
	})
}

// controller lets a client in that may update the device's jobs over MQTT, and answers it.
func (s *routes) controller(w http.ResponseWriter, r *http.Request, p *httpapi.Params, handle func(context.Context, *controllerCall) (any, error)) error {
	p.Problems = nil // clients add parameters of their own
	c := &controllerCall{r: r, action: p.Path("action")}
	if c.Device = p.PathDevice(); p.Err() != nil {
		return p.Err()
	}
	c.Origin, c.Path = "http://"+r.Host, "/"+url.PathEscape(p.Path("tenant"))+"/controller/v1/"+c.Device
	c.Embedded = r.UserAgent() == ""
	if r.TLS != nil || r.Header.Get("X-Forwarded-Proto") == "https" {
		c.Origin = "https://" + r.Host
	}
	ctx, cancel := context.WithTimeout(r.Context(), httpapi.DeviceTimeout)
	defer cancel()
	switch scheme, token, _ := strings.Cut(r.Header.Get("Authorization"), " "); strings.ToLower(scheme) {
	case "targettoken":
		c.r = r.Clone(ctx)
		c.r.SetBasicAuth(c.Device, strings.TrimSpace(token))
	case "gatewaytoken":
		c.r = r.Clone(ctx)
		c.r.Header.Set("Authorization", "Bearer "+token)
	}
	topic := "$aws/things/" + c.Device + "/jobs/start-next"
	var answer any
	operator := s.CheckRole(c.r, rbac.Operator)
	_, err := s.devices.AdmitAs(ctx, c.r, operator.Open, topic, topic+"/accepted")
	if err = operator.Explain(err); err == nil {
		answer, err = handle(ctx, c)
	}
	if refused := (*httpapi.TopicError)(nil); errors.As(err, &refused) {
		return httpapi.Problemf(refused.Status, "%s", refused.Reason)
	} else if errors.Is(err, ErrGone) {
		return httpapi.Problemf(http.StatusGone, "%v", err)
	} else if err != nil || answer == nil {
		return err
	}
	w.Header().Set("Content-Type", "application/hal+json")
	w.Header().Set("Cache-Control", "no-store")
	return httpapi.MarshalBody(w, answer)
}
