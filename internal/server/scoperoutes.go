package server

import (
	"net/http"
	"net/url"
	"slices"
	"strings"
	"time"

	"github.com/sluice-iot/sluice/api/v1/rbac"
	"github.com/sluice-iot/sluice/shard/device/filter"
	"github.com/sluice-iot/sluice/telemetry"
)

// scopedRoute says how limited credentials may use a route. The action read also covers every route of the role viewer.
type scopedRoute struct {
	action rbac.Permission
	// confine checks a request against device groups, and may add a filter to it. nil refuses callers with groups.
	confine func(*groupScope, *http.Request) error
	public  bool
	// managed requires auth.Scope.Manage of callers with groups, and limits them to those groups.
	managed bool
	// also is a second action that admits a token.
	also rbac.Permission
}

// permitManage is the action of the routes that only auth.Scope.Manage opens. No token can list it.
const permitManage rbac.Permission = "manage"

// scopedRoutes is the only place that admits limited credentials. A route that is not listed refuses all callers with groups.
var scopedRoutes = func() map[string]scopedRoute {
	routes := map[string]scopedRoute{}
	add := func(action rbac.Permission, confine func(*groupScope, *http.Request) error, methods string, paths ...string) {
		for method := range strings.FieldsSeq(methods) {
			for _, path := range paths {
				routes[method+" "+path] = scopedRoute{action: action, confine: confine, public: action == ""}
			}
		}
	}
	manage := func(action rbac.Permission, confine func(*groupScope, *http.Request) error, methods string, paths ...string) {
		for method := range strings.FieldsSeq(methods) {
			for _, path := range paths {
				routes[method+" "+path] = scopedRoute{action: action, confine: confine, managed: true}
			}
		}
	}
	const base = "/api/v1"
	const device = base + "/devices/{id}"
	const consumer = feedPath + "/{name}"
	add("", withoutDevices, "GET", "/healthz", "/startupz", "/readyz", "/openapi.json", "/ping", "/health")

	add(rbac.PermitRead, byPath, "GET", device, device+"/readings", device+"/states", device+"/attributes", device+"/health",
		device+"/expected", device+"/forecast", device+"/jobs", device+"/connection")
	add(rbac.PermitRead, byPath, "GET", device+"/trace")
	add(rbac.PermitRead, byWhere, "GET", base+"/devices", base+"/device-count", base+"/health")
	add(rbac.PermitRead, bySelection, "GET", base+"/readings", base+"/latest", exportPath)
	add(rbac.PermitRead, inBackend, "GET", base+"/groups")
	add(rbac.PermitRead, inBackend, "GET", base+"/dashboards", base+"/dashboards/{name}", rulesPath, rulesPath+"/{name}",
		rulesPath+"/{name}/unevaluated", base+"/quarantine", base+"/quarantine/{id}")
	for _, path := range []string{"query", "query_range", "series", "labels", "label/{name}/values"} {
		add(rbac.PermitRead, inBackend, "GET POST", prometheusPath+path)
	}
	add(rbac.PermitRead, withoutDevices, "GET POST", prometheusPath+"format_query", prometheusPath+"query_exemplars")
	add(rbac.PermitRead, withoutDevices, "GET", prometheusPath+"metadata", prometheusPath+"rules", prometheusPath+"status/buildinfo")

	add(rbac.PermitIngest, inBackend, "POST", base+"/telemetry", base+"/telemetry/publishes", base+"/write", "/write", "/api/v2/write", "/api/v3/write_lp")
	routes["POST /topics/{topic}"] = scopedRoute{action: rbac.PermitIngest, also: rbac.PermitPublish, confine: byTopic}
	add(rbac.PermitIngest, withoutDevices, "GET POST", "/query")
	add(rbac.PermitIngest, nil, "POST", base+"/anomalies")

	add(rbac.PermitFeed, nil, "GET", feedPath, consumer, consumer+"/records")
	add(rbac.PermitFeed, nil, "PUT", consumer)
	add(rbac.PermitFeed, nil, "POST", consumer+"/commit")

	add(rbac.PermitCommands, byPath, "GET", device+"/commands", device+"/commands/{command}")
	add(rbac.PermitCommands, byPath, "POST", device+"/commands", device+"/commands/{command}/cancel")
	add(rbac.PermitCommands, byDeviceParam, "GET", base+"/commands")
	add(rbac.PermitCommands, nil, "GET", base+"/commands/{command}")
	add(rbac.PermitCommands, nil, "POST", base+"/commands", base+"/commands/{command}/cancel")

	add(rbac.PermitShadows, byPath, "GET POST PATCH DELETE", device+"/shadow", device+"/shadows/{name}")
	add(rbac.PermitShadows, byPath, "GET POST DELETE", "/things/{thing}/shadow")
	add(rbac.PermitShadows, byPath, "GET", device+"/shadows", "/api/things/shadow/ListNamedShadowsForThing/{thing}")

	add(rbac.PermitAlerts, inBackend, "GET", base+"/alerts", base+"/alerts/summary", base+"/alerts/{id}")
	add(rbac.PermitAlerts, inBackend, "POST", base+"/alerts/ack", base+"/alerts/normal")
	add(rbac.PermitAlerts, byPath, "PUT DELETE", device+"/maintenance")
	add(rbac.PermitAlerts, nil, "GET", base+"/anomalies/stream")
	add(rbac.PermitAlerts, inBackend, "GET", base+"/silences")
	manage(rbac.PermitAlerts, inBackend, "POST", base+"/silences")
	manage(rbac.PermitAlerts, inBackend, "DELETE", base+"/silences/{id}")

	manage(rbac.PermitPlan, withoutDevices, "GET", base+"/settings")
	manage(rbac.PermitPlan, inBackend, "POST", base+"/settings/plan")
	manage(permitManage, inBackend, "POST", base+"/settings", rulesPath+"/test", base+"/credentials")
	manage(permitManage, onlyRules, "GET", base+"/settings/{kind}")
	manage(permitManage, byOwnRule, "PUT DELETE", rulesPath+"/{name}")
	manage(permitManage, byPath, "PUT PATCH", device+"/attributes")
	manage(permitManage, byPath, "GET", device+"/credentials")
	manage(permitManage, byPath, "DELETE", device+"/credentials/{credential}")
	manage(permitManage, byPath, "PUT", device+"/state")
	manage(permitManage, inBackend, "POST", base+"/device-states")

	add(rbac.PermitWatch, nil, "GET", messagesPath, retainedPath, retainedMessagePath)
	add(rbac.PermitPublish, nil, "POST", messagesPath)

	add(rbac.PermitMetrics, nil, "GET", "/metrics", base+"/status", base+"/ledger")
	return routes
}()

// withoutDevices is for routes whose responses do not depend on devices.
func withoutDevices(*groupScope, *http.Request) error { return nil }

// inBackend is for routes that reach devices only through the functions of the files scope*.go, or the PromQL engine.
func inBackend(*groupScope, *http.Request) error { return nil }

// firstPathValue works before the mux has set the path values.
func firstPathValue(r *http.Request) string {
	names := strings.Split(infoOf(r.Context()).route, "/")
	values := strings.Split(r.URL.EscapedPath(), "/")
	i := slices.IndexFunc(names, func(name string) bool { return strings.HasPrefix(name, "{") })
	if i < 0 || len(values) != len(names) {
		return ""
	}
	value, _ := url.PathUnescape(values[i]) // the server has parsed the path
	return value
}

func byPath(g *groupScope, r *http.Request) error { return g.require(r.Context(), firstPathValue(r)) }

func byDeviceParam(g *groupScope, r *http.Request) error {
	device := r.URL.Query().Get("device")
	if device == "" {
		return newProblem(http.StatusForbidden, "name a device, because your access is limited to device groups")
	}
	return g.require(r.Context(), device)
}

// byTopic refuses Sparkplug, whose decoder changes the state of an edge node before the devices can be checked.
func byTopic(g *groupScope, r *http.Request) error {
	if strings.Contains(firstPathValue(r), "spBv1.0/") {
		const cause = "Sparkplug is not available with access that is limited to device groups"
		g.auditRefusal(firstPathValue(r), cause)
		return newProblem(http.StatusForbidden, cause)
	}
	return nil
}

func bySelection(g *groupScope, r *http.Request) error {
	query := r.URL.Query()
	if !query.Has("devices") {
		return byWhere(g, r)
	}
	return g.require(r.Context(), slices.Collect(telemetry.Items(query.Get("devices")))...)
}

func byWhere(g *groupScope, r *http.Request) error {
	query := r.URL.Query()
	where := g.where()
	if query.Has("where") {
		// An expression that is valid by itself cannot leave its parentheses.
		if _, err := filter.Parse(query.Get("where"), time.Now()); err != nil {
			return invalid("%v", err)
		}
		where += " and (" + query.Get("where") + ")"
	}
	query.Set("where", where)
	r.URL.RawQuery = query.Encode()
	return nil
}

func (g *groupScope) where() string {
	quoted := make([]string, len(g.names))
	for i, name := range g.names {
		quoted[i] = filter.Quote(name)
	}
	return "group in (" + strings.Join(quoted, ", ") + ")"
}
