package servercmd

import (
	"context"
	"fmt"
	"slices"

	v1 "github.com/sluice-iot/sluice/api/v1"
	"github.com/sluice-iot/sluice/internal/dev/devcluster"
	"github.com/sluice-iot/sluice/internal/dev/simulate"
)

var demoSites = []string{"Berlin", "Lisbon", "Oslo", "Turin"}

// demoRule fires at any time of day: simulated batteries start between 30 and 100 percent.
var demoRule = v1.RuleDefinition{Condition: "battery < 33", For: "10s", Clear: "battery > 40", Devices: `id like "sim-*"`}

func demoDashboard() v1.DashboardRequest {
	values := []v1.Panel{
		{Title: "Devices reporting", Type: v1.PanelValue, PromQL: "count(temperature)"},
		{Title: "Average temperature", Type: v1.PanelValue, PromQL: "avg(temperature)", Unit: "°C"},
		{Title: "Average humidity", Type: v1.PanelValue, PromQL: "avg(humidity)", Unit: "%"},
		{Title: "Lowest battery", Type: v1.PanelValue, PromQL: "min(battery)", Unit: "%"},
	}
	details := []v1.Panel{
		{Title: "Devices with a low battery", Type: v1.PanelTable, Sensors: []string{"battery", "temperature"}, Where: "battery < 35"},
		{
			Title: "Temperature rising (1) or falling (0)", Type: v1.PanelTimeline, Period: "5m",
			PromQL: `deriv(temperature{device_id=~"sim-0000[0-7]"}[1m]) > bool 0`,
		},
	}
	return v1.DashboardRequest{
		Revision: new(uint64(0)), Variables: []string{"site"}, Panels: slices.Concat(values, simulate.DemoPanels(), details),
	}
}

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
	if _, err := cl.PutDashboard(ctx, "Demo", demoDashboard()); err != nil {
		return fmt.Errorf("create dashboard: %w", err)
	}
	if _, err := cl.SetRule(ctx, "demo-low-battery", demoRule); err != nil {
		return fmt.Errorf("create rule: %w", err)
	}
	return nil
}
