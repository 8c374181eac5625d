package httpapi

import (
	"encoding/json"
	"net/http"
	"reflect"

	"github.com/danielgtaylor/huma/v2"
	"github.com/danielgtaylor/huma/v2/adapters/humago"
	"github.com/prometheus/client_golang/prometheus/promhttp"

	"github.com/sluice-iot/sluice/api/v1/rbac"
)

func newAPI(mux *http.ServeMux, version string) huma.API {
	format := huma.Format{Marshal: MarshalBody, Unmarshal: json.Unmarshal}
	// Not huma.DefaultConfig: it would add $schema members to every body, a
	// documentation page that loads scripts from elsewhere, and a document that
	// is built on first use without a lock.
	return humago.New(mux, huma.Config{
		OpenAPI: &huma.OpenAPI{
			OpenAPI: "3.1.0",
			Info:    &huma.Info{Title: "Sluice", Version: version, Description: "Any node can serve requests for the whole cluster."},
			Components: &huma.Components{
				Schemas: huma.NewMapRegistry("#/components/schemas/", huma.DefaultSchemaNamer),
				SecuritySchemes: map[string]*huma.SecurityScheme{"token": {Type: "http", Scheme: "bearer",
					Description: "An API token or OIDC JWT, if the node's http.auth requires one. Each route lists its required role (RBAC): telemetry, viewer, operator or admin."}},
			},
		},
		Formats:       map[string]huma.Format{"application/json": format, "json": format},
		DefaultFormat: "application/json",
		Transformers:  []huma.Transformer{humaProblems},
	})
}

// OpenAPI returns the document that the routes describe themselves in.
func (s *Server) OpenAPI() *huma.OpenAPI { return s.API.OpenAPI() }

func (s *Server) addOwnRoutes() {
	s.roles["GET /metrics"] = rbac.Viewer
	s.mux.Handle("GET /metrics", promhttp.HandlerFor(s.deps.Gatherer, promhttp.HandlerOpts{EnableOpenMetrics: true}))
	s.Admit(Access{Action: rbac.PermitMetrics}, "GET", "/metrics")

	s.roles["GET /openapi.json"] = rbac.Anybody
	s.mux.HandleFunc("GET /openapi.json", func(w http.ResponseWriter, _ *http.Request) {
		w.Header().Set("Content-Type", "application/openapi+json")
		_, _ = w.Write(s.openapi) // the client is gone if this fails
	})
	s.Admit(Public, "GET", "/openapi.json")
}

// OrJSON adds another form of the JSON body to a response.
func OrJSON[B any](s *Server, response *huma.Response) {
	body := response.Content["application/json"]
	if body.Schema.AnyOf == nil {
		body.Schema = &huma.Schema{AnyOf: []*huma.Schema{body.Schema}}
	}
	body.Schema.AnyOf = append(body.Schema.AnyOf, JSONResponse[B](s, "").Content["application/json"].Schema)
}

// JSONResponse describes the answer of a plain route.
func JSONResponse[B any](s *Server, description string) *huma.Response {
	t := reflect.TypeFor[B]()
	schema := s.OpenAPI().Components.Schemas.Schema(t, true, t.Name())
	return &huma.Response{Description: description, Content: map[string]*huma.MediaType{"application/json": {Schema: schema}}}
}
