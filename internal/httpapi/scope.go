package httpapi

import (
	"context"
	"encoding/json"
	"fmt"
	"net/http"
	"net/url"
	"reflect"
	"regexp"
	"slices"
	"strings"

	v1 "github.com/sluice-iot/sluice/api/v1"
	"github.com/sluice-iot/sluice/api/v1/rbac"
	"github.com/sluice-iot/sluice/internal/auth/httpauth"
	"github.com/sluice-iot/sluice/internal/lib/redact"
	"github.com/sluice-iot/sluice/shard/device/filter"
	"github.com/sluice-iot/sluice/shard/device/membership"
	"github.com/sluice-iot/sluice/telemetry"
)

// scopeRefusal checks a limited credential against the role of a route and its Access.
func (s *Server) scopeRefusal(r *http.Request, need rbac.Role) *httpauth.Refusal {
	scope := s.deps.Guard.Scope(r)
	route := s.access[infoOf(r.Context()).route]
	if scope.Grants(route.Action) {
		need = route.Action.Role()
	}
	if refusal := s.deps.Guard.Require(r, need); refusal != nil {
		return refusal
	}
	reads := need == rbac.Viewer || need == rbac.Anybody && r.Method == http.MethodGet && route.Action != ""
	permitted := route.public || scope.Permits(route.Action) || scope.Grants(route.Also) || reads && scope.Permits(rbac.PermitRead)
	switch {
	case !permitted:
		return &httpauth.Refusal{Status: http.StatusForbidden, Text: fmt.Sprintf("this token is limited to the actions %v", scope.Allow)}
	case route.Action == rbac.PermitFeed && len(scope.Consumers) > 0 && !slices.Contains(scope.Consumers, FirstPathValue(r)):
		return &httpauth.Refusal{Status: http.StatusForbidden, Text: fmt.Sprintf("this token is limited to the consumers %v", scope.Consumers)}
	case scope.HasGroups() && route.Confine == nil:
		return &httpauth.Refusal{Status: http.StatusForbidden, Text: "this is not available with access that is limited to device groups"}
	case scope.HasGroups() && route.Managed && !scope.Manages():
		return &httpauth.Refusal{Status: http.StatusForbidden, Text: "this requires the right to manage your device groups: ask an administrator for a token with --manage, or a team with manage"}
	}
	return nil
}

// confining wraps the handler of a route if the caller is limited to device groups.
func (s *Server) confining(r *http.Request, pattern string, next http.Handler) http.Handler {
	g := s.deps.Guard
	if !g.Scope(r).HasGroups() || s.access[pattern].public {
		return next
	}
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		groups := &GroupScope{server: s, Names: g.Scope(r).Groups, User: s.Who(r).Name, requested: r.URL, Members: map[string]bool{}}
		groups.memos = map[reflect.Type]any{}
		groups.others = map[string]bool{}
		groups.act = s.ActOf(r, pattern)
		groups.act.Who = s.Who(r)
		if s.access[pattern].Managed {
			groups.Names = g.Scope(r).Manage
		}
		infoOf(r.Context()).groups = groups
		groups.former = s.access[pattern].History
		r = r.Clone(s.deps.Cluster.WithViewer(r.Context(), groups.Names))
		if err := groups.confine(r, s.access[pattern]); err != nil {
			s.Fail(w, r, err)
			return
		}
		next.ServeHTTP(w, r)
	})
}

// GroupScope is the devices that one request may access. It is not safe for concurrent use.
type GroupScope struct {
	server    *Server
	Names     []string
	User      string
	act       Act             // the request, for records of refusals
	requested *url.URL        // before a filter was added
	Members   map[string]bool // of the devices that were looked up
	memos     map[reflect.Type]any
	others    map[string]bool // those of them that exist outside the groups
	former    bool            // former members count as members; see Access.History
}

// GroupScopeOf returns nil if a request may access all devices.
func GroupScopeOf(ctx context.Context) *GroupScope { return infoOf(ctx).groups }

// GroupNames returns nil if a request may access all devices.
func GroupNames(ctx context.Context) []string {
	if g := GroupScopeOf(ctx); g != nil {
		return g.Names
	}
	return nil
}

// RequestedURL returns the URL of a request without the filter of its groups.
func RequestedURL(r *http.Request) *url.URL {
	if g := GroupScopeOf(r.Context()); g != nil {
		return g.requested
	}
	return r.URL
}

func (g *GroupScope) confine(r *http.Request, route Access) error {
	if g.server.deps.Cluster.ClusterID() == "" {
		return &UnavailableError{Reason: "the cluster is not initialised"}
	}
	query, err := url.ParseQuery(r.URL.RawQuery)
	if err != nil {
		return Invalidf("invalid query string: %v", err)
	}
	for _, name := range []string{"where", "devices", "device"} {
		if len(query[name]) > 1 {
			return Invalidf("parameter %s is repeated", name)
		}
	}
	return route.Confine(g, r)
}

// FirstOutsider returns the position of the first device that is unknown or outside the groups, or -1.
func (g *GroupScope) FirstOutsider(ctx context.Context, devices []string) (int, error) {
	missing := slices.DeleteFunc(slices.Clone(devices), func(id string) bool {
		_, known := g.Members[id]
		return known || !telemetry.ValidDeviceID(id)
	})
	slices.Sort(missing)
	for ids := range slices.Chunk(slices.Compact(missing), v1.DevicesMax) {
		found, err := g.server.deps.Cluster.GroupsOf(ctx, ids)
		if err != nil {
			return 0, err
		}
		for _, id := range ids {
			groups := slices.Collect(telemetry.Items(found[id]))
			g.Members[strings.Clone(id)] = slices.ContainsFunc(groups, func(name string) bool { return slices.Contains(g.Names, name) })
			if _, exists := found[id]; exists && !g.Members[id] {
				g.others[strings.Clone(id)] = true
			}
		}
		if err := g.admitFormer(ctx, ids); err != nil {
			return 0, err
		}
	}
	return slices.IndexFunc(devices, func(id string) bool { return !g.Members[id] }), nil
}

func (g *GroupScope) admitFormer(ctx context.Context, ids []string) error {
	if !g.former {
		return nil
	}
	dated, err := g.Periods(ctx, slices.DeleteFunc(slices.Clone(ids), func(id string) bool { return g.Members[id] })...)
	for id, periods := range dated {
		g.Members[id] = len(periods) > 0
	}
	return err
}

// Periods returns the periods that the caller may read, for the devices whose membership has dates. Queries of readings, attributes
// and alerts apply them by themselves. g may be nil.
func (g *GroupScope) Periods(ctx context.Context, devices ...string) (map[string]membership.Periods, error) {
	if g == nil || len(devices) == 0 {
		return nil, nil
	}
	return g.server.deps.Cluster.PeriodsOf(ctx, devices, g.Names)
}

// Require answers alike for devices that do not exist and for those of others.
func (g *GroupScope) Require(ctx context.Context, devices ...string) error {
	i, err := g.FirstOutsider(ctx, devices)
	if err != nil || i < 0 {
		return err
	}
	return Problemf(http.StatusNotFound, "%s", g.NotFound(devices[i]))
}

// NotFound describes a device that is unknown or outside the groups.
func (g *GroupScope) NotFound(device string) string {
	return fmt.Sprintf("device %.140q not found in the groups %s", device, strings.Join(g.Names, ", "))
}

// CheckCursor covers the device at which a page resumes, to which no filter applies. g may be nil.
func (g *GroupScope) CheckCursor(ctx context.Context, device string) error {
	if g == nil || device == "" {
		return nil
	}
	i, err := g.FirstOutsider(ctx, []string{device})
	if err == nil && i >= 0 {
		return Invalidf("the cursor is at a device outside the permitted groups: start again without it")
	}
	return err
}

// Where returns the filter that selects the members of the groups.
func (g *GroupScope) Where() string {
	quoted := make([]string, len(g.Names))
	for i, name := range g.Names {
		quoted[i] = filter.Quote(name)
	}
	return "group in (" + strings.Join(quoted, ", ") + ")"
}

// Confines reports whether a selector can match only devices of the groups, now and in the future.
func (g *GroupScope) Confines(selector string) bool {
	parsed, err := filter.ParseSelector(selector)
	return err == nil && parsed.Within(g.Names)
}

// wordPatterns find possible device IDs. The second ends them at the characters that are also operators.
var wordPatterns = []*regexp.Regexp{regexp.MustCompile(`[\w.:@=~-]+`), regexp.MustCompile(`\w+(?:[.-]\w+)*`)}

// NamesOutsider reports whether any text in a value, such as a title or a PromQL expression, has the ID of a device outside the groups.
// The caller must not be able to write the value, or it could test whether devices exist.
func (g *GroupScope) NamesOutsider(ctx context.Context, value any) (bool, error) {
	encoded, err := json.Marshal(value)
	if err != nil {
		return false, err
	}
	var decoded any
	_ = json.Unmarshal(encoded, &decoded) // it has just been encoded
	var words []string
	redact.Strings(decoded, "", func(_, text string) string {
		for _, pattern := range wordPatterns {
			words = append(words, pattern.FindAllString(text, -1)...)
		}
		return text
	})
	words = slices.DeleteFunc(words, func(word string) bool { return !telemetry.ValidDeviceID(word) })
	if _, err := g.FirstOutsider(ctx, words); err != nil {
		return false, err
	}
	return slices.ContainsFunc(words, func(word string) bool { return g.others[word] }), nil
}

// AuditRefusal records a refused publish in the audit log.
func (g *GroupScope) AuditRefusal(target, cause string) {
	act := g.act
	act.Action = "publish"
	act.Target = target
	g.server.deps.Audit.Refuse(act, cause)
}

// Memo returns the one value of a type that a request keeps between the checks of its scope.
func Memo[T any](g *GroupScope) *T {
	key := reflect.TypeFor[T]()
	if g.memos[key] == nil {
		g.memos[key] = new(T)
	}
	return g.memos[key].(*T)
}
