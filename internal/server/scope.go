package server

import (
	"context"
	"fmt"
	"net/http"
	"net/url"
	"slices"
	"strings"

	v1 "github.com/sluice-iot/sluice/api/v1"
	"github.com/sluice-iot/sluice/api/v1/rbac"
	"github.com/sluice-iot/sluice/internal/auth/httpauth"
	"github.com/sluice-iot/sluice/internal/features/audit"
	"github.com/sluice-iot/sluice/telemetry"
)

// scopeRefusal checks a limited credential against the role of a route and scopedRoutes.
func (s *Server) scopeRefusal(r *http.Request, need rbac.Role) *httpauth.Refusal {
	scope := s.backend.Guard.Scope(r)
	route := scopedRoutes[infoOf(r.Context()).route]
	if scope.Grants(route.action) {
		need = route.action.Role()
	}
	if refusal := s.backend.Guard.Require(r, need); refusal != nil {
		return refusal
	}
	reads := need == rbac.Viewer || need == rbac.Anybody && r.Method == http.MethodGet && route.action != ""
	permitted := route.public || scope.Permits(route.action) || scope.Grants(route.also) || reads && scope.Permits(rbac.PermitRead)
	switch {
	case !permitted:
		return &httpauth.Refusal{Status: http.StatusForbidden, Text: fmt.Sprintf("this token is limited to the actions %v", scope.Allow)}
	case route.action == rbac.PermitFeed && len(scope.Consumers) > 0 && !slices.Contains(scope.Consumers, firstPathValue(r)):
		return &httpauth.Refusal{Status: http.StatusForbidden, Text: fmt.Sprintf("this token is limited to the consumers %v", scope.Consumers)}
	case scope.HasGroups() && route.confine == nil:
		return &httpauth.Refusal{Status: http.StatusForbidden, Text: "this is not available with access that is limited to device groups"}
	case scope.HasGroups() && route.managed && !scope.Manages():
		return &httpauth.Refusal{Status: http.StatusForbidden, Text: "this requires the right to manage your device groups: ask an administrator for a token with --manage, or a team with manage"}
	}
	return nil
}

// confining wraps the handler of a route if the caller is limited to device groups.
func (s *Server) confining(r *http.Request, pattern string, next http.Handler) http.Handler {
	g := s.backend.Guard
	if g == nil || !g.Scope(r).HasGroups() || scopedRoutes[pattern].public {
		return next
	}
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		groups := &groupScope{server: s, names: g.Scope(r).Groups, user: s.who(r).Name, requested: r.URL, members: map[string]bool{}}
		groups.others = map[string]bool{}
		groups.act = s.actOf(r, pattern)
		groups.act.Who = s.who(r)
		if scopedRoutes[pattern].managed {
			groups.names = g.Scope(r).Manage
		}
		infoOf(r.Context()).groups = groups
		r = r.Clone(r.Context())
		if err := groups.confine(r, scopedRoutes[pattern]); err != nil {
			s.fail(w, r, err)
			return
		}
		next.ServeHTTP(w, r)
	})
}

// Memberships knows the groups of devices.
type Memberships interface {
	// GroupsOf returns the current attribute telemetry.FleetGroup of those devices that exist.
	GroupsOf(ctx context.Context, devices []string) (map[string]string, error)
}

// groupScope is the devices that one request may access. It is not safe for concurrent use.
type groupScope struct {
	server    *Server
	names     []string
	user      string
	act       audit.Act       // the request, for records of refusals
	requested *url.URL        // before a filter was added
	members   map[string]bool // of the devices that were looked up
	others    map[string]bool // those of them that exist outside the groups
	lookups   lookups
	scanner   *telemetry.Scanner // nil before the first publish
}

func groupsOf(ctx context.Context) *groupScope { return infoOf(ctx).groups }

// groupNames returns nil if a request may access all devices.
func groupNames(ctx context.Context) []string {
	if g := groupsOf(ctx); g != nil {
		return g.names
	}
	return nil
}

func requestedURL(r *http.Request) *url.URL {
	if g := groupsOf(r.Context()); g != nil {
		return g.requested
	}
	return r.URL
}

func (g *groupScope) confine(r *http.Request, route scopedRoute) error {
	backend := &g.server.backend
	if backend.Memberships == nil {
		return newProblem(http.StatusForbidden, "this server cannot filter by device groups")
	}
	if backend.Cluster.ClusterID() == "" {
		return &UnavailableError{Reason: "the cluster is not initialised"}
	}
	query, err := url.ParseQuery(r.URL.RawQuery)
	if err != nil {
		return invalid("invalid query string: %v", err)
	}
	for _, name := range []string{"where", "devices", "device"} {
		if len(query[name]) > 1 {
			return invalid("parameter %s is repeated", name)
		}
	}
	return route.confine(g, r)
}

// outsider returns the position of the first device that is unknown or outside the groups, or -1.
func (g *groupScope) outsider(ctx context.Context, devices []string) (int, error) {
	missing := slices.DeleteFunc(slices.Clone(devices), func(id string) bool {
		_, known := g.members[id]
		return known || !telemetry.ValidDeviceID(id)
	})
	slices.Sort(missing)
	for ids := range slices.Chunk(slices.Compact(missing), v1.DevicesMax) {
		found, err := g.server.backend.Memberships.GroupsOf(ctx, ids)
		if err != nil {
			return 0, err
		}
		for _, id := range ids {
			groups := slices.Collect(telemetry.Items(found[id]))
			g.members[strings.Clone(id)] = slices.ContainsFunc(groups, func(name string) bool { return slices.Contains(g.names, name) })
			if _, exists := found[id]; exists && !g.members[id] {
				g.others[strings.Clone(id)] = true
			}
		}
	}
	return slices.IndexFunc(devices, func(id string) bool { return !g.members[id] }), nil
}

// require answers alike for devices that do not exist and for those of others.
func (g *groupScope) require(ctx context.Context, devices ...string) error {
	i, err := g.outsider(ctx, devices)
	if err != nil || i < 0 {
		return err
	}
	return newProblem(http.StatusNotFound, "%s", g.notFound(devices[i]))
}

func (g *groupScope) notFound(device string) string {
	return fmt.Sprintf("device %.140q not found in the groups %s", device, strings.Join(g.names, ", "))
}

// checkCursor covers the device at which a page resumes, to which no filter applies. g may be nil.
func (g *groupScope) checkCursor(ctx context.Context, device string) error {
	if g == nil || device == "" {
		return nil
	}
	i, err := g.outsider(ctx, []string{device})
	if err == nil && i >= 0 {
		return invalid("the cursor is at a device outside the permitted groups: start again without it")
	}
	return err
}
