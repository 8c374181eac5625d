package dashboard

import (
	"strconv"

	v1 "github.com/sluice-iot/sluice/api/v1"
	"github.com/sluice-iot/sluice/api/v1/rbac"
	"github.com/sluice-iot/sluice/internal/features/fleet"
	"github.com/sluice-iot/sluice/internal/httpapi"
)

type routes struct {
	*httpapi.Server
	service Service
	devices *fleet.Service
}

// AddRoutes adds the routes of dashboards to a server.
func AddRoutes(server *httpapi.Server, service Service, devices *fleet.Service) {
	s := &routes{Server: server, service: service, devices: devices}
	s.dashboardRoutes()

	s.Admit(httpapi.Reading(httpapi.ByHandler), "GET", "/api/v1/dashboards", "/api/v1/dashboards/{name}")
	s.Redact(httpapi.Redaction{Role: rbac.Operator}, "/api/v1/dashboards", "/api/v1/dashboards/{name}")
	httpapi.AuditFields(server, func(r *v1.DashboardRequest) map[string]string {
		return map[string]string{"panels": strconv.Itoa(len(r.Panels))}
	})
}

func (s *routes) dashboardRoutes() {
	d := scopedDashboards{s.service, s.devices}
	c := httpapi.Collection{Server: s.Server, Path: "/api/v1/dashboards", Noun: "dashboard", Kind: "dashboard", Role: rbac.Operator}
	httpapi.ListRoute(c, "List the console's dashboards", d.Dashboards, func(l []v1.Dashboard) v1.DashboardList { return v1.DashboardList{Dashboards: l} })
	httpapi.GetRoute(c, d.Dashboard)
	httpapi.SetRoute(c, "Create or replace a dashboard", "", d.PutDashboard)
	httpapi.DeleteRoute(c, "Delete a dashboard", d.RemoveDashboard)
}
