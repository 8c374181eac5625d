package shadows

import (
	"cmp"
	"context"
	"errors"
	"io"
	"net/http"
	"regexp"
	"strconv"
	"time"

	"github.com/danielgtaylor/huma/v2"

	v1 "github.com/sluice-iot/sluice/api/v1"
	"github.com/sluice-iot/sluice/api/v1/rbac"
	shadowstate "github.com/sluice-iot/sluice/internal/features/shadows/state"
	"github.com/sluice-iot/sluice/internal/httpapi"
	"github.com/sluice-iot/sluice/internal/lib/clock"
	"github.com/sluice-iot/sluice/internal/protocol/edgeproto/manifest"
	"github.com/sluice-iot/sluice/internal/protocol/httpingest"
)

type routes struct {
	*httpapi.Server
	service *shadowstate.Service
}

// AddRoutes adds the routes of shadows to a server.
func AddRoutes(server *httpapi.Server, service *shadowstate.Service) {
	s := &routes{Server: server, service: service}
	s.shadowRoutes()

	access := httpapi.Access{Action: rbac.PermitShadows, Confine: byWholeHistory}
	s.Admit(access, "GET POST PATCH DELETE", httpapi.DevicePath+"/shadow", httpapi.DevicePath+"/shadows/{name}")
	s.Admit(access, "GET POST DELETE", "/things/{thing}/shadow")
	s.Admit(access, "GET", httpapi.DevicePath+"/shadows", "/api/things/shadow/ListNamedShadowsForThing/{thing}")
}

const (
	// shadowBodyBytesMax has room for the largest shadow that can be set, indented and escaped.
	shadowBodyBytesMax = 2 << 20
	// shadowWait is how long a request looks for a leader, several times what an election takes.
	shadowWait = 5 * time.Second
	// Pages of names on the route of AWS.
	namesPage    = 25
	namesPageMax = 100
)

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
		return &huma.Param{Name: name, In: "header", Description: doc, Schema: httpapi.StringSchema()}
	}
	out := huma.Operation{OperationID: id, Method: method, Path: path, Parameters: parameters, Responses: map[string]*huma.Response{"200": {
		Description: "Same document as on the MQTT topic " + op.String() + "/accepted", Content: shadowContent("Shadow document; see docs/guides/shadows.md"),
		Headers: map[string]*huma.Param{"ETag": {Description: "shadow version", Schema: httpapi.StringSchema()}},
	}}}
	if op == shadowstate.Get {
		out.Summary = "Get a shadow (digital twin) with its delta (linearizable read)"
		out.Parameters = append(out.Parameters, httpapi.QueryParam("writers", "true adds the writer of each field to the metadata", &huma.Schema{Type: huma.TypeBoolean}))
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

func (s *routes) shadowRoutes() {
	for _, route := range []struct {
		op           shadowstate.Operation
		name, method string
		role         rbac.Role
	}{
		{shadowstate.Get, "get", http.MethodGet, rbac.Viewer}, {shadowstate.Update, "update", http.MethodPost, rbac.Operator},
		{shadowstate.Update, "patch", http.MethodPatch, rbac.Operator}, {shadowstate.Delete, "delete", http.MethodDelete, rbac.Operator},
	} {
		handle := func(w http.ResponseWriter, r *http.Request, p *httpapi.Params) error {
			who := "anonymous"
			if name := s.Who(r).Name; name != "" {
				who = "user " + name
			}
			return s.serveShadow(w, r, p, &shadowstate.Call{Operation: route.op, ID: shadowstate.ID{Thing: p.PathDevice(), Name: p.Path("name")}, Writer: who})
		}
		s.RegisterPlain(route.role, shadowOperation(route.op, route.name+"-shadow", route.method, "/api/v1/devices/{id}/shadow", httpapi.PathParam("id", "device")), handle)
		s.RegisterPlain(route.role, shadowOperation(route.op, route.name+"-named-shadow", route.method, "/api/v1/devices/{id}/shadows/{name}",
			httpapi.PathParam("id", "device"), httpapi.PathParam("name", "shadow name")), handle)
		if route.method != http.MethodPatch {
			s.thingShadowRoute(route.op, route.method, route.role)
		}
	}
	httpapi.Register(s.Server, rbac.Viewer, huma.Operation{
		OperationID: "shadows", Method: http.MethodGet, Path: "/api/v1/devices/{id}/shadows", Summary: "List a device's named shadows",
		Parameters: []*huma.Param{httpapi.PathParam("id", "device")}, DefaultStatus: http.StatusOK,
	}, func(ctx context.Context, p *httpapi.Params) (list v1.ShadowList, err error) {
		ctx, cancel := context.WithTimeout(ctx, shadowWait)
		defer cancel()
		list.Shadows, err = s.service.Names(ctx, p.Path("id"), "", shadowstate.NamedMax)
		return list, shadowProblem(err, false)
	})
	s.RegisterForThings(huma.Operation{
		OperationID: "list-thing-shadows", Method: http.MethodGet, Path: "/api/things/shadow/ListNamedShadowsForThing/{thing}", Summary: "List a device's named shadows",
		Parameters: []*huma.Param{httpapi.PathParam("thing", "device"), httpapi.QueryParam("nextToken", "token from the previous page", httpapi.StringSchema()),
			httpapi.QueryParam("pageSize", "1 to 100", &huma.Schema{Type: huma.TypeInteger, Default: namesPage})},
		Responses: map[string]*huma.Response{"200": httpapi.JSONResponse[namedShadows](s.Server, "One page of results")},
	}, httpapi.ThingRoute{
		Role: rbac.Viewer, Handle: s.listThingShadows,
		Topic: func(p *httpapi.Params) string { return shadowstate.ID{Thing: p.Path("thing")}.Topic() + "/get" },
	})
}

func (s *routes) thingShadowRoute(op shadowstate.Operation, method string, role rbac.Role) {
	id := func(p *httpapi.Params) shadowstate.ID {
		return shadowstate.ID{Thing: p.Path("thing"), Name: p.Query.Get("name")}
	}
	s.RegisterForThings(shadowOperation(op, op.String()+"-thing-shadow", method, "/things/{thing}/shadow",
		httpapi.PathParam("thing", "device"), httpapi.QueryParam("name", "shadow name; omit for the classic shadow", httpapi.StringSchema())), httpapi.ThingRoute{
		Role: role, Topic: func(p *httpapi.Params) string { return id(p).Topic() + "/" + op.String() },
		Handle: func(w http.ResponseWriter, r *http.Request, p *httpapi.Params, who string) error {
			return s.serveShadow(w, r, p, &shadowstate.Call{Operation: op, ID: id(p), Writer: who})
		},
	})
}

func (s *routes) serveShadow(w http.ResponseWriter, r *http.Request, p *httpapi.Params, c *shadowstate.Call) error {
	writers := p.Boolean("writers")
	if c.Operation != shadowstate.Get {
		if err := s.readShadowCall(r, p, c); err != nil {
			return err
		}
	}
	err := p.Err()
	if err != nil {
		return err
	}
	ctx, cancel := context.WithTimeout(r.Context(), shadowWait)
	defer cancel()
	var answer shadowstate.Answer
	if c.Operation == shadowstate.Get && httpapi.FromDevice(ctx) {
		answer, err = s.service.ReadAsDevice(ctx, c.ID, writers != nil && *writers)
	} else if c.Operation == shadowstate.Get {
		answer, err = s.service.Read(ctx, c.ID, writers != nil && *writers)
	} else {
		answer, err = s.service.Do(ctx, c)
	}
	if err != nil {
		return shadowProblem(err, c.Version != nil)
	}
	readsGateway := c.Operation == shadowstate.Get && c.ID.Name == manifest.ShadowName
	if readsGateway && !httpapi.FromDevice(ctx) && gatewaySecret.Match(answer.Document) && !s.HasRole(r, rbac.Operator) {
		return httpapi.Problemf(http.StatusForbidden, "the configuration of gateway %s contains passwords: reading it requires the role operator", c.ID.Thing)
	}
	if c.Operation != shadowstate.Get {
		httpapi.AuditDetails(ctx, map[string]string{"version": strconv.FormatUint(answer.Version, 10)})
	}
	h := w.Header()
	h.Set("Content-Type", "application/json")
	h.Set("Cache-Control", "no-cache")
	h.Set("ETag", httpapi.EntityTag(answer.Version))
	_, _ = w.Write(append(answer.Document, '\n')) // the client is gone if this fails
	return nil
}

// readShadowCall takes headers and body of a request that changes a shadow.
func (s *routes) readShadowCall(r *http.Request, p *httpapi.Params, c *shadowstate.Call) (err error) {
	if tags := p.EntityTags(r.Header, "If-Match", true); len(tags.Revisions) == 1 {
		c.Version = &tags.Revisions[0]
	} else if tags.Given {
		p.Problemf(`If-Match for a shadow must be a single version, as returned in ETag: "17"`)
	}
	if c.Key, err = httpingest.IdempotencyKey(r.Header); err != nil {
		return err
	}
	if c.Payload, err = io.ReadAll(io.LimitReader(r.Body, shadowBodyBytesMax+1)); err != nil {
		return s.BodyError(err)
	}
	if len(c.Payload) > shadowBodyBytesMax {
		return httpapi.Problemf(http.StatusRequestEntityTooLarge, "The payload exceeds the maximum size allowed. Size is %d, max allowed for a request: %d",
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
		return httpapi.Problemf(http.StatusPreconditionFailed, "%s", rejected.Message)
	}
	return httpapi.Problemf(rejected.Code, "%s", rejected.Message)
}

func (s *routes) listThingShadows(w http.ResponseWriter, r *http.Request, p *httpapi.Params, _ string) error {
	size, err := strconv.Atoi(cmp.Or(p.Query.Get("pageSize"), strconv.Itoa(namesPage)))
	if err != nil || size < 1 || size > namesPageMax {
		p.Problemf("pageSize must be 1 to %d", namesPageMax)
	}
	if err := p.Err(); err != nil {
		return err
	}
	page := namedShadows{Timestamp: clock.Micros(time.Now()) / 1e6}
	if page.Results, err = s.service.Names(r.Context(), p.Path("thing"), p.Query.Get("nextToken"), size+1); err != nil {
		return shadowProblem(err, false)
	}
	if len(page.Results) > size {
		page.Results, page.NextToken = page.Results[:size], page.Results[size-1]
	}
	w.Header().Set("Content-Type", "application/json")
	_ = httpapi.MarshalBody(w, page) // the client is gone if this fails
	return nil
}

// gatewaySecret matches a password or its hash, or a URL with a user, in the shadow of a gateway. The configuration is withheld
// instead of redacted, because clients compare its digest with the agent's.
var gatewaySecret = regexp.MustCompile(`password(_hash)?[\\"']*\s*:|://[^\s/"]+@|\w:[^\s/"]+@|PRIVATE KEY`)

// byWholeHistory is httpapi.ByPath for a caller who may read all earlier data of the device. A shadow has no dates, so it can
// hold the values of a former owner.
func byWholeHistory(g *httpapi.GroupScope, r *http.Request) error {
	if err := httpapi.ByPath(g, r); err != nil {
		return err
	}
	id := httpapi.FirstPathValue(r)
	dated, err := g.Periods(r.Context(), id)
	if err != nil || dated[id] == nil {
		return err
	}
	return httpapi.Problemf(http.StatusForbidden, "the shadows of device %s may have values from before it joined your groups: "+
		"use a token without groups, or ask an administrator for sluice group grant-history", id)
}
