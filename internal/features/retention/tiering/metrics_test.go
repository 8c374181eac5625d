package tiering

import (
	"context"
	"errors"
	"testing"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/sluice-iot/sluice/store/tier"
	"github.com/sluice-iot/sluice/telemetry"
)

type followerLog struct{ Catalogs }

func (followerLog) Led() []telemetry.ShardID { return nil }

type unreadableLog struct{ Catalogs }

func (unreadableLog) Catalog(context.Context, telemetry.ShardID) (*tier.Catalog, error) {
	return nil, errors.New("connection refused")
}

func TestGaugesFollowTheLeadership(t *testing.T) {
	t.Parallel()
	w := newWorld(t)
	w.live(3)
	w.after(2 * time.Hour)
	registry := prometheus.NewRegistry()
	worker := New(quiet, registry, w.cfg, w.replicas[0].worker.Deps)
	worker.now = w.replicas[0].worker.now
	wantRows := func(state string, want float64) {
		t.Helper()
		families, err := registry.Gather()
		check(t, err)
		gauges := map[string]float64{}
		for _, family := range families {
			gauges[family.GetName()] = family.GetMetric()[0].GetGauge().GetValue()
		}
		if got := gauges["sluice_tier_rows"]; got != want {
			t.Errorf("%s: %v rows, want %v", state, got, want)
		}
	}

	worker.round(t.Context())
	wantRows("leader", 3*dayRows)

	worker.Catalogs = followerLog{w.log}
	wantRows("former leader", 0)

	worker.Catalogs = unreadableLog{w.log}
	worker.round(t.Context())
	wantRows("unreadable catalog", 3*dayRows)
}
