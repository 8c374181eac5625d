package server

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
	"github.com/sluice-iot/sluice/internal/features/firmware/hawkbit"
)

// HawkBit answers clients of Eclipse hawkBit. It is implemented by *hawkbit.Service, which has the contracts.
type HawkBit interface {
	Poll(ctx context.Context, c hawkbit.Caller) (hawkbit.Base, error)
	Deployment(ctx context.Context, c hawkbit.Caller, action string) (hawkbit.DeploymentBase, error)
	Feedback(ctx context.Context, c hawkbit.Caller, action string, f *hawkbit.Feedback) error
	Cancellation(ctx context.Context, c hawkbit.Caller, action string) (hawkbit.CancelAction, error)
	CancellationFeedback(ctx context.Context, c hawkbit.Caller, action string, f *hawkbit.Feedback) error
	Describe(ctx context.Context, c hawkbit.Caller, d *hawkbit.ConfigData, publish func(payload []byte) error) error
}

// controllerCall is a request of a client that may make it.
type controllerCall struct {
	hawkbit.Caller
	r      *http.Request
	action string
}

// decode reads the body. SWUpdate puts lines of its log into texts without escaping them, so control characters count as spaces.
func (c *controllerCall) decode(to any) error {
	body, err := io.ReadAll(io.LimitReader(c.r.Body, controlBodyBytesMax+1))
	if len(body) > controlBodyBytesMax {
		return newProblem(http.StatusRequestEntityTooLarge, "request body exceeds %d bytes", controlBodyBytesMax)
	}
	for i := range body {
		body[i] = max(body[i], ' ')
	}
	if err = errors.Join(err, json.Unmarshal(body, to)); err != nil {
		return invalid("invalid JSON request body: %v", err)
	}
	return nil
}

func (s *Server) hawkBitRoutes(mux *http.ServeMux) {
	h := s.backend.HawkBit
	if h == nil || s.backend.Topics == nil {
		return
	}
	route := func(id, method, path, summary string, answer *huma.Response, handle func(context.Context, *controllerCall) (any, error)) {
		op := huma.Operation{
			OperationID: "hawkbit-" + id, Method: method, Path: "/{tenant}/controller/v1/{id}" + path, Summary: "hawkBit: " + summary,
			Description: "Devices authenticate with Authorization: TargetToken TOKEN or a client certificate.",
			Parameters:  []*huma.Param{pathParam("tenant", "any"), pathParam("id", "device")}, Responses: map[string]*huma.Response{"200": answer},
		}
		if strings.Contains(path, "{action}") {
			op.Parameters = append(op.Parameters, pathParam("action", "action id from the poll response"))
		}
		s.plain(mux, rbac.Anybody, op, func(w http.ResponseWriter, r *http.Request, p *params) error { return s.controller(w, r, p, handle) })
	}
	taken := func() *huma.Response { return &huma.Response{Description: "Taken"} }
	feedback := func(take func(HawkBit, context.Context, hawkbit.Caller, string, *hawkbit.Feedback) error) func(context.Context, *controllerCall) (any, error) {
		return func(ctx context.Context, c *controllerCall) (any, error) {
			var f hawkbit.Feedback
			if err := c.decode(&f); err != nil {
				return nil, err
			}
			return nil, take(h, ctx, c.Caller, c.action, &f)
		}
	}
	route("poll", http.MethodGet, "", "poll for pending actions", jsonResponse[hawkbit.Base](s, "Links to pending actions"),
		func(ctx context.Context, c *controllerCall) (any, error) { return h.Poll(ctx, c.Caller) })
	route("deployment", http.MethodGet, "/deploymentBase/{action}", "get a deployment", jsonResponse[hawkbit.DeploymentBase](s, "The firmware"),
		func(ctx context.Context, c *controllerCall) (any, error) {
			return h.Deployment(ctx, c.Caller, c.action)
		})
	route("feedback", http.MethodPost, "/deploymentBase/{action}/feedback", "report the progress or outcome of an update", taken(), feedback(HawkBit.Feedback))
	route("cancellation", http.MethodGet, "/cancelAction/{action}", "get a cancellation", jsonResponse[hawkbit.CancelAction](s, "The action"),
		func(ctx context.Context, c *controllerCall) (any, error) {
			return h.Cancellation(ctx, c.Caller, c.action)
		})
	route("cancellation-feedback", http.MethodPost, "/cancelAction/{action}/feedback", "respond to a cancellation", taken(), feedback(HawkBit.CancellationFeedback))
	route("attributes", http.MethodPut, "/configData", "report device attributes, including the firmware version", taken(), func(ctx context.Context, c *controllerCall) (any, error) {
		var d hawkbit.ConfigData
		if err := c.decode(&d); err != nil {
			return nil, err
		}
		return nil, h.Describe(ctx, c.Caller, &d, func(payload []byte) error {
			return s.backend.Topics.PublishAs(ctx, c.r, s.checkRole(c.r, rbac.Operator).open, "devices/"+c.Device+"/telemetry", payload, 1, false)
		})
	})
}

// controller lets a client in that may update the device's jobs over MQTT, and answers it.
func (s *Server) controller(w http.ResponseWriter, r *http.Request, p *params, handle func(context.Context, *controllerCall) (any, error)) error {
	p.problems = nil // clients add parameters of their own
	c := &controllerCall{r: r, action: p.path("action")}
	if c.Device = p.pathDevice(); p.err() != nil {
		return p.err()
	}
	c.Origin, c.Path = "http://"+r.Host, "/"+url.PathEscape(p.path("tenant"))+"/controller/v1/"+c.Device
	c.Embedded = r.UserAgent() == ""
	if r.TLS != nil || r.Header.Get("X-Forwarded-Proto") == "https" {
		c.Origin = "https://" + r.Host
	}
	ctx, cancel := context.WithTimeout(r.Context(), topicWait)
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
	operator := s.checkRole(c.r, rbac.Operator)
	_, err := s.backend.Topics.AdmitAs(ctx, c.r, operator.open, topic, topic+"/accepted")
	if err = operator.explain(err); err == nil {
		answer, err = handle(ctx, c)
	}
	if refused := (*TopicError)(nil); errors.As(err, &refused) {
		return newProblem(refused.Status, "%s", refused.Reason)
	} else if errors.Is(err, hawkbit.ErrGone) {
		return newProblem(http.StatusGone, "%v", err)
	} else if err != nil || answer == nil {
		return err
	}
	w.Header().Set("Content-Type", "application/hal+json")
	w.Header().Set("Cache-Control", "no-store")
	return marshalBody(w, answer)
}
