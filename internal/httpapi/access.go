package httpapi

import (
	"maps"
	"net/http"
	"net/url"
	"slices"
	"strings"
	"time"

	"github.com/sluice-iot/sluice/api/v1/rbac"
	"github.com/sluice-iot/sluice/shard/device/filter"
	"github.com/sluice-iot/sluice/telemetry"
)

// Access says how limited credentials may use a route. The action read also covers every route of the role viewer.
type Access struct {
	Action rbac.Permission
	// Also is a second action that admits a token.
	Also rbac.Permission
	// Confine checks a request against device groups, and may add a filter to it. nil refuses callers with groups.
	Confine func(*GroupScope, *http.Request) error
	// Managed requires rbac.Scope.Manage of callers with groups, and limits them to those groups.
	Managed bool
	// History also admits the devices that have left the groups. The route must return only data of their periods.
	History bool

	public bool
}

// Public admits every credential.
var Public = Access{Confine: WithoutDevices, public: true}

// Reading is the access of a route that reads the data of devices.
func Reading(confine func(*GroupScope, *http.Request) error) Access {
	return Access{Action: rbac.PermitRead, Confine: confine}
}

// ReadingHistory is Reading with Access.History.
func ReadingHistory(confine func(*GroupScope, *http.Request) error) Access {
	return Access{Action: rbac.PermitRead, Confine: confine, History: true}
}

// Managing is the access of a route that only rbac.Scope.Manage opens. No token can list its action.
func Managing(confine func(*GroupScope, *http.Request) error) Access {
	return Access{Action: "manage", Confine: confine, Managed: true}
}

// DevicePath is the route of one device.
const DevicePath = "/api/v1/devices/{id}"

// Admit is the only way to admit limited credentials to routes. Spaces separate the methods.
func (s *Server) Admit(access Access, methods string, paths ...string) {
	for method := range strings.FieldsSeq(methods) {
		for _, path := range paths {
			s.access[method+" "+path] = access
		}
	}
}

// WithoutDevices is for routes whose responses do not depend on devices.
func WithoutDevices(*GroupScope, *http.Request) error { return nil }

// ByHandler is for routes that reach devices only through code that applies GroupScopeOf.
func ByHandler(*GroupScope, *http.Request) error { return nil }

// FirstPathValue works before the mux has set the path values.
func FirstPathValue(r *http.Request) string {
	names := strings.Split(infoOf(r.Context()).route, "/")
	values := strings.Split(r.URL.EscapedPath(), "/")
	i := slices.IndexFunc(names, func(name string) bool { return strings.HasPrefix(name, "{") })
	if i < 0 || len(values) != len(names) {
		return ""
	}
	value, _ := url.PathUnescape(values[i]) // the server has parsed the path
	return value
}

// ByPath requires that the first value in the path is a device of the groups.
func ByPath(g *GroupScope, r *http.Request) error { return g.Require(r.Context(), FirstPathValue(r)) }

// ByDeviceParam requires that the parameter device names a device of the groups.
func ByDeviceParam(g *GroupScope, r *http.Request) error {
	device := r.URL.Query().Get("device")
	if device == "" {
		return Problemf(http.StatusForbidden, "name a device, because your access is limited to device groups")
	}
	return g.Require(r.Context(), device)
}

// BySelection checks the parameter devices, or else limits the parameter where.
func BySelection(g *GroupScope, r *http.Request) error {
	query := r.URL.Query()
	if !query.Has("devices") {
		return ByWhere(g, r)
	}
	return g.Require(r.Context(), slices.Collect(telemetry.Items(query.Get("devices")))...)
}

// ByWhere adds the groups to the parameter where.
func ByWhere(g *GroupScope, r *http.Request) error {
	query := r.URL.Query()
	where := g.Where()
	if query.Has("where") {
		// An expression that is valid by itself cannot leave its parentheses.
		if _, err := filter.Parse(query.Get("where"), time.Now()); err != nil {
			return Invalidf("%v", err)
		}
		where += " and (" + query.Get("where") + ")"
	}
	query.Set("where", where)
	r.URL.RawQuery = query.Encode()
	return nil
}

// Accesses returns the access of limited credentials, by the pattern of the route.
func (s *Server) Accesses() map[string]Access { return maps.Clone(s.access) }
