package server

import (
	"cmp"
	"context"
	"errors"
	"io"
	"net/http"
	"strconv"
	"time"

	"github.com/danielgtaylor/huma/v2"

	v1 "github.com/sluice-iot/sluice/api/v1"
	"github.com/sluice-iot/sluice/api/v1/rbac"
	shadowstate "github.com/sluice-iot/sluice/internal/features/shadows/state"
	"github.com/sluice-iot/sluice/internal/lib/clock"
	"github.com/sluice-iot/sluice/internal/protocol/edgeproto/manifest"
	"github.com/sluice-iot/sluice/internal/protocol/httpingest"
)

const (
	// shadowBodyBytesMax has room for the largest shadow that can be set, indented and escaped.
	shadowBodyBytesMax = 2 << 20
	// shadowWait is how long a request looks for a leader, several times what an election takes.
	shadowWait = 5 * time.Second
	// Pages of names on the route of AWS.
	namesPage    = 25
	namesPageMax = 100
)

// Shadows are those of all devices. It is implemented by *shadow.Service, which says what the methods do.
type Shadows interface {
	Do(ctx context.Context, c *shadowstate.Call) (shadowstate.Answer, error)
	Read(ctx context.Context, id shadowstate.ID, writers bool) (shadowstate.Answer, error)
	Names(ctx context.Context, thing, after string, limit int) ([]string, error)
	ReadAsDevice(ctx context.Context, id shadowstate.ID, writers bool) (shadowstate.Answer, error)
}

// namedShadows is the same on the route of AWS.
type namedShadows struct {
	Results   []string `json:"results" nullable:"false"`
	NextToken string   `json:"nextToken,omitempty"`
	Timestamp int64    `json:"timestamp"`
}

func shadowContent(example string) map[string]*huma.MediaType {
	return map[string]*huma.MediaType{"application/json": {Schema: &huma.Schema{Type: huma.TypeObject, Description: example}}}
}

// shadowOperation describes what is the same for all ways to a shadow.
func shadowOperation(op shadowstate.Operation, id, method, path string, parameters ...*huma.Param) huma.Operation {
	header := func(name, doc string) *huma.Param {
		return &huma.Param{Name: name, In: "header", Description: doc, Schema: stringSchema()}
	}
	out := huma.Operation{OperationID: id, Method: method, Path: path, Parameters: parameters, Responses: map[string]*huma.Response{"200": {
		Description: "Same document as on the MQTT topic " + op.String() + "/accepted", Content: shadowContent("Shadow document; see docs/guides/shadows.md"),
		Headers: map[string]*huma.Param{"ETag": {Description: "shadow version", Schema: stringSchema()}},
	}}}
	if op == shadowstate.Get {
		out.Summary = "Get a shadow (digital twin) with its delta (linearizable read)"
		out.Parameters = append(out.Parameters, queryParam("writers", "true adds the writer of each field to the metadata", &huma.Schema{Type: huma.TypeBoolean}))
		return out
	}
	out.Summary = "Delete a shadow; version numbers continue if it is recreated"
	out.Parameters = append(out.Parameters, header("If-Match", `required version, as returned in ETag, or "0" if the shadow must not exist; returns 412 on a mismatch`),
		header("Idempotency-Key", "deduplicates retries, which return the original response"))
	if op == shadowstate.Update {
		out.Summary = "Create a shadow or merge into its desired and reported state"
		out.Description = "null removes a field. If the body has a version, the update is a linearizable compare-and-set and returns 409 on a mismatch."
		out.RequestBody = &huma.RequestBody{Required: true, Content: shadowContent(`{"state":{"desired":{"on":true}},"version":7}`)}
	}
	return out
}

func (s *Server) shadowRoutes(mux *http.ServeMux) {
	if s.backend.Shadows == nil {
		return
	}
	for _, route := range []struct {
		op           shadowstate.Operation
		name, method string
		role         rbac.Role
	}{
		{shadowstate.Get, "get", http.MethodGet, rbac.Viewer}, {shadowstate.Update, "update", http.MethodPost, rbac.Operator},
		{shadowstate.Update, "patch", http.MethodPatch, rbac.Operator}, {shadowstate.Delete, "delete", http.MethodDelete, rbac.Operator},
	} {
		handle := func(w http.ResponseWriter, r *http.Request, p *params) error {
			who := "anonymous"
			if name := s.who(r).Name; name != "" {
				who = "user " + name
			}
			return s.serveShadow(w, r, p, &shadowstate.Call{Operation: route.op, ID: shadowstate.ID{Thing: p.pathDevice(), Name: p.path("name")}, Writer: who})
		}
		s.plain(mux, route.role, shadowOperation(route.op, route.name+"-shadow", route.method, "/api/v1/devices/{id}/shadow", pathParam("id", "device")), handle)
		s.plain(mux, route.role, shadowOperation(route.op, route.name+"-named-shadow", route.method, "/api/v1/devices/{id}/shadows/{name}",
			pathParam("id", "device"), pathParam("name", "shadow name")), handle)
		if s.backend.Topics != nil && route.method != http.MethodPatch {
			s.thingShadowRoute(mux, route.op, route.method, route.role)
		}
	}
	register(s, rbac.Viewer, huma.Operation{
		OperationID: "shadows", Method: http.MethodGet, Path: "/api/v1/devices/{id}/shadows", Summary: "List a device's named shadows",
		Parameters: []*huma.Param{pathParam("id", "device")}, DefaultStatus: http.StatusOK,
	}, func(ctx context.Context, p *params) (list v1.ShadowList, err error) {
		ctx, cancel := context.WithTimeout(ctx, shadowWait)
		defer cancel()
		list.Shadows, err = s.backend.Shadows.Names(ctx, p.path("id"), "", shadowstate.NamedMax)
		return list, shadowProblem(err, false)
	})
	if s.backend.Topics != nil {
		s.forThings(mux, huma.Operation{
			OperationID: "list-thing-shadows", Method: http.MethodGet, Path: "/api/things/shadow/ListNamedShadowsForThing/{thing}", Summary: "List a device's named shadows",
			Parameters: []*huma.Param{pathParam("thing", "device"), queryParam("nextToken", "token from the previous page", stringSchema()),
				queryParam("pageSize", "1 to 100", &huma.Schema{Type: huma.TypeInteger, Default: namesPage})},
			Responses: map[string]*huma.Response{"200": jsonResponse[namedShadows](s, "One page of results")},
		}, thingRoute{rbac.Viewer, func(p *params) string { return shadowstate.ID{Thing: p.path("thing")}.Topic() + "/get" }, s.listThingShadows})
	}
}

func (s *Server) thingShadowRoute(mux *http.ServeMux, op shadowstate.Operation, method string, role rbac.Role) {
	id := func(p *params) shadowstate.ID {
		return shadowstate.ID{Thing: p.path("thing"), Name: p.query.Get("name")}
	}
	s.forThings(mux, shadowOperation(op, op.String()+"-thing-shadow", method, "/things/{thing}/shadow",
		pathParam("thing", "device"), queryParam("name", "shadow name; omit for the classic shadow", stringSchema())), thingRoute{
		role: role, topic: func(p *params) string { return id(p).Topic() + "/" + op.String() },
		handle: func(w http.ResponseWriter, r *http.Request, p *params, who string) error {
			return s.serveShadow(w, r, p, &shadowstate.Call{Operation: op, ID: id(p), Writer: who})
		},
	})
}

func (s *Server) serveShadow(w http.ResponseWriter, r *http.Request, p *params, c *shadowstate.Call) error {
	writers := p.boolean("writers")
	if c.Operation != shadowstate.Get {
		if err := s.readShadowCall(r, p, c); err != nil {
			return err
		}
	}
	err := p.err()
	if err != nil {
		return err
	}
	ctx, cancel := context.WithTimeout(r.Context(), shadowWait)
	defer cancel()
	var answer shadowstate.Answer
	if c.Operation == shadowstate.Get && infoOf(ctx).fromDevice {
		answer, err = s.backend.Shadows.ReadAsDevice(ctx, c.ID, writers != nil && *writers)
	} else if c.Operation == shadowstate.Get {
		answer, err = s.backend.Shadows.Read(ctx, c.ID, writers != nil && *writers)
	} else {
		answer, err = s.backend.Shadows.Do(ctx, c)
	}
	if err != nil {
		return shadowProblem(err, c.Version != nil)
	}
	readsGateway := c.Operation == shadowstate.Get && c.ID.Name == manifest.ShadowName
	if readsGateway && !infoOf(ctx).fromDevice && gatewaySecret.Match(answer.Document) && !s.hasRole(r, rbac.Operator) {
		return newProblem(http.StatusForbidden, "the configuration of gateway %s contains passwords: reading it requires the role operator", c.ID.Thing)
	}
	if c.Operation != shadowstate.Get {
		infoOf(ctx).entry.Detail(map[string]string{"version": strconv.FormatUint(answer.Version, 10)})
	}
	h := w.Header()
	h.Set("Content-Type", "application/json")
	h.Set("Cache-Control", "no-cache")
	h.Set("ETag", entityTag(answer.Version))
	_, _ = w.Write(append(answer.Document, '\n')) // the client is gone if this fails
	return nil
}

// readShadowCall takes headers and body of a request that changes a shadow.
func (s *Server) readShadowCall(r *http.Request, p *params, c *shadowstate.Call) (err error) {
	if tags := p.entityTags(r.Header, "If-Match", true); len(tags.Revisions) == 1 {
		c.Version = &tags.Revisions[0]
	} else if tags.Given {
		p.problem(`If-Match for a shadow must be a single version, as returned in ETag: "17"`)
	}
	if c.Key, err = httpingest.IdempotencyKey(r.Header); err != nil {
		return err
	}
	if c.Payload, err = io.ReadAll(io.LimitReader(r.Body, shadowBodyBytesMax+1)); err != nil {
		return s.bodyError(err, 0)
	}
	if len(c.Payload) > shadowBodyBytesMax {
		return newProblem(http.StatusRequestEntityTooLarge, "The payload exceeds the maximum size allowed. Size is %d, max allowed for a request: %d",
			max(r.ContentLength, int64(len(c.Payload))), shadowBodyBytesMax)
	}
	return nil
}

// shadowProblem keeps code and words of a rejection.
func shadowProblem(err error, ifMatch bool) error {
	rejected := (*shadowstate.Error)(nil)
	switch {
	case !errors.As(err, &rejected):
		return err
	case ifMatch && rejected.Code == http.StatusConflict:
		return newProblem(http.StatusPreconditionFailed, "%s", rejected.Message)
	}
	return newProblem(rejected.Code, "%s", rejected.Message)
}

func (s *Server) listThingShadows(w http.ResponseWriter, r *http.Request, p *params, _ string) error {
	size, err := strconv.Atoi(cmp.Or(p.query.Get("pageSize"), strconv.Itoa(namesPage)))
	if err != nil || size < 1 || size > namesPageMax {
		p.problem("pageSize must be 1 to %d", namesPageMax)
	}
	if err := p.err(); err != nil {
		return err
	}
	page := namedShadows{Timestamp: clock.Micros(time.Now()) / 1e6}
	if page.Results, err = s.backend.Shadows.Names(r.Context(), p.path("thing"), p.query.Get("nextToken"), size+1); err != nil {
		return shadowProblem(err, false)
	}
	if len(page.Results) > size {
		page.Results, page.NextToken = page.Results[:size], page.Results[size-1]
	}
	w.Header().Set("Content-Type", "application/json")
	_ = marshalBody(w, page) // the client is gone if this fails
	return nil
}
