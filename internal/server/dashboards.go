package server

import (
	"context"

	v1 "github.com/sluice-iot/sluice/api/v1"
	"github.com/sluice-iot/sluice/api/v1/rbac"
)

// Dashboards stores the dashboards of the console.
type Dashboards interface {
	// Dashboards lists them by name.
	Dashboards(ctx context.Context) ([]v1.Dashboard, error)
	// Dashboard returns one, or ErrNotFound.
	Dashboard(ctx context.Context, name string) (v1.Dashboard, error)
	// PutDashboard creates or replaces one. It returns ErrInvalid for an invalid panel, and ErrConflict for an
	// outdated revision or during an upgrade.
	PutDashboard(ctx context.Context, name string, req v1.DashboardRequest) (v1.Dashboard, error)
	// RemoveDashboard deletes one, or returns ErrNotFound.
	RemoveDashboard(ctx context.Context, name string) error
}

func (s *Server) dashboardRoutes() {
	d := s.backend.Dashboards
	if d == nil {
		return
	}
	d = scopedDashboards{d}
	c := collection{Server: s, path: "/api/v1/dashboards", noun: "dashboard", kind: "dashboard", role: rbac.Operator}
	listRoute(c, "List the console's dashboards", d.Dashboards, func(l []v1.Dashboard) v1.DashboardList { return v1.DashboardList{Dashboards: l} })
	getRoute(c, d.Dashboard)
	setRoute(c, "Create or replace a dashboard", "", d.PutDashboard)
	deleteRoute(c, "Delete a dashboard", d.RemoveDashboard)
}
