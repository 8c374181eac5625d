package identity

import (
	"context"
	"net/http"
	"regexp"
	"strings"

	"github.com/danielgtaylor/huma/v2"

	v1 "github.com/sluice-iot/sluice/api/v1"
	"github.com/sluice-iot/sluice/api/v1/rbac"
	"github.com/sluice-iot/sluice/internal/httpapi"
)

// SecurityPath is the prefix of the routes that close and open the cluster.
const SecurityPath = "/api/v1/security"

func (s *routes) securityRoutes() {
	b := s.service
	httpapi.Register(s.Server, rbac.Viewer, huma.Operation{
		OperationID: "security", Method: http.MethodGet, Path: SecurityPath, DefaultStatus: http.StatusOK,
		Summary: "Get whether the cluster requires credentials",
	}, func(ctx context.Context, _ *httpapi.Params) (v1.Security, error) { return b.SecurityState(ctx) })
	keep := httpapi.QueryParam("keep", "credentials of anonymous callers that stay valid, separated by commas: "+
		"token/NAME, claim/NAME, authority/NAME, invitation/NODE, site/ID, device/ID, devices or all", httpapi.StringSchema())
	revoke := httpapi.QueryParam("revoke_devices", "revoke the device credentials that are not kept", &huma.Schema{Type: huma.TypeBoolean})
	s.RegisterPlain(rbac.Admin, huma.Operation{
		OperationID: "close-cluster", Method: http.MethodPost, Path: SecurityPath + "/close",
		Summary:     "Require credentials on every listener of every node",
		Description: "Revokes the credentials that anonymous callers have created, except for the token of this request.",
		Parameters:  []*huma.Param{keep, revoke},
		Responses:   map[string]*huma.Response{"204": {Description: "No Content"}},
	}, func(w http.ResponseWriter, r *http.Request, p *httpapi.Params) error {
		req := s.closeRequest(r, p)
		if revoke := p.Boolean("revoke_devices"); revoke != nil {
			req.RevokeDevices = *revoke
		}
		if err := p.Err(); err != nil {
			return err
		}
		if err := b.CloseCluster(r.Context(), req); err != nil {
			return err
		}
		w.WriteHeader(http.StatusNoContent)
		return nil
	})
	httpapi.Receive(s.Server, rbac.Admin, huma.Operation{
		OperationID: "open-cluster", Method: http.MethodPost, Path: SecurityPath + "/open", DefaultStatus: http.StatusOK,
		Summary: "Allow HTTP requests without credentials",
	}, func(ctx context.Context, req *v1.SecurityRequest) (v1.Security, error) {
		if err := b.OpenAPI(ctx, req.Anonymous); err != nil {
			return v1.Security{}, err
		}
		return b.SecurityState(ctx)
	})
	s.RegisterPlain(rbac.Admin, huma.Operation{
		OperationID: "lockouts", Method: http.MethodGet, Path: SecurityPath + "/lockouts",
		Summary:    "List the clients that closing the cluster may lock out",
		Responses:  map[string]*huma.Response{"200": httpapi.JSONResponse[v1.Lockouts](s.Server, "The clients")},
		Parameters: []*huma.Param{keep},
	}, func(w http.ResponseWriter, r *http.Request, p *httpapi.Params) error {
		req := s.closeRequest(r, p)
		if err := p.Err(); err != nil {
			return err
		}
		list, err := b.Lockouts(r.Context(), req)
		who := s.Who(r)
		return httpapi.Respond(w, v1.Lockouts{Lockouts: httpapi.NotNil(list), Caller: who.Name == "" || who.Role != rbac.Admin}, err)
	})
}

var keepItem = regexp.MustCompile(`^(all|devices|(token|claim|authority|invitation|site|device)/.+)$`)

// closeRequest reads the credentials to keep, and adds the caller's token.
func (s *routes) closeRequest(r *http.Request, p *httpapi.Params) (req v1.CloseRequest) {
	for item := range strings.FieldsFuncSeq(p.Query.Get("keep"), func(c rune) bool { return c == ',' }) {
		if !keepItem.MatchString(item) {
			p.Problemf("invalid keep %.100q: use token/NAME, claim/NAME, authority/NAME, invitation/NODE, site/ID, device/ID, devices or all", item)
		}
		req.Keep = append(req.Keep, item)
	}
	if who := s.Who(r); who.Credential == "token" {
		req.Keep = append(req.Keep, "token/"+who.Name)
	}
	return req
}
