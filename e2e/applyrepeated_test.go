package e2e

import (
	"fmt"
	"strings"
	"testing"

	"github.com/sluice-iot/sluice/internal/testing/testcluster"
)

func TestUnchangedGroupFollowsItsDevicesWithoutConfirmation(t *testing.T) {
	testcluster.Simulate(t, testUnchangedGroupFollowsItsDevicesWithoutConfirmation)
}

func testUnchangedGroupFollowsItsDevicesWithoutConfirmation(t *testing.T) {
	n := testcluster.Start(t, singleNode(1, "")).Nodes()[0]
	o := operatorAt{t, n, nil}
	for i := range 5 {
		post(t, n, fmt.Sprintf(`{"device_id":"f%d","sensors":{"t":-20},"metadata":{"use":"active"}}`, i))
	}
	const files = `{kind: group, name: active, spec: {where: 'attributes.use = "active"'}}
---
{kind: rule, name: warm, spec: {condition: t > -15, devices: 'group = "active"'}}`
	const apply = "apply -f - --owner plant"
	o.run(0, files, apply)
	o.run(0, "", "token create team --role viewer --group active")
	o.run(0, "", "device attributes set f0 use=idle")
	o.run(0, files, apply, "warning: rule warm: devices that it no longer covers: 1", "tokens that lose access", "1 changed")

	edited := strings.Replace(files, `"active"'`, `"active" and id != "f1"'`, 1)
	o.run(0, edited, apply+" --dry-run", "requires --confirm")
	o.run(1, edited, apply, "--confirm-effects locked_out,uncovered")
	o.run(1, edited, apply+" --confirm-effects uncovered", "tokens that lose access")
	o.run(1, edited, apply+" --confirm-effects note", "cannot confirm")
	o.run(0, edited, apply+" --confirm-effects locked_out,uncovered")

	o.run(0, "", "retention set --keep 30d --confirm")
	o.run(0, "", "retention set --group active --keep 300d --confirm")
	o.run(0, "", "device attributes set f2 use=idle")
	o.run(1, edited, apply+" --confirm-effects locked_out,uncovered,records_dropped", "shorter retention")
}

func TestManagingTokenPatchesOnlyItsOwnAttributes(t *testing.T) {
	testcluster.Simulate(t, testManagingTokenPatchesOnlyItsOwnAttributes)
}

func testManagingTokenPatchesOnlyItsOwnAttributes(t *testing.T) {
	n := testcluster.Start(t, singleNode(1, "")).Nodes()[0]
	post(t, n, `{"device_id":"own","sensors":{"t":1}}`+"\n"+`{"device_id":"other","sensors":{"t":1}}`)
	succeeds(t, n, "group", "add", "north", "own")
	token := func(args ...string) string {
		stdout, _, _ := try(t, append([]string{"token", "create", "--role", "operator", "--group", "north", "--api", n.URL()}, args...)...)
		return strings.TrimSpace(stdout)
	}
	manager := token("manager", "--manage")
	for _, c := range []struct {
		token, device, patch string
		want                 int
	}{
		{manager, "own", `{"room":"4"}`, 200},
		{manager, "own", `{"fleet.group":"north,south"}`, 403},
		{manager, "own", `{"fleet.group":null}`, 403},
		{manager, "other", `{"room":"4"}`, 404},
		{manager, "unknown", `{"fleet.group":"north"}`, 404},
		{token("operator"), "own", `{"room":"5"}`, 403},
	} {
		if got, text := requestAs(t, c.token, "PATCH", n.URL()+"/api/v1/devices/"+c.device+"/attributes", c.patch); got != c.want {
			t.Errorf("PATCH of %s with %s: got %d, want %d: %s", c.device, c.patch, got, c.want, text)
		}
	}
}
