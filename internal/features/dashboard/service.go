package dashboard

import (
	"context"
	"fmt"
	"maps"
	"slices"

	v1 "github.com/sluice-iot/sluice/api/v1"
	"github.com/sluice-iot/sluice/cluster/settings"
	"github.com/sluice-iot/sluice/internal/control/coordinator"
)

// DashboardSettings is the kind of settings that holds dashboards. They are decoded on request, so a node has nothing to apply.
func DashboardSettings() settings.Kind {
	return settings.Kind{
		Name: Kind, Max: Max, BytesMax: BytesMax, Check: Check,
		Use: func(map[string]string) error { return nil },
	}
}

// Service stores dashboards in the settings of the cluster.
type Service struct{ *coordinator.Coordinator }

// Dashboards returns all dashboards.
func (b Service) Dashboards(ctx context.Context) (out []v1.Dashboard, _ error) {
	texts := b.Documents.Texts(ctx, Kind)
	for _, name := range slices.Sorted(maps.Keys(texts)) {
		d, err := Decode(name, texts[name])
		if err != nil {
			return nil, err
		}
		out = append(out, d)
	}
	return out, nil
}

// Dashboard returns one dashboard.
func (b Service) Dashboard(ctx context.Context, name string) (v1.Dashboard, error) {
	text, ok := b.Documents.Texts(ctx, Kind)[name]
	if !ok {
		return v1.Dashboard{}, dashboardNotFound(name)
	}
	return Decode(name, text)
}

// PutDashboard creates or replaces a dashboard.
func (b Service) PutDashboard(ctx context.Context, name string, req v1.DashboardRequest) (v1.Dashboard, error) {
	d := v1.Dashboard{Name: name, Panels: req.Panels, Variables: req.Variables}
	err := b.Documents.Change(ctx, Kind, name, func(old string) (string, error) {
		current, _ := Decode(name, old) // revision 0 if there is none
		d.Revision = current.Revision
		if same, err := Encode(&d); err == nil && same == old { // a retry
			return old, nil
		}
		if req.Revision != nil && *req.Revision != current.Revision {
			return "", coordinator.WithKind(fmt.Errorf("dashboard %q was changed by another request and is at revision %d, not %d: reload it and retry", name, current.Revision, *req.Revision), v1.ErrConflict)
		}
		d.Revision++
		return Encode(&d)
	})
	return d, coordinator.AsInvalid(err)
}

// RemoveDashboard deletes a dashboard.
func (b Service) RemoveDashboard(ctx context.Context, name string) error {
	return b.Documents.Change(ctx, Kind, name, coordinator.RemoveOr(dashboardNotFound(name)))
}

func dashboardNotFound(name string) error {
	return coordinator.WithKind(fmt.Errorf("dashboard %.80q not found", name), v1.ErrNotFound)
}
