package server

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
	"github.com/sluice-iot/sluice/internal/features/audit"
)

// Settings exports and applies the settings of all kinds. No result or error contains a secret.
type Settings interface {
	Kinds() []v1.SettingKind
	// Export returns ErrNotFound for an unknown kind.
	Export(ctx context.Context, kind string) ([]v1.Setting, error)
	// Apply is harmless to repeat. Its result may be committed despite an error.
	Apply(context.Context, *v1.ApplyRequest) (v1.ApplyResult, error)
	// Plan is a dry run that neither needs nor compares secrets.
	Plan(context.Context, *v1.ApplyRequest) (v1.ApplyResult, error)
	// Preview is a dry run whose specs contain their secrets instead of references. All its findings are warnings.
	Preview(context.Context, *v1.ApplyRequest) (v1.ApplyResult, error)
	// PreviewMembers returns the warnings for adding devices to a group, or removing them.
	PreviewMembers(ctx context.Context, group string, ids []string, member bool) ([]string, error)
	// OwnedKinds returns the kinds of which an owner has settings.
	OwnedKinds(ctx context.Context, owner string) ([]string, error)
	// Disown removes the owner of a deleted setting.
	Disown(context.Context, v1.SettingID) error
	// PreviewAttributes returns the warnings for replacing the attributes of a device.
	PreviewAttributes(ctx context.Context, device string, old, next map[string]string) []string
	// SecretFields returns the names of the fields that the cluster declares secret. It does not block.
	SecretFields() []string
}

// applyBodyBytesMax has room for groups with a million members.
const applyBodyBytesMax = 64 << 20

func (s *Server) settingRoutes(mux *http.ServeMux) {
	if s.backend.Settings == nil {
		return
	}
	const path = "/api/v1/settings"
	register(s, rbac.Viewer, huma.Operation{
		OperationID: "setting-kinds", Method: http.MethodGet, Path: path, Summary: "List the kinds of settings", DefaultStatus: http.StatusOK,
	}, func(ctx context.Context, _ *params) (v1.SettingKindList, error) {
		return v1.SettingKindList{Kinds: groupsOf(ctx).ownKinds(s.backend.Settings.Kinds())}, nil
	})
	s.plain(mux, rbac.Viewer, huma.Operation{
		OperationID: "export-settings", Method: http.MethodGet, Path: path + "/{kind}", Summary: "Export the settings of a kind, without secrets",
		Parameters: []*huma.Param{pathParam("kind", "kind")}, Description: "Requires the read_role of the kind.",
		Responses: map[string]*huma.Response{"200": jsonResponse[v1.SettingList](s, "The settings by name")},
	}, s.exportSettings)
	s.plain(mux, rbac.Operator, huma.Operation{
		OperationID: "apply-settings", Method: http.MethodPost, Path: path, Summary: "Create, replace and delete settings together",
		Description: "Requires the role of every kind in the request. If a setting is invalid, nothing is changed.",
		RequestBody: &huma.RequestBody{Required: true, Content: jsonResponse[v1.ApplyRequest](s, "").Content},
		Responses:   map[string]*huma.Response{"200": jsonResponse[v1.ApplyResult](s, "The differences")},
	}, s.applySettings)
	s.plain(mux, rbac.Viewer, huma.Operation{
		OperationID: "plan-settings", Method: http.MethodPost, Path: path + "/plan", Summary: "Show the changes and effects of a request, without applying it",
		Description: "Requires the read_role of every kind in the request, or a token for the action plan. Secrets are needed and compared only if the caller could apply it.",
		RequestBody: &huma.RequestBody{Required: true, Content: jsonResponse[v1.ApplyRequest](s, "").Content},
		Responses:   map[string]*huma.Response{"200": jsonResponse[v1.ApplyResult](s, "The differences")},
	}, s.planSettings)
}

// allowKinds checks the roles of the kinds that a request reads or changes.
func (s *Server) allowKinds(r *http.Request, changes bool, names ...string) error {
	for _, k := range s.backend.Settings.Kinds() {
		role := k.Role
		if !changes {
			role = k.ReadRole
		}
		if !slices.Contains(names, k.Name) {
			continue
		}
		if refusal := s.checkRole(r, role).refusal(); refusal != nil {
			s.noteRefusal(r, infoOf(r.Context()).route, refusal)
			return newProblem(refusal.Status, "kind %s: %s", k.Name, refusal.Text)
		}
	}
	return nil
}

func (s *Server) exportSettings(w http.ResponseWriter, r *http.Request, p *params) error {
	if err := errors.Join(p.err(), s.allowKinds(r, false, p.path("kind"))); err != nil {
		return err
	}
	release, err := s.acquireRead(r.Context())
	if err != nil {
		return err
	}
	defer release()
	list, err := s.backend.Settings.Export(r.Context(), p.path("kind"))
	list = groupsOf(r.Context()).ownSettings(list)
	return respond(w, v1.SettingList{Settings: notNil(list)}, err)
}

// readApplyRequest also returns the kinds that the request concerns.
func (s *Server) readApplyRequest(w http.ResponseWriter, r *http.Request, p *params) (*v1.ApplyRequest, []string, error) {
	if err := p.err(); err != nil { // ?dry_run=true must not be ignored
		return nil, nil, err
	}
	var req v1.ApplyRequest
	body := json.NewDecoder(http.MaxBytesReader(w, r.Body, applyBodyBytesMax))
	body.DisallowUnknownFields()
	if err := body.Decode(&req); err != nil {
		return nil, nil, invalid("read the request, which may have up to %d MiB of JSON: %v", applyBodyBytesMax>>20, err)
	}
	if body.More() { // reading to the end also lifts the deadline for the body
		return nil, nil, invalid("the request has more than one JSON value")
	}
	if req.Edit && s.Who(r).Scope != nil {
		return nil, nil, newProblem(http.StatusForbidden, "an edit uses the stored secrets, which limited access does not allow: use sluice apply")
	}
	if req.PruneOwned {
		owned, err := s.backend.Settings.OwnedKinds(r.Context(), req.Owner)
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
	return &req, kinds, groupsOf(r.Context()).checkApply(r.Context(), &req, kinds)
}

func (s *Server) applySettings(w http.ResponseWriter, r *http.Request, p *params) error {
	req, kinds, err := s.readApplyRequest(w, r, p)
	if err != nil {
		return err
	}
	infoOf(r.Context()).entry.Detail(map[string]string{"kinds": strings.Join(kinds, " "), "dry_run": strconv.FormatBool(req.DryRun)})
	if err := s.allowKinds(r, true, kinds...); err != nil {
		return err
	}
	result, err := s.backend.Settings.Apply(r.Context(), req)
	if result.Committed && s.backend.Audit != nil {
		act := s.actOf(r, infoOf(r.Context()).route)
		act.Who = s.who(r)
		for i := range result.Changes {
			s.recordChange(act, req.Owner, &result.Changes[i])
		}
	}
	result.Changes = notNil(result.Changes)
	return respond(w, result, err)
}

// A previous value is split into parts that fit into a record when they are escaped. Only a group can need more of them.
const (
	previousPartBytes = 16 << 10
	previousPartsMax  = 128
)

func (s *Server) recordChange(act audit.Act, owner string, c *v1.SettingChange) {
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
		s.backend.Audit.Record(act, nil)
	}
}

func (s *Server) planSettings(w http.ResponseWriter, r *http.Request, p *params) error {
	release, err := s.acquireRead(r.Context())
	if err != nil {
		return err
	}
	defer release()
	req, kinds, err := s.readApplyRequest(w, r, p)
	if err != nil {
		return err
	}
	req.DryRun = true
	plan := s.backend.Settings.Apply
	if !s.mayApply(r, kinds) {
		if err := s.allowPlan(r, kinds); err != nil {
			return err
		}
		plan = s.backend.Settings.Plan
	}
	result, err := plan(r.Context(), req)
	result.Changes = notNil(result.Changes)
	return respond(w, result, err)
}

func (s *Server) mayApply(r *http.Request, kinds []string) bool {
	need := rbac.Operator
	for _, k := range s.backend.Settings.Kinds() {
		if slices.Contains(kinds, k.Name) && !need.May(k.Role) {
			need = k.Role
		}
	}
	return s.Who(r).Scope == nil && s.checkRole(r, need).open()
}

func (s *Server) allowPlan(r *http.Request, kinds []string) error {
	const remedy = "a token with --role viewer --allow plan can plan all kinds, and change none"
	if scope := s.Who(r).Scope; scope != nil && slices.Contains(scope.Allow, rbac.PermitPlan) {
		return nil
	}
	err := s.allowKinds(r, false, kinds...)
	if problem, ok := errors.AsType[*v1.Problem](err); ok {
		return newProblem(problem.Status, "%s; %s", problem.Detail, remedy)
	}
	return err
}

// respond writes the JSON response of a plain route, unless there is an error.
func respond(w http.ResponseWriter, body any, err error) error {
	if err == nil {
		w.Header().Set("Content-Type", "application/json")
		_ = marshalBody(w, body) // the client is gone if this fails
	}
	return err
}
