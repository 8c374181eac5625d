package kinds

import (
	"context"
	"encoding/json"
	"errors"
	"net/http"
	"slices"
	"strconv"
	"strings"

	"github.com/danielgtaylor/huma/v2"

	v1 "github.com/sluice-iot/sluice/api/v1"
	"github.com/sluice-iot/sluice/api/v1/rbac"
	"github.com/sluice-iot/sluice/internal/httpapi"
)

type routes struct {
	*httpapi.Server
	service Declared
}

// AddRoutes adds the routes of declared settings to a server.
func AddRoutes(server *httpapi.Server, service Declared) {
	s := &routes{Server: server, service: service}
	s.settingRoutes()

	s.Admit(httpapi.Access{Action: rbac.PermitPlan, Confine: httpapi.WithoutDevices, Managed: true}, "GET", "/api/v1/settings")
	s.Admit(httpapi.Access{Action: rbac.PermitPlan, Confine: httpapi.ByHandler, Managed: true}, "POST", "/api/v1/settings/plan")
	s.Admit(httpapi.Managing(httpapi.ByHandler), "POST", "/api/v1/settings")
	s.Admit(httpapi.Managing(onlyRules), "GET", "/api/v1/settings/{kind}")
}

// applyBodyBytesMax has room for groups with a million members.
const applyBodyBytesMax = 64 << 20

func (s *routes) settingRoutes() {
	const path = "/api/v1/settings"
	httpapi.Register(s.Server, rbac.Viewer, huma.Operation{
		OperationID: "setting-kinds", Method: http.MethodGet, Path: path, Summary: "List the kinds of settings", DefaultStatus: http.StatusOK,
	}, func(ctx context.Context, _ *httpapi.Params) (v1.SettingKindList, error) {
		return v1.SettingKindList{Kinds: ownKinds(httpapi.GroupScopeOf(ctx), s.service.Kinds())}, nil
	})
	s.RegisterPlain(rbac.Viewer, huma.Operation{
		OperationID: "export-settings", Method: http.MethodGet, Path: path + "/{kind}", Summary: "Export the settings of a kind, without secrets",
		Parameters: []*huma.Param{httpapi.PathParam("kind", "kind")}, Description: "Requires the read_role of the kind.",
		Responses: map[string]*huma.Response{"200": httpapi.JSONResponse[v1.SettingList](s.Server, "The settings by name")},
	}, s.exportSettings)
	s.RegisterPlain(rbac.Operator, huma.Operation{
		OperationID: "apply-settings", Method: http.MethodPost, Path: path, Summary: "Create, replace and delete settings together",
		Description: "Requires the role of every kind in the request. If a setting is invalid, nothing is changed.",
		RequestBody: &huma.RequestBody{Required: true, Content: httpapi.JSONResponse[v1.ApplyRequest](s.Server, "").Content},
		Responses:   map[string]*huma.Response{"200": httpapi.JSONResponse[v1.ApplyResult](s.Server, "The differences")},
	}, s.applySettings)
	s.RegisterPlain(rbac.Viewer, huma.Operation{
		OperationID: "plan-settings", Method: http.MethodPost, Path: path + "/plan", Summary: "Show the changes and effects of a request, without applying it",
		Description: "Requires the read_role of every kind in the request, or a token for the action plan. Secrets are needed and compared only if the caller could apply it.",
		RequestBody: &huma.RequestBody{Required: true, Content: httpapi.JSONResponse[v1.ApplyRequest](s.Server, "").Content},
		Responses:   map[string]*huma.Response{"200": httpapi.JSONResponse[v1.ApplyResult](s.Server, "The differences")},
	}, s.planSettings)
}

// allowKinds checks the roles of the kinds that a request reads or changes.
func (s *routes) allowKinds(r *http.Request, changes bool, names ...string) error {
	for _, k := range s.service.Kinds() {
		role := k.Role
		if !changes {
			role = k.ReadRole
		}
		if !slices.Contains(names, k.Name) {
			continue
		}
		if refusal := s.CheckRole(r, role).Refusal(); refusal != nil {
			s.RecordRefusal(r, httpapi.RouteOf(r.Context()), refusal)
			return httpapi.Problemf(refusal.Status, "kind %s: %s", k.Name, refusal.Text)
		}
	}
	return nil
}

func (s *routes) exportSettings(w http.ResponseWriter, r *http.Request, p *httpapi.Params) error {
	if err := errors.Join(p.Err(), s.allowKinds(r, false, p.Path("kind"))); err != nil {
		return err
	}
	release, err := s.AcquireRead(r.Context())
	if err != nil {
		return err
	}
	defer release()
	list, err := s.service.Export(r.Context(), p.Path("kind"))
	list = ownSettings(httpapi.GroupScopeOf(r.Context()), list)
	return httpapi.Respond(w, v1.SettingList{Settings: httpapi.NotNil(list)}, err)
}

// readApplyRequest also returns the kinds that the request concerns.
func (s *routes) readApplyRequest(w http.ResponseWriter, r *http.Request, p *httpapi.Params) (*v1.ApplyRequest, []string, error) {
	if err := p.Err(); err != nil { // ?dry_run=true must not be ignored
		return nil, nil, err
	}
	var req v1.ApplyRequest
	body := json.NewDecoder(http.MaxBytesReader(w, r.Body, applyBodyBytesMax))
	body.DisallowUnknownFields()
	if err := body.Decode(&req); err != nil {
		return nil, nil, httpapi.Invalidf("read the request, which may have up to %d MiB of JSON: %v", applyBodyBytesMax>>20, err)
	}
	if body.More() { // reading to the end also lifts the deadline for the body
		return nil, nil, httpapi.Invalidf("the request has more than one JSON value")
	}
	if req.Edit && s.Who(r).Scope != nil {
		return nil, nil, httpapi.Problemf(http.StatusForbidden, "an edit uses the stored secrets, which limited access does not allow: use sluice apply")
	}
	if req.PruneOwned {
		owned, err := s.service.OwnedKinds(r.Context(), req.Owner)
		if err != nil {
			return nil, nil, err
		}
		req.Prune = append(req.Prune, owned...)
	}
	kinds := slices.Clone(req.Prune)
	for _, setting := range req.Settings {
		kinds = append(kinds, setting.Kind)
	}
	for _, id := range req.Delete {
		kinds = append(kinds, id.Kind)
	}
	kinds = slices.Compact(slices.Sorted(slices.Values(kinds)))
	return &req, kinds, s.checkApply(r.Context(), httpapi.GroupScopeOf(r.Context()), &req, kinds)
}

func (s *routes) applySettings(w http.ResponseWriter, r *http.Request, p *httpapi.Params) error {
	req, kinds, err := s.readApplyRequest(w, r, p)
	if err != nil {
		return err
	}
	httpapi.AuditDetails(r.Context(), map[string]string{"kinds": strings.Join(kinds, " "), "dry_run": strconv.FormatBool(req.DryRun)})
	if err := s.allowKinds(r, true, kinds...); err != nil {
		return err
	}
	result, err := s.service.Apply(r.Context(), req)
	if result.Committed {
		act := s.ActOf(r, httpapi.RouteOf(r.Context()))
		act.Who = s.Who(r)
		for i := range result.Changes {
			s.recordChange(act, req.Owner, &result.Changes[i])
		}
	}
	result.Changes = httpapi.NotNil(result.Changes)
	return httpapi.Respond(w, result, err)
}

// A previous value is split into parts that fit into a record when they are escaped. Only a group can need more of them.
const (
	previousPartBytes = 16 << 10
	previousPartsMax  = 128
)

func (s *routes) recordChange(act httpapi.Act, owner string, c *v1.SettingChange) {
	act.Action = string(c.Action) + "-setting"
	act.Target = c.Kind + " " + c.Name
	rest := string(c.Before)
	for part := 1; part == 1 || rest != "" && part <= previousPartsMax; part++ {
		text := strings.ToValidUTF8(rest[:min(len(rest), previousPartBytes)], "")
		rest = rest[len(text):]
		act.Details = map[string]string{"previous": text, "owner": owner, "renamed_from": c.RenamedFrom, "taken_from": c.TakenFrom}
		if len(c.Before) > previousPartBytes {
			act.Details["part"] = strconv.Itoa(part)
			act.Details["bytes_left"] = strconv.Itoa(len(rest))
		}
		s.RecordAct(act)
	}
}

func (s *routes) planSettings(w http.ResponseWriter, r *http.Request, p *httpapi.Params) error {
	release, err := s.AcquireRead(r.Context())
	if err != nil {
		return err
	}
	defer release()
	req, kinds, err := s.readApplyRequest(w, r, p)
	if err != nil {
		return err
	}
	req.DryRun = true
	plan := s.service.Apply
	if !s.mayApply(r, kinds) {
		if err := s.allowPlan(r, kinds); err != nil {
			return err
		}
		plan = s.service.Plan
	}
	result, err := plan(r.Context(), req)
	result.Changes = httpapi.NotNil(result.Changes)
	return httpapi.Respond(w, result, err)
}

func (s *routes) mayApply(r *http.Request, kinds []string) bool {
	need := rbac.Operator
	for _, k := range s.service.Kinds() {
		if slices.Contains(kinds, k.Name) && !need.May(k.Role) {
			need = k.Role
		}
	}
	return s.Who(r).Scope == nil && s.CheckRole(r, need).Open()
}

func (s *routes) allowPlan(r *http.Request, kinds []string) error {
	const remedy = "a token with --role viewer --allow plan can plan all kinds, and change none"
	if scope := s.Who(r).Scope; scope != nil && slices.Contains(scope.Allow, rbac.PermitPlan) {
		return nil
	}
	err := s.allowKinds(r, false, kinds...)
	if problem, ok := errors.AsType[*v1.Problem](err); ok {
		return httpapi.Problemf(problem.Status, "%s; %s", problem.Detail, remedy)
	}
	return err
}
