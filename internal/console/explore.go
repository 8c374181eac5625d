package console

import (
	"net/http"
	"time"

	v1 "github.com/sluice-iot/sluice/api/v1"
	"github.com/sluice-iot/sluice/api/v1/rbac"
	"github.com/sluice-iot/sluice/internal/features/dashboard"
)

func explorePages() []page {
	return []page{
		{pattern: "GET /explore", role: rbac.Viewer, title: "Explore", handle: explore},
		{pattern: "GET /explore/lines", role: rbac.Viewer, handle: readLines, timeout: panelTimeout + time.Second},
		{pattern: "GET /explore/panel", role: rbac.Viewer, title: "Panel", handle: showPanel, timeout: panelTimeout + time.Second},
		{pattern: "GET /explore/download", role: rbac.Viewer, title: "Download", download: true, handle: downloadPanel},
	}
}

type explorer struct {
	Panel   panel
	PromQL  bool // the form is that for PromQL
	Valid   bool // there is something to plot
	Problem mistake
	Refusal string // why the panel was not saved

	Sensors    section[sensorChoices]
	Dashboards section[[]v1.Dashboard]
}

// Aggs lists the aggregates that can be chosen.
func (explorer) Aggs() []string { return dashboard.Aggs() }

func explore(v *visit) (answer, error) {
	e := readExplorer(v)
	if e.Problem.Message != "" {
		return view{template: "explore", data: e, status: http.StatusBadRequest}, nil
	}
	return view{template: "explore", data: e}, nil
}

func readExplorer(v *visit) (e explorer) {
	query := v.r.URL.Query()
	var err error
	if e.Panel, err = panelOf(query); err == nil && (e.Panel.PromQL != "" || len(e.Panel.Sensors) > 0) {
		_, err = validPanelOf(query)
		e.Valid = err == nil
	}
	e.PromQL = e.Panel.PromQL != "" || query.Get("mode") == "promql"
	together(
		func() {
			if !e.PromQL {
				e.Sensors.take(chooseSensors(v, &e.Panel))
			}
		},
		func() {
			if e.Valid && v.May(rbac.Operator) {
				e.Dashboards.take(v.api.Dashboards(v.ctx()))
			}
		})
	if err != nil {
		e.Problem, e.Sensors.Problem = mistakeIn(e.Panel.PromQL+e.Panel.Where, detail(err)), ""
	}
	return e
}
