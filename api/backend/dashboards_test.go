package backend

import (
	"errors"
	"testing"

	v1 "github.com/sluice-iot/sluice/api/v1"
	"github.com/sluice-iot/sluice/cluster/meta"
	"github.com/sluice-iot/sluice/internal/lib/feature"
)

func TestFieldsThatVersion12WouldDropAreRefusedDuringAnUpgrade(t *testing.T) {
	boards := dashboards{&Backend{Deps: Deps{Meta: fixedMeta{&meta.State{Feature: feature.Version12}}}}}
	for _, p := range []v1.Panel{
		{Width: "full"},
		{Height: "small"},
		{Thresholds: v1.PanelThresholds{CriticalBelow: new(0.0)}},
		{RightAxis: []string{"t"}},
	} {
		if _, err := boards.PutDashboard(t.Context(), "d", v1.DashboardRequest{Panels: []v1.Panel{p}}); !errors.Is(err, v1.ErrConflict) {
			t.Errorf("%+v: got %v, want a refusal", p, err)
		}
	}
}
