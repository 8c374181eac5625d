package console

import (
	"cmp"
	"slices"

	"github.com/sluice-iot/sluice/api/v1/rbac"
)

// menuGroup is a top-level tab, which leads to its first entry.
type menuGroup struct {
	name    string
	entries []link
}

var menu = []menuGroup{
	{"Cluster", []link{
		{Path: "/", Text: "Overview"},
		{Path: "/shards", Text: "Shards"},
		{Path: "/audit", Text: "Audit"},
	}},
	{"Fleet", []link{
		{Path: "/devices", Text: "Devices"},
		{Path: "/gateways", Text: "Gateways"},
		{Path: "/clients", Text: "MQTT clients"},
		{Path: "/messages", Text: "Messages"},
		{Path: "/jobs", Text: "Jobs"},
	}},
	{"Data", []link{
		{Path: "/dashboards", Text: "Dashboards"},
		{Path: "/explore", Text: "Explore"},
		{Path: "/diagnosis", Text: "Missing data"},
		{Path: "/quarantine", Text: "Rejected data"},
	}},
	{"Alerting", []link{
		{Path: "/alerts", Text: "Alerts"},
		{Path: "/rules", Text: "Rules"},
		{Path: "/models", Text: "Models"},
		{Path: "/notifications", Text: "Notifications"},
	}},
	{"Settings", []link{{Path: "/settings", Text: "Settings"}}},
}

// entry returns the path of the menu entry to which a page belongs.
func (p *page) entry() string {
	if p.pattern == "" {
		return ""
	}
	return cmp.Or(p.section, "/"+firstSegment(p.path()))
}

// groupOf returns nil for a page outside the menu, such as the login.
func groupOf(p *page) *menuGroup {
	for i := range menu {
		if slices.ContainsFunc(menu[i].entries, func(l link) bool { return l.Path == p.entry() }) {
			return &menu[i]
		}
	}
	return nil
}

// Menu returns the top-level tabs that the visitor may open.
func (f *frame) Menu() (out []link) {
	for i := range menu {
		if entries := f.allowed(&menu[i]); len(entries) > 0 {
			out = append(out, link{Path: entries[0].Path, Text: menu[i].name, Current: groupOf(f.page) == &menu[i]})
		}
	}
	return out
}

// Submenu returns the pages of the current tab.
func (f *frame) Submenu() []link {
	if group := groupOf(f.page); group != nil && len(group.entries) > 1 {
		return f.allowed(group)
	}
	return nil
}

func (f *frame) allowed(group *menuGroup) (out []link) {
	for _, entry := range group.entries {
		pattern := "GET " + entry.Path
		if p := cmp.Or(f.console.pages[pattern], f.console.pages[pattern+"{$}"]); f.May(p.role) && f.inScope(entry.Path) {
			entry.Current = entry.Path == f.page.entry()
			out = append(out, entry)
		}
	}
	return out
}

// inScope hides the entries whose routes the API refuses to a visitor with device groups.
func (f *frame) inScope(path string) bool {
	return !f.who.Scope.HasGroups() || slices.Contains(teamEntries, path)
}

var teamEntries = []string{"/devices", "/dashboards", "/explore", "/quarantine", "/alerts", "/rules", "/notifications"}

// MayChangeShared reports whether the visitor may change things that belong to no device group, such as dashboards.
func (v *visit) MayChangeShared() bool { return v.May(rbac.Operator) && !v.Limited() }

// MayManage reports whether the visitor may change attributes, rules and silences, at least within some groups.
func (v *visit) MayManage() bool {
	return v.May(rbac.Operator) && (!v.Limited() || v.who.Scope.Manages())
}

// Limited reports whether the visitor sees only some device groups.
func (v *visit) Limited() bool { return v.who.Scope.HasGroups() }
