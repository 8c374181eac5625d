package e2e

import (
	"encoding/json"
	"testing"

	v1 "github.com/sluice-iot/sluice/api/v1"
	"github.com/sluice-iot/sluice/bench/devcluster"
	"github.com/sluice-iot/sluice/internal/testing/testenv"
)

const version13Settings = `
{kind: view, name: vats, spec: {columns: [{sensor: brine}, {attribute: site}]}}
---
{kind: rule, name: briny, spec: {condition: brine > 50}}
`

// makeVersion13 leaves the settings of level 22, the anomaly of a fault, and a muted rule.
func makeVersion13(t *testing.T, n *devcluster.Node) {
	t.Helper()
	o := operatorAt{t: t, node: n}
	o.run(0, "", "anomalies end-after 30d")
	o.run(0, "", "anomalies range brine --min=0 --max=100")
	o.run(0, version13Settings, "apply --owner cellar -f -")
	var alert v1.Alert
	testenv.Eventually(t, "the rule alerts", func() bool {
		post(t, n, `{"device_id":"vat","sensors":{"brine":999}}`)
		return json.Unmarshal([]byte(stdoutOf(t, n, "alert", "list", "--open", "--rule", "briny", "--json")), &alert) == nil
	})
	o.run(0, "", "alert normal "+alert.ID)
}

// wantVersion13 checks the data of makeVersion13.
func wantVersion13(t *testing.T, n *devcluster.Node) {
	t.Helper()
	o := operatorAt{t: t, node: n}
	o.run(0, version13Settings, "apply --owner cellar --check -f -")
	o.run(0, "", "anomalies end-after", "steady for 30d")
	eventuallyPrints(t, n, "rule list --json", "muted_devices", "vat")

	const anomalies = "alert list --open --sensor brine --kind detector --json"
	before := o.run(0, "", anomalies, "vat")
	post(t, n, `{"device_id":"vat","sensors":{"brine":999}}`)
	if after := o.run(0, "", anomalies); after != before {
		t.Errorf("the same fault has changed the anomaly from %s to %s", before, after)
	}
}
