package e2e

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	v1 "github.com/sluice-iot/sluice/api/v1"
	"github.com/sluice-iot/sluice/internal/dev/devcluster"
	"github.com/sluice-iot/sluice/internal/testing/testcluster"
	"github.com/sluice-iot/sluice/internal/testing/testenv"
)

const loadFleet = `
devices: 40
tls: true
login: certificate
subscribers: 1
groups:
  - {kind: gateway, share: 50%, interval: 1s, devices_per_gateway: 10, habits: [durable]}
  - {kind: connected, share: 25%, interval: 1s, sensors: 6, habits: [retain, will]}
  - {kind: sleeping, share: 25%, interval: 1s, habits: [durable, will, commands]}
`

// probePolicy is the example of docs/guides/load-testing.md.
const probePolicy = `
rules:
  - for: {identity: tester}
    allow: [connect, publish, subscribe]
    clients: ["sim-*", "stays-*", "bulk-*", "reader-*"]
    topics: devices/+/telemetry
`

func TestLoadToolsReachASecuredCluster(t *testing.T) {
	t.Parallel()
	n := testcluster.Start(t, oneNode, func(o *devcluster.Options) { o.Secure = true }).Nodes()[0]
	dir := t.TempDir()
	write := func(name, text string) string {
		path := filepath.Join(dir, name)
		if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
		return path
	}
	run := func(want int, command string) string {
		t.Helper()
		stdout, stderr, code := try(t, append(strings.Fields(command), adminOf(n)...)...)
		if code != want {
			t.Fatalf("%s: exit code %d, want %d\n%s%s", command, code, want, stdout, stderr)
		}
		return stderr + stdout
	}
	others, err := clientOf(t, n).Register(t.Context(), []v1.Registration{{Device: "tester", Token: true}, {Device: "pump-1", Token: true}})
	if err != nil {
		t.Fatal(err)
	}
	run(0, "device logins required")
	run(0, "policy set tester "+write("policy", probePolicy))

	fleet := write("fleet", loadFleet)
	load := "bench load run --duration 2s --broker " + n.MQTT + " --mqtt-ca " + n.CA + " "
	wants(t, "unconfirmed", run(1, load+fleet), "other devices", "--confirm")
	colliding := write("pumps", loadFleet+"name: pump")
	wants(t, "colliding", run(1, load+colliding+" --confirm"), "pump-1 was not created by a load test")
	wants(t, "colliding", run(0, "bench load remove "+colliding), "removed 0 devices")
	log := write("log", run(0, load+fleet+" --confirm --json"))
	wants(t, "report", sluice(t, "bench", "load", "merge", log), "passed  Every acknowledged reading is stored once")

	login := " --duration 1s --mqtt-ca " + n.CA + " --mqtt-user tester --mqtt-password-file " + write("token", others[0].Token+"\n")
	for _, tool := range []string{
		"simulate --devices 1 --interval 100ms --broker ",
		"bench probe --rate 50 --addr ",
	} {
		sluice(t, strings.Fields(tool+n.MQTT+login)...)
	}

	wants(t, "remove", run(0, "bench load remove "+fleet), "removed 43 devices")
	rest := run(0, "device list") + run(0, "policy list") + run(0, "clients list") + run(0, "retained list #") + run(0, "export")
	wants(t, "the rest", rest, "sim-00000", "stays-0-0", "tester")
	for line := range strings.Lines(rest) {
		if strings.Contains(line, "load-") {
			t.Errorf("left behind: %s", line)
		}
	}
}

// TestWildcardsFindEveryAcknowledgedMessage has a device resume its session on one node after another.
func TestWildcardsFindEveryAcknowledgedMessage(t *testing.T) {
	testcluster.Simulate(t, testWildcardsFindEveryAcknowledgedMessage)
}

func testWildcardsFindEveryAcknowledgedMessage(t *testing.T) {
	c := testcluster.Start(t)
	nodes := c.Nodes()
	for i := range 12 {
		from := nodes[i%3 : i%3+1]
		topic := fmt.Sprintf("plant/hall/plug-%d/%d", i/4, i)
		before, after := fmt.Sprint("before ", i), fmt.Sprint("after ", i)
		send(t, from, topic, before, true)
		filter := []string{"plant/hall/plug-0/#", "+/+/plug-1/+", "plant/+/plug-2/#"}[i/4]
		for _, o := range []mqttOptions{{id: "plug-watcher", clean: true, brief: true}, {id: "plug"}} {
			plug := dialMQTT(t, nodes[(i+1)%3], o)
			plug.subscribe(filter, 1)
			send(t, from, topic, after+o.id, false)
			testenv.Eventually(t, "both messages under "+filter, func() bool {
				return slices.Contains(plug.received(), before) && slices.Contains(plug.received(), after+o.id)
			})
		}
	}
}
