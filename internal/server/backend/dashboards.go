package backend

import (
	"context"
	"fmt"
	"maps"
	"slices"

	v1 "github.com/sluice-iot/sluice/api/v1"
	"github.com/sluice-iot/sluice/cluster/settings"
	"github.com/sluice-iot/sluice/internal/server/dashboard"
)

// DashboardSettings is the kind of settings that holds dashboards. They are decoded on request, so a node has nothing to apply.
func DashboardSettings() settings.Kind {
	return settings.Kind{
		Name: dashboard.Kind, Max: dashboard.Max, BytesMax: dashboard.BytesMax, Check: dashboard.Check,
		Use: func(map[string]string) error { return nil },
	}
}

// dashboards implements api.Dashboards.
type dashboards struct{ *Backend }

func (b dashboards) Dashboards(ctx context.Context) (out []v1.Dashboard, _ error) {
	texts := b.Documents.Texts(ctx, dashboard.Kind)
	for _, name := range slices.Sorted(maps.Keys(texts)) {
		d, err := dashboard.Decode(name, texts[name])
		if err != nil {
			return nil, err
		}
		out = append(out, d)
	}
	return out, nil
}

func (b dashboards) Dashboard(ctx context.Context, name string) (v1.Dashboard, error) {
	text, ok := b.Documents.Texts(ctx, dashboard.Kind)[name]
	if !ok {
		return v1.Dashboard{}, dashboardNotFound(name)
	}
	return dashboard.Decode(name, text)
}

func (b dashboards) PutDashboard(ctx context.Context, name string, req v1.DashboardRequest) (v1.Dashboard, error) {
	d := v1.Dashboard{Name: name, Panels: req.Panels, Variables: req.Variables}
	err := b.Documents.Change(ctx, dashboard.Kind, name, func(old string) (string, error) {
		current, _ := dashboard.Decode(name, old) // revision 0 if there is none
		d.Revision = current.Revision
		if same, err := dashboard.Encode(&d); err == nil && same == old { // a retry
			return old, nil
		}
		if req.Revision != nil && *req.Revision != current.Revision {
			return "", kindError{fmt.Errorf("dashboard %q was changed by another request and is at revision %d, not %d: reload it and retry", name, current.Revision, *req.Revision), v1.ErrConflict}
		}
		d.Revision++
		return dashboard.Encode(&d)
	})
	return d, refused(err)
}

func (b dashboards) RemoveDashboard(ctx context.Context, name string) error {
	return b.Documents.Change(ctx, dashboard.Kind, name, remove(dashboardNotFound(name)))
}

func dashboardNotFound(name string) error {
	return kindError{fmt.Errorf("dashboard %.80q not found", name), v1.ErrNotFound}
}
