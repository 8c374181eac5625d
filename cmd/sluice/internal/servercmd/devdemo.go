package servercmd

import (
	"context"
	"fmt"

	v1 "github.com/sluice-iot/sluice/api/v1"
	"github.com/sluice-iot/sluice/bench/devcluster"
	"github.com/sluice-iot/sluice/bench/simulate"
)

var demoSites = []string{"Berlin", "Lisbon", "Oslo", "Turin"}

// demoRule fires at any time of day: simulated batteries start between 30 and 100 percent.
var demoRule = v1.HealthRuleRequest{Where: "battery < 33", For: "10s", Clear: "battery > 40", Devices: `id like "sim-*"`}

// seedDemo adds a dashboard and a rule for the simulated devices. It leaves a cluster that already has devices alone, so that
// the user's changes and deletions last.
func seedDemo(ctx context.Context, n *devcluster.NodeInfo) error {
	cl, err := n.Client()
	if err != nil {
		return err
	}
	defer cl.Close()
	for _, err := range cl.Devices(ctx, "") {
		return err
	}
	if _, err := cl.PutDashboard(ctx, "Demo", v1.DashboardRequest{Revision: new(uint64(0)), Panels: simulate.DemoPanels()}); err != nil {
		return fmt.Errorf("create dashboard: %w", err)
	}
	if err := cl.PutHealthRule(ctx, "demo-low-battery", demoRule); err != nil {
		return fmt.Errorf("create rule: %w", err)
	}
	return nil
}
