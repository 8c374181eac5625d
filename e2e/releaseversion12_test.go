package e2e

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/sluice-iot/sluice/internal/dev/devcluster"
)

// version12Settings ends with a group that makeVersion12 renames.
const version12Settings = `
{kind: team, name: farm, spec: {value: Team Farm, role: operator, groups: [dairy], manage: true}}
---
{kind: secret-fields, spec: {names: [wifi_pass]}}
---
{kind: sensor, name: yield, spec: {sensor: day_kwh, type: resetting_counter, reset_at: "00:00", time_zone: Europe/Oslo}}
---
{kind: sensor, name: tariff, spec: {sensor: tariff, type: planned}}
---
{kind: rule, name: peak-tariff, spec: {condition: tariff > 50, devices: id = "inverter", no_data: 30d}}
---
{kind: rule, name: feed-burst, spec: {condition: "increase(feed_kg, 12h) > 100"}}
---
{kind: group, name: herd, renamed_from: barn, spec: {}}
`

// makeVersion12 leaves the settings of level 21, a plan, a window of increase(), and devices that have left a group or the fleet.
func makeVersion12(t *testing.T, n *devcluster.Node) {
	t.Helper()
	o := operatorAt{t: t, node: n}
	o.run(0, "", "group add dairy cow-1 cow-2")
	o.run(0, "", "group add barn cow-1")
	o.run(0, version12Settings, "apply --owner farm --confirm -f -")
	eventuallyPrints(t, n, "sensor list", "day_kwh", "tariff")

	const daily = `{"device_id":%q,"timestamp":"2026-11-%s:00:00Z","backfill":true,"sensors":{"day_kwh":%d},"metadata":{"farm":"east"}}` + "\n"
	var lines strings.Builder
	for _, id := range []string{"inverter", "old-inverter"} {
		for i, hour := range []string{"01T20", "01T21", "01T22", "02T06", "02T07"} {
			fmt.Fprintf(&lines, daily, id, hour, []int{590, 400, 610, 0, 10}[i])
		}
	}
	for _, id := range []string{"cow-1", "cow-2", "cow-3"} {
		fmt.Fprintf(&lines, `{"device_id":%q,"timestamp":"2026-01-01T00:00:00Z","backfill":true,"sensors":{"milk":30}}`+"\n", id)
	}
	post(t, n, lines.String())
	o.run(0, "", "device delete old-inverter --confirm")

	stdoutOf(t, n, "retention", "set", "--group", "dairy", "--keep", "forever")
	stdoutOf(t, n, "retention", "set", "--sensor", "milk", "--keep", "30d", "--confirm")
	(&expiring{t, n}).awaitReadings("cow-3", "milk", 0)
	o.run(0, "", "group remove dairy cow-2")

	post(t, n, fmt.Sprintf(`{"device_id":"inverter","timestamp":%d,"sensors":{"tariff":80}}`, time.Now().Add(12*time.Hour).Unix()))
	post(t, n, `{"device_id":"cow-1","sensors":{"feed_kg":1000}}`)
	post(t, n, `{"device_id":"cow-1","sensors":{"feed_kg":1060}}`)
	wantFormerMembers(t, n)
}

func wantFormerMembers(t *testing.T, n *devcluster.Node) {
	t.Helper()
	o := operatorAt{t: t, node: n}
	eventuallyPrints(t, n, "retention list", "sluice retention resume --confirm") // a restore pauses all rules
	(&expiring{t, n}).awaitReadings("cow-2", "milk", 1)
	o.run(0, "", "query --by farm --sensor day_kwh --from 2026-11-01T00:00:00Z --to 2026-11-03T00:00:00Z --step all --agg increase --format csv", ",60\n")
}

// wantVersion12 checks the data of makeVersion12.
func wantVersion12(t *testing.T, n *devcluster.Node) {
	t.Helper()
	o := operatorAt{t: t, node: n}
	wantFormerMembers(t, n)
	o.run(0, version12Settings, "apply --owner farm --check -f -")
	o.run(0, "", "group show herd", "cow-1")
	o.run(0, "", "rule show peak-tariff", "not due yet")

	post(t, n, `{"device_id":"cow-1","sensors":{"feed_kg":1120}}`)
	eventuallyPrints(t, n, "alert list --open --rule feed-burst", "cow-1", "120")
}
