package console

import (
	"cmp"
	"net/url"
	"slices"
	"strings"
	"time"

	v1 "github.com/sluice-iot/sluice/api/v1"
	"github.com/sluice-iot/sluice/api/v1/rbac"
)

const (
	// settingsPerKind is the length of a kind's list on the page of all kinds.
	settingsPerKind = 8
	// kindTimeout keeps the groups of a large fleet, which are read from all devices, from delaying the other kinds.
	kindTimeout = 10 * time.Second
)

func settingPages() []page {
	return []page{
		{pattern: "GET /settings", role: rbac.Viewer, title: "Settings", handle: listSettings},
		{pattern: "GET /settings/edit", role: rbac.Viewer, title: "Setting", handle: editSetting},
		{pattern: "POST /settings/edit", role: rbac.Operator, title: "Setting", handle: changeSetting, timeout: 2 * visitMax}, // a review and a change
	}
}

func settingPath(kind, name string) string {
	return "/settings/edit?" + url.Values{"kind": {kind}, "name": {name}}.Encode()
}

// kindList has the settings of a kind, without their specs.
type kindList struct {
	v1.SettingKind
	Settings []v1.Setting
	Total    int
	Problem  string
}

// readKinds lists the settings whose kind, name or owner contains a text. only selects one kind.
func readKinds(v *visit, only, search string, limit time.Duration) ([]kindList, error) {
	kinds, err := v.api.SettingKinds(v.ctx())
	var lists []kindList
	for _, k := range kinds {
		if only == "" || k.Name == only {
			lists = append(lists, kindList{SettingKind: k})
		}
	}
	for i := range lists { // one at a time, because a node serves only a few reads at once
		lists[i].read(v, strings.ToLower(search), limit)
	}
	slices.SortFunc(lists, func(a, b kindList) int { return cmp.Compare(a.Name, b.Name) })
	return lists, err
}

func (l *kindList) read(v *visit, search string, limit time.Duration) {
	if !v.May(l.ReadRole) { // a refusal would be in the audit log
		l.Problem = "requires the role " + string(l.ReadRole)
		return
	}
	list, err := getWithin[v1.SettingList](v, limit, "/api/v1/settings/"+url.PathEscape(l.Name), nil)
	l.Problem = detail(err)
	for _, s := range list.Settings {
		if strings.Contains(strings.ToLower(s.Kind+" "+s.Name+" "+strings.Join(s.Owners, " ")), search) {
			s.Spec = nil
			l.Settings = append(l.Settings, s)
		}
	}
	l.Total = len(l.Settings)
}

type settingsPage struct {
	Used, Unused []kindList
	Next         string
}

func listSettings(v *visit) (answer, error) {
	query := v.r.URL.Query()
	only, search := query.Get("kind"), strings.TrimSpace(query.Get("q"))
	lists, err := readKinds(v, only, search, kindTimeout)
	if err != nil {
		return nil, err
	}
	var data settingsPage
	for _, l := range lists {
		shown := settingsPerKind
		if only != "" {
			shown = rowsMax
			l.Settings = slices.DeleteFunc(l.Settings, func(s v1.Setting) bool { return s.Name <= query.Get("cursor") })
			if len(l.Settings) > shown {
				data.Next = l.Settings[shown-1].Name
			}
		}
		l.Settings = l.Settings[:min(len(l.Settings), shown)]
		switch {
		case l.Total > 0 || l.Problem != "" && v.May(l.ReadRole):
			data.Used = append(data.Used, l)
		case strings.Contains(strings.ToLower(l.Name+" "+l.Description), strings.ToLower(search)):
			data.Unused = append(data.Unused, l)
		}
	}
	return view{template: "settings", data: data}, nil
}

// MayEdit reports whether the visitor may change the settings of a kind.
func (v *visit) MayEdit(k v1.SettingKind) bool { return v.May(k.Role) && v.who.Scope == nil }
