package e2e

import (
	"fmt"
	"strings"
	"testing"
	"time"

	v1 "github.com/sluice-iot/sluice/api/v1"
	"github.com/sluice-iot/sluice/internal/dev/devcluster"
)

// releaseSettings ends with a rule that makeVersion11 renames.
const releaseSettings = `
{kind: sensor, name: water, spec: {sensor: litres, type: resetting_counter, error_codes: [-1]}}
---
{kind: sensor, name: programs, spec: {sensor: wash_program, type: state}}
---
{kind: group, name: laundry, spec: {devices: [washer]}}
---
{kind: dashboard, name: water, spec: {panels: [{title: Water, type: bars, sensors: [litres], agg: increase, step: 1d, period: 168h}]}}
---
{kind: rule, name: lid-open, spec: {condition: 'lid != "ON"'}}
---
{kind: rule, name: dear, spec: {condition: price > 50}}
---
{kind: rule, name: no-soap, spec: {condition: age(soap) > 20d}}
---
{kind: rule, name: drum-hot, renamed_from: drum-warm, spec: {condition: drum.celsius > 90}}
`

// makeVersion11 leaves owned settings, sensor declarations, a limited token, and the alerts and rollups of level 20.
func makeVersion11(t *testing.T, n *devcluster.Node) {
	t.Helper()
	o := operatorAt{t: t, node: n}
	o.run(0, strings.Replace(releaseSettings, "drum-hot, renamed_from: ", "", 1), "apply --owner plant -f -")
	o.run(0, "", "group add laundry press-3")
	o.run(0, "", "token create laundry-team --role operator --allow read,alerts --group laundry")
	o.run(0, "", "mapping set --ready chirpstack")
	makePieces(t, n)

	o.run(0, "", "rule set removed soap>1")
	post(t, n, `{"device_id":"washer","sensors":{"lid":"OFF","price":20,"soap":3}}`)
	post(t, n, `{"device_id":"washer","sensors":{"soap":null}}`)
	shadowHTTP(t, n, "POST", "/write?db=x", "drum,device_id=washer,side=left celsius=95\ndrum,device_id=washer,side=right celsius=96")
	o.run(0, "", "alert list --open --rule drum-warm --json", "left", "right")
	o.run(0, releaseSettings, "apply --owner plant -f -")
	o.run(0, "", "rule delete removed")
	post(t, n, fmt.Sprintf(`{"device_id":"washer","timestamp":%d,"sensors":{"price":80}}`, time.Now().Add(12*time.Hour).Unix()))

	// One finding uses up the ordinary half of the budget, and the other one is held.
	summary := time.Now().UTC().Add(12 * time.Hour).Format("15:04")
	o.run(0, "", "notify set webhook budgeted --device washer --kind external --interval 0s --anomaly-budget 2 --summary-at "+summary+" --to "+newRequestLog(t).URL)
	postFindings(t, clientOf(t, n), findingOf("washer", 1, 51), findingOf("washer", 2, 52))
	wantHeldFinding(t, n)
	wantPieces(t, n)
}

// makePieces lets an hour of numbers and texts expire. It has more readings than a piece keeps.
func makePieces(t *testing.T, n *devcluster.Node) {
	t.Helper()
	const message = `{"device_id":"washer","timestamp":"2026-01-01T00:%02d:00Z","backfill":true,"sensors":{"wash_kw":%d,"wash_program":%q,"litres":%d}}` + "\n"
	var lines strings.Builder
	for i, litres := range []int{0, 100, 390, 0, 200, 397, -1, 0, 100, 200, 300, 404} {
		fmt.Fprintf(&lines, message, 5*i, 12*i, []string{"soak", "spin", "rinse"}[i/4], litres)
	}
	post(t, n, lines.String())
	for _, sensor := range []string{"wash_program", "wash_kw"} {
		stdoutOf(t, n, "retention", "set", "--sensor", sensor, "--keep", "30d", "--confirm")
	}
	(&expiring{t, n}).awaitReadings("washer", "wash_kw", 0)
}

func wantPieces(t *testing.T, n *devcluster.Node) {
	t.Helper()
	const query = "query washer --from 2026-01-01T00:00:00Z --to 2026-01-01T01:00:00Z --step 1h --format csv "
	o := operatorAt{t: t, node: n}
	o.run(0, "", query+"--sensor wash_kw --agg integral", "wash_kw,66\n")
	o.run(0, "", query+"--sensor wash_program --agg duration:spin", "wash_program,1200\n")
	o.run(0, "", query+"--sensor litres --agg increase,count", "litres,1191,11\n")
}

func wantHeldFinding(t *testing.T, n *devcluster.Node) {
	t.Helper()
	(&notifying{T: t, via: n}).awaitStatus("budgeted", func(s *v1.ReceiverStatus) bool { return s.Held == 1 && s.Waiting == 0 })
}

// wantVersion11 checks the data of makeVersion11.
func wantVersion11(t *testing.T, n *devcluster.Node) {
	t.Helper()
	o := operatorAt{t: t, node: n}
	wantPieces(t, n)
	wantHeldFinding(t, n)
	o.run(0, "", "token list", "laundry-team", "alerts")
	o.run(0, "", "mapping show chirpstack", "zero_if")
	o.run(0, "", "query washer --sensor soap --include text,bad --format csv", "null")
	o.run(0, "", "rule show dear --json", `"future"`)
	o.run(0, "", "alert list --rule removed --json", `"end_reason":"`)
	o.run(0, "", "alert list --open --rule drum-hot --json", "left", "right")

	o.run(0, "", "alert list --open --rule lid-open", "washer")
	post(t, n, `{"device_id":"washer","sensors":{"lid":"ON"}}`)
	eventuallyPrints(t, n, "alert list --rule lid-open --json", `"closed":"`)

	o.run(0, releaseSettings, "apply --owner plant --check -f -")
	o.run(1, releaseSettings, "apply --owner other -f -", "--take-over plant")
	o.run(0, "{kind: group, name: laundry, spec: {devices: [tank]}}", "apply --owner plant --prune-kinds group --confirm -f -")
	if members := o.run(0, "", "group show laundry", "press-3", "tank"); strings.Contains(members, "washer") {
		t.Errorf("the owner's earlier member has stayed:\n%s", members)
	}
}
