package e2e

import (
	"testing"

	"github.com/sluice-iot/sluice/internal/features/apply/kinds"
	"github.com/sluice-iot/sluice/internal/testing/testcluster"
)

// TestEverySettingAppliesToTheNextMessage changes each kind that shards copy through one node, and at once uses it through another.
func TestEverySettingAppliesToTheNextMessage(t *testing.T) {
	testcluster.Simulate(t, testEverySettingAppliesToTheNextMessage)
}

func testEverySettingAppliesToTheNextMessage(t *testing.T) {
	nodes := testcluster.Start(t, quickRetention).Nodes()
	cases := map[string]func(writer, reader operatorAt){
		"hold": nil, // only a restore or a rollback begins one: see hold_test.go
		"rules": func(writer, reader operatorAt) {
			writer.run(0, "{kind: rule, name: hot, spec: {condition: heat > 50}}", "apply -f -")
			post(reader.t, reader.node, `{"device_id":"oven","sensors":{"heat":60}}`)
			eventuallyPrints(reader.t, reader.node, "alert list", "oven", "hot")
		},
		"detectors": func(writer, reader operatorAt) {
			writer.run(0, "", "anomalies range celsius --min=-40 --max=125")
			post(reader.t, reader.node, `{"device_id":"probe","sensors":{"celsius":3000}}`)
			eventuallyPrints(reader.t, reader.node, "alert list", "probe")
		},
		"declarations": func(writer, reader operatorAt) {
			writer.run(0, "{kind: sensor, name: level, spec: {sensor: level, max: 100}}", "apply -f -")
			post(reader.t, reader.node, `{"device_id":"tank","sensors":{"level":3000}}`)
			eventuallyPrints(reader.t, reader.node, "alert list", "tank")
		},
		"retention": func(writer, reader operatorAt) {
			writer.run(0, "", "group add north r0")
			(&expiring{reader.t, reader.node}).publish()
			writer.run(0, "{kind: retention, spec: {rules: [{sensor: v, keep: 30d}, {group: north, keep: forever}]}}", "apply -f - --confirm")
			reader.run(0, "", "group remove north r0")
			eventuallyPrints(reader.t, reader.node, "retention list", "devices: 1, with 36 readings")
		},
	}
	for _, kind := range kinds.ShardCopies() {
		run, listed := cases[kind.Name]
		if !listed {
			t.Errorf("add a case for %s", kind.Name)
		}
		if run != nil {
			t.Run(kind.Name, func(t *testing.T) { run(operatorAt{t: t, node: nodes[0]}, operatorAt{t: t, node: nodes[1]}) })
		}
	}
}
