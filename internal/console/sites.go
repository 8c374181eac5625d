package console

import (
	"slices"

	v1 "github.com/sluice-iot/sluice/api/v1"
	"github.com/sluice-iot/sluice/api/v1/rbac"
)

func sitePages() []page {
	return []page{
		{pattern: "GET /gateways", role: rbac.Viewer, title: "Gateways", handle: listSites},
		{pattern: "GET /gateways/{id}", role: rbac.Viewer, title: "Gateway", handle: showSite},
	}
}

// listSites puts the sites that need attention first.
func listSites(v *visit) (answer, error) {
	list, err := v.api.Sites(v.ctx())
	rank := func(s *v1.Site) int {
		return slices.Index([]bool{len(s.Alerts) > 0, s.State == v1.SiteOffline, len(s.Problems) > 0, true}, true)
	}
	slices.SortStableFunc(list, func(a, b v1.Site) int { return rank(&a) - rank(&b) })
	return view{template: "sites", data: list}, err
}

func showSite(v *visit) (answer, error) {
	s, err := v.api.Site(v.ctx(), v.r.PathValue("id"))
	return view{template: "site", data: s}, err
}
