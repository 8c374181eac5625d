package console

import (
	"net/http"
	"slices"
	"strings"
	"time"

	"github.com/sluice-iot/sluice/api/v1/rbac"
)

// pages lists them all.
func pages() []page {
	return slices.Concat(
		loginPages(),
		overviewPages(),
		dashboardPages(),
		explorePages(),
		devicePages(),
		addDevicePages(),
		clientPages(),
		messagePages(),
		diagnosisPages(),
		rulePages(),
		modelPages(),
		sitePages(),
		alertPages(),
		quarantinePages(),
		notificationPages(),
		deadLetterPages(),
		jobPages(),
		auditPages(),
		settingPages(),
		searchPages(),
	)
}

// page is an address of the console.
type page struct {
	pattern string    // of http.ServeMux, with its method
	role    rbac.Role // without it a visitor sees the login
	title   string    // "" for data that a script asks for
	section string    // path of the entry of the navigation that it belongs to, if not its own first segment
	handle  func(*visit) (answer, error)

	download bool // a file, which has no time limit and no frame

	timeout time.Duration // if longer than visitMax
}

func (p *page) path() string {
	_, path, _ := strings.Cut(p.pattern, " ")
	return strings.TrimSuffix(path, "{$}")
}

func firstSegment(path string) string {
	first, _, _ := strings.Cut(strings.TrimLeft(path, "/"), "/")
	return first
}

func (c *Console) add(p page) {
	c.pages[p.pattern] = &p
	c.mux.Handle(p.pattern, c.handler(&p))
}

// unknownPage says what there is in place of an address that does not exist.
var unknownPage = page{role: rbac.Anybody, title: "Page not found", handle: func(v *visit) (answer, error) {
	data := struct {
		Path, Meant string
		Pages       []link
	}{Path: v.r.URL.Path, Meant: v.console.meant(v.r.URL.EscapedPath())}
	for _, group := range menu {
		data.Pages = append(data.Pages, group.entries...)
	}
	return view{template: "unknown", status: http.StatusNotFound, data: data}, nil
}}

// meant is the page that a path comes close to, "" if there is none: /Device/d1/ is /devices/d1.
func (c *Console) meant(path string) string {
	const alike = 3 // letters at the beginning; those of all sections differ
	first := firstSegment(path)
	rest := strings.TrimRight(strings.TrimPrefix(strings.TrimLeft(path, "/"), first), "/")
	for _, p := range c.pages {
		section := firstSegment(p.path())
		if p.pattern != "GET /"+section || p.title == "" || len(first) < alike || !strings.HasPrefix(section, strings.ToLower(first[:alike])) {
			continue
		}
		if probe, err := http.NewRequest(http.MethodGet, "/"+section+rest, nil); err == nil {
			if _, pattern := c.mux.Handler(probe); pattern != "" {
				return "/" + section + rest
			}
		}
		return "/" + section
	}
	return ""
}
