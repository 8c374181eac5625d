package console

import (
	"errors"
	"net/http"
	"net/url"
	"slices"
	"strconv"
	"strings"

	v1 "github.com/sluice-iot/sluice/api/v1"
	"github.com/sluice-iot/sluice/api/v1/rbac"
	"github.com/sluice-iot/sluice/internal/features/dashboard"
)

func dashboardPages() []page {
	return []page{
		{pattern: "GET /dashboards", role: rbac.Viewer, title: "Dashboards", handle: showDashboard},
		{pattern: "GET /dashboards/{name}", role: rbac.Viewer, title: "Dashboards", handle: showDashboard},
		{pattern: "POST /dashboards", role: rbac.Operator, title: "Dashboards", handle: addToDashboards},
		{pattern: "POST /dashboards/{name}", role: rbac.Operator, title: "Dashboards", handle: changeDashboard},
	}
}

type dashboardPage struct {
	All       []v1.Dashboard
	Shown     v1.Dashboard // without a name if there is none
	Panels    []shownPanel
	Variables []variable
	Problem   string // with the time range, which is then not applied

	Creating bool   // the form for a new dashboard is shown
	NewName  string // as it was typed
	Refusal  string
}

type shownPanel struct {
	panel        // with the period and variables of the page
	Edit  string // URL
}

func dashboardPath(name string) string { return "/dashboards/" + url.PathEscape(name) }

// showDashboard shows the named dashboard, or the first.
func showDashboard(v *visit) (answer, error) {
	all, err := v.api.Dashboards(v.ctx())
	if err != nil {
		return nil, err
	}
	name := v.r.PathValue("name")
	data := dashboardPage{All: all}
	if v.r.URL.Query().Has("new") && v.May(rbac.Operator) {
		data.Creating = true
		return view{template: "dashboards", data: data}, nil
	}
	status := http.StatusOK
	chosen, err := chosenRange(v.r.URL.Query(), "")
	if err != nil {
		status = http.StatusBadRequest
		data.Problem = detail(err)
		chosen = timeRange{}
	}
	if i := slices.IndexFunc(all, func(d v1.Dashboard) bool { return d.Name == name || name == "" }); i >= 0 {
		data.Shown = all[i]
	} else if name != "" {
		return nil, failure(http.StatusNotFound, "Dashboard %.80q does not exist. See the Dashboards page.", name)
	}
	data.Variables = readVariables(v, data.Shown.Variables)
	for i, saved := range data.Shown.Panels {
		p := panel{saved}
		edit := p.URL("/explore", "dashboard", data.Shown.Name, "revision", strconv.FormatUint(data.Shown.Revision, 10), "panel", strconv.Itoa(i), "title", p.Title)
		chosen.applyTo(&p)
		if err := p.narrow(data.Variables); err != nil {
			return nil, err
		}
		data.Panels = append(data.Panels, shownPanel{p, edit})
	}
	return view{template: "dashboards", title: data.Shown.Name, status: status, data: data}, nil
}

// addToDashboards creates a dashboard or saves a panel. After invalid input, it shows the form again with that input.
func addToDashboards(v *visit) (answer, error) {
	form := v.r.PostForm
	if form.Get("do") == "create" {
		return createDashboard(v, strings.TrimSpace(form.Get("name")))
	}
	query, err := url.ParseQuery(form.Get("query"))
	if err != nil {
		return nil, failure(http.StatusBadRequest, "nothing was saved: invalid query (%v)", err)
	}
	saved, err := savePanel(v, query)
	if err == nil || problemOf(err).Status != http.StatusBadRequest {
		return saved, err
	}
	for _, name := range []string{"dashboard", "title", "revision", "panel"} {
		query.Set(name, form.Get(name))
	}
	v.r.URL = &url.URL{Path: "/explore", RawQuery: query.Encode()}
	e := readExplorer(v)
	e.Refusal = detail(err)
	return view{template: "explore", title: "Explore", status: http.StatusBadRequest, data: e}, nil
}

func createDashboard(v *visit, name string) (answer, error) {
	err := dashboard.CheckName(name)
	if err != nil {
		err = failure(http.StatusBadRequest, "%v", err)
	} else if _, err = v.api.Dashboard(v.ctx(), name); err == nil {
		err = failure(http.StatusConflict, "dashboard %q exists already: choose another name", name)
	} else if errors.Is(err, v1.ErrNotFound) {
		_, err = v.api.PutDashboard(v.ctx(), name, v1.DashboardRequest{Revision: new(uint64(0))})
	}
	if err == nil {
		return seeOther{to: dashboardPath(name), notice: "Dashboard created."}, nil
	}
	status := problemOf(err).Status
	if status != http.StatusBadRequest && status != http.StatusConflict {
		return nil, err
	}
	return view{template: "dashboards", status: status, data: dashboardPage{Creating: true, NewName: name, Refusal: detail(err)}}, nil
}

// savePanel adds the query of the Explore page to a dashboard, which it creates if necessary, or replaces a panel.
func savePanel(v *visit, query url.Values) (answer, error) {
	form := v.r.PostForm
	p, err := validPanelOf(query)
	if err != nil {
		return nil, err
	}
	p.Title = strings.TrimSpace(form.Get("title"))
	name := strings.TrimSpace(form.Get("dashboard"))
	if err := dashboard.CheckName(name); err != nil {
		return nil, failure(http.StatusBadRequest, "%v", err)
	}
	if form.Has("panel") {
		return editPanels(v, name, "Panel saved.", func(panels []v1.Panel, i int) []v1.Panel { return slices.Replace(panels, i, i+1, p.Panel) })
	}
	d, err := v.api.Dashboard(v.ctx(), name)
	if err != nil && !errors.Is(err, v1.ErrNotFound) {
		return nil, err
	}
	d.Panels = append(d.Panels, p.Panel)
	return putDashboard(v, name, &d, "Panel added.")
}

func putDashboard(v *visit, name string, d *v1.Dashboard, notice string) (answer, error) {
	_, err := v.api.PutDashboard(v.ctx(), name, v1.DashboardRequest{Revision: &d.Revision, Panels: d.Panels, Variables: d.Variables})
	return seeOther{to: dashboardPath(name) + querySuffix(v), notice: notice}, err
}

func changeDashboard(v *visit) (answer, error) {
	name := v.r.PathValue("name")
	switch act := v.r.PostForm.Get("do"); act {
	case "delete":
		return seeOther{to: "/dashboards", notice: "Dashboard " + name + " was deleted."}, v.api.RemoveDashboard(v.ctx(), name)
	case "variables":
		return saveVariables(v, name)
	case "remove":
		return editPanels(v, name, "Panel removed.", func(panels []v1.Panel, i int) []v1.Panel { return slices.Delete(panels, i, i+1) })
	case "up":
		return editPanels(v, name, "", func(panels []v1.Panel, i int) []v1.Panel {
			slices.Reverse(panels[max(i-1, 0) : i+1])
			return panels
		})
	case "resize":
		return editPanels(v, name, "", func(panels []v1.Panel, i int) []v1.Panel {
			panels[i].Width = v.r.PostForm.Get("width")
			panels[i].Height = v.r.PostForm.Get("height")
			return panels
		})
	default:
		return nil, unknownAct(act, "up, resize, remove, variables or delete")
	}
}

// editPanels changes the panel that the form names by its index, unless the dashboard has changed since the form was shown.
func editPanels(v *visit, name, notice string, edit func(panels []v1.Panel, i int) []v1.Panel) (answer, error) {
	d, err := v.api.Dashboard(v.ctx(), name)
	if err != nil {
		return nil, err
	}
	i, err := strconv.Atoi(v.r.PostForm.Get("panel"))
	if err != nil || i < 0 || i >= len(d.Panels) || v.r.PostForm.Get("revision") != strconv.FormatUint(d.Revision, 10) {
		return nil, failure(http.StatusConflict, "nothing was done: dashboard %q has changed since you opened it; reload it and retry", name)
	}
	d.Panels = edit(d.Panels, i)
	return putDashboard(v, name, &d, notice)
}
