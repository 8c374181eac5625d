package server

import (
	"context"
	"net/http"
	"regexp"
	"strings"

	"github.com/danielgtaylor/huma/v2"

	v1 "github.com/sluice-iot/sluice/api/v1"
	"github.com/sluice-iot/sluice/api/v1/rbac"
)

// SecurityPath is the prefix of the routes that close and open the cluster.
const SecurityPath = "/api/v1/security"

// Security decides for all nodes whether clients need credentials. Changes return when all reachable nodes follow them.
type Security interface {
	SecurityState(context.Context) (v1.Security, error)
	// Lockouts describes the clients that CloseCluster may lock out. It reads all devices.
	Lockouts(context.Context, v1.CloseRequest) ([]string, error)
	// CloseCluster also revokes the credentials that anonymous callers have created.
	CloseCluster(context.Context, v1.CloseRequest) error
	// OpenAPI lets nodes grant a role to requests without credentials.
	OpenAPI(context.Context, rbac.Role) error
}

func (s *Server) securityRoutes(mux *http.ServeMux) {
	b := s.backend.Security
	if b == nil {
		return
	}
	register(s, rbac.Viewer, huma.Operation{
		OperationID: "security", Method: http.MethodGet, Path: SecurityPath, DefaultStatus: http.StatusOK,
		Summary: "Get whether the cluster requires credentials",
	}, func(ctx context.Context, _ *params) (v1.Security, error) { return b.SecurityState(ctx) })
	keep := queryParam("keep", "credentials of anonymous callers that stay valid, separated by commas: "+
		"token/NAME, claim/NAME, authority/NAME, invitation/NODE, site/ID, device/ID, devices or all", stringSchema())
	revoke := queryParam("revoke_devices", "revoke the device credentials that are not kept", &huma.Schema{Type: huma.TypeBoolean})
	s.plain(mux, rbac.Admin, huma.Operation{
		OperationID: "close-cluster", Method: http.MethodPost, Path: SecurityPath + "/close",
		Summary:     "Require credentials on every listener of every node",
		Description: "Revokes the credentials that anonymous callers have created, except for the token of this request.",
		Parameters:  []*huma.Param{keep, revoke},
		Responses:   map[string]*huma.Response{"204": {Description: "No Content"}},
	}, func(w http.ResponseWriter, r *http.Request, p *params) error {
		req := s.closeRequest(r, p)
		if revoke := p.boolean("revoke_devices"); revoke != nil {
			req.RevokeDevices = *revoke
		}
		if err := p.err(); err != nil {
			return err
		}
		if err := b.CloseCluster(r.Context(), req); err != nil {
			return err
		}
		w.WriteHeader(http.StatusNoContent)
		return nil
	})
	receive(s, rbac.Admin, huma.Operation{
		OperationID: "open-cluster", Method: http.MethodPost, Path: SecurityPath + "/open", DefaultStatus: http.StatusOK,
		Summary: "Allow HTTP requests without credentials",
	}, func(ctx context.Context, req *v1.SecurityRequest) (v1.Security, error) {
		if err := b.OpenAPI(ctx, req.Anonymous); err != nil {
			return v1.Security{}, err
		}
		return b.SecurityState(ctx)
	})
	s.plain(mux, rbac.Admin, huma.Operation{
		OperationID: "lockouts", Method: http.MethodGet, Path: SecurityPath + "/lockouts",
		Summary:    "List the clients that closing the cluster may lock out",
		Responses:  map[string]*huma.Response{"200": jsonResponse[v1.Lockouts](s, "The clients")},
		Parameters: []*huma.Param{keep},
	}, func(w http.ResponseWriter, r *http.Request, p *params) error {
		req := s.closeRequest(r, p)
		if err := p.err(); err != nil {
			return err
		}
		list, err := b.Lockouts(r.Context(), req)
		who := s.who(r)
		return respond(w, v1.Lockouts{Lockouts: notNil(list), Caller: who.Name == "" || who.Role != rbac.Admin}, err)
	})
}

var keepItem = regexp.MustCompile(`^(all|devices|(token|claim|authority|invitation|site|device)/.+)$`)

// closeRequest reads the credentials to keep, and adds the caller's token.
func (s *Server) closeRequest(r *http.Request, p *params) (req v1.CloseRequest) {
	for item := range strings.FieldsFuncSeq(p.query.Get("keep"), func(c rune) bool { return c == ',' }) {
		if !keepItem.MatchString(item) {
			p.problem("invalid keep %.100q: use token/NAME, claim/NAME, authority/NAME, invitation/NODE, site/ID, device/ID, devices or all", item)
		}
		req.Keep = append(req.Keep, item)
	}
	if who := s.who(r); who.Credential == "token" {
		req.Keep = append(req.Keep, "token/"+who.Name)
	}
	return req
}
