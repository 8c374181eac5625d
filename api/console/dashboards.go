package console

import (
	"errors"
	"net/http"
	"net/url"
	"slices"
	"strconv"
	"strings"

	"github.com/sluice-iot/sluice/api/internal/dashboard"
	v1 "github.com/sluice-iot/sluice/api/v1"
	"github.com/sluice-iot/sluice/auth"
)

func dashboardPages() []page {
	return []page{
		{pattern: "GET /dashboards", role: auth.Viewer, title: "Dashboards", handle: showDashboard},
		{pattern: "GET /dashboards/{name}", role: auth.Viewer, title: "Dashboards", handle: showDashboard},
		{pattern: "POST /dashboards", role: auth.Operator, title: "Dashboards", handle: savePanel},
		{pattern: "POST /dashboards/{name}", role: auth.Operator, title: "Dashboards", handle: changeDashboard},
	}
}

type dashboardPage struct {
	All       []v1.Dashboard
	Shown     v1.Dashboard // without a name if there is none
	Panels    []shownPanel
	Periods   []string
	Variables []variable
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
	name, period := v.r.PathValue("name"), v.r.URL.Query().Get("period")
	data := dashboardPage{All: all, Periods: panelPeriods}
	if i := slices.IndexFunc(all, func(d v1.Dashboard) bool { return d.Name == name || name == "" }); i >= 0 {
		data.Shown = all[i]
	} else if name != "" {
		return nil, failure(http.StatusNotFound, "Dashboard %.80q does not exist. See the Dashboards page.", name)
	}
	data.Variables = readVariables(v, data.Shown.Variables)
	for i, saved := range data.Shown.Panels {
		p := panel{saved}
		edit := p.URL("/explore", "dashboard", data.Shown.Name, "revision", strconv.FormatUint(data.Shown.Revision, 10), "panel", strconv.Itoa(i), "title", p.Title)
		if period != "" {
			p.Period, p.From, p.To = period, nil, nil
		}
		if err := p.narrow(data.Variables); err != nil {
			return nil, err
		}
		data.Panels = append(data.Panels, shownPanel{p, edit})
	}
	return view{template: "dashboards", title: data.Shown.Name, data: data}, nil
}

// savePanel adds the query of the Explore page to a dashboard, which it creates if necessary, or replaces a panel.
func savePanel(v *visit) (answer, error) {
	form := v.r.PostForm
	query, err := url.ParseQuery(form.Get("query"))
	if err != nil {
		return nil, failure(http.StatusBadRequest, "nothing was saved: invalid query (%v)", err)
	}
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
	default:
		return nil, unknownAct(act, "up, remove, variables or delete")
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
