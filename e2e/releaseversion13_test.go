package e2e

import (
	"encoding/json"
	"testing"

	v1 "github.com/sluice-iot/sluice/api/v1"
	"github.com/sluice-iot/sluice/internal/dev/devcluster"
	"github.com/sluice-iot/sluice/internal/testing/testenv"
)

const version13Settings = `
{kind: view, name: vats, spec: {columns: [{sensor: brine}, {attribute: site}]}}
---
{kind: rule, name: briny, spec: {condition: brine > 50}}
---
{kind: sensor, name: rssi, spec: {sensor: rssi, from_metadata: true}}
---
{kind: rate-limit, name: chatty, spec: {client: chatty, messages_per_second: 2}}
---
{kind: block, name: stray, spec: {client: stray, until: "2099-01-01T00:00:00Z", reason: misconfigured}}
---
{kind: cleanup, spec: {waiting_executions: 30d, expired_tokens: 30d}}
---
{kind: dashboard, name: cellar, spec: {panels: [{title: Vats, sensors: [brine, rssi], width: full, thresholds: {warning_above: 50}, right_axis: [rssi]}]}}
`

// makeVersion13 leaves the settings of level 22, the anomaly of a fault, and a muted rule.
func makeVersion13(t *testing.T, n *devcluster.Node) {
	t.Helper()
	o := operatorAt{t: t, node: n}
	o.run(0, "", "anomalies end-after 30d")
	o.run(0, "", "anomalies range brine --min=0 --max=100")
	o.run(0, version13Settings, "apply --owner cellar --confirm -f -")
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
	post(t, n, `{"device_id":"vat","sensors":{"brine":999},"metadata":{"rssi":-71}}`)
	eventuallyPrints(t, n, "query vat --sensor rssi", "-71")
	if after := o.run(0, "", anomalies); after != before {
		t.Errorf("the same fault has changed the anomaly from %s to %s", before, after)
	}
}
