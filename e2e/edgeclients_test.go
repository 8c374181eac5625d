package e2e

import (
	"bufio"
	"context"
	"errors"
	"os/exec"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/sluice-iot/sluice/internal/dev/devedge"
	"github.com/sluice-iot/sluice/internal/testing/testcluster"
	"github.com/sluice-iot/sluice/internal/testing/testenv"
)

// crashingDevice receives a command with paho, and exits before it acknowledges.
const crashingDevice = `
import os, sys, paho.mqtt.client as mqtt
c = mqtt.Client(*([mqtt.CallbackAPIVersion.VERSION2] if hasattr(mqtt, "CallbackAPIVersion") else []))
c.username_pw_set("plc", "secret")
def on_log(client, data, level, text):
    if text.startswith("Received PUBLISH"):
        os._exit(0)
c.on_log = on_log
c.connect(sys.argv[1], int(sys.argv[2]))
c.subscribe(sys.argv[3], 1)
c.loop_forever()
`

// TestEdgeServesForeignClients follows docs/guides/edge/clients.md.
func TestEdgeServesForeignClients(t *testing.T) {
	t.Parallel()
	if exec.Command("sh", "-c", "command -v mosquitto_sub && command -v curl && /usr/bin/python3 -c 'import paho.mqtt.client'").Run() != nil {
		testenv.Missing(t, "mosquitto-clients, curl or python3-paho-mqtt is not installed: make test-deps installs them")
	}
	c := testcluster.Start(t, edgeNode)
	n, s := c.Nodes()[0], startEdge(t, c, "mill", `clients: [{username: plc, password: secret, devices: ["mill-*"]}]`)
	ctx, cancel := context.WithTimeout(t.Context(), 5*time.Minute)
	defer cancel()
	host, port, _ := strings.Cut(s.MQTT, ":")
	mosquitto := func(program string, args ...string) *exec.Cmd {
		return exec.CommandContext(ctx, "mosquitto_"+program, append([]string{"-h", host, "-p", port, "-u", "plc", "-P", "secret", "-q", "1"}, args...)...)
	}
	run := func(cmd *exec.Cmd) string {
		t.Helper()
		out, err := cmd.CombinedOutput()
		if err != nil {
			t.Fatalf("%v: %v\n%s", cmd.Args, err, out)
		}
		return string(out)
	}

	run(mosquitto("pub", "-q", "2", "-t", "devices/mill-1/telemetry", "-m", `{"sensors":{"a":1}}`))
	run(exec.CommandContext(ctx, "curl", "-sSf", "--noproxy", "*", "-u", "plc:secret", "-d", "m,host=mill-1 b=2", "http://"+s.HTTP+"/write"))
	run(mosquitto("pub", "-t", "devices/other/telemetry", "-m", `{"sensors":{"a":1}}`))
	testenv.Eventually(t, "both readings are stored", func() bool {
		stored, _ := readings(ctx, n, "mill-1")
		return len(stored) == 2
	})
	eventuallyPrints(t, n, "quarantine list", `"other"`)

	// A device that crashes neither loses its command nor delays that of another.
	for _, device := range []string{"mill-1", "mill-2"} {
		try(t, "command", "send", "--api", "http://"+n.HTTP, device, `{"open":true}`, "--id", "open")
	}
	run(exec.CommandContext(ctx, "/usr/bin/python3", "-c", crashingDevice, host, port, executionsOf("mill-1")+"+/request/#"))
	for _, device := range []string{"mill-2", "mill-1"} {
		got := run(mosquitto("sub", "-V", "5", "-t", executionsOf(device)+"+/request/#", "-C", "1", "-F", "%p %R"))
		wants(t, device, got, `{"open":true} `+executionsOf(device)+"open/response/json")
		eventuallyPrints(t, n, "command show "+device+" open", "DELIVERED")
	}

	const thing = "$aws/things/mill-1/"
	succeeds(t, n, "shadow", "update", "mill-1", "--desired", `{"color":"red"}`)
	send(t, c.Nodes(), "devices/mill-1/commands", "plain", true)
	expect := watchOutput(t, mosquitto("sub", "-v", "-t", thing+"jobs/notify-next", "-t", thing+"shadow/#", "-t", "devices/+/commands"))
	expect("update/delta", `"red"`, "devices/mill-1/commands plain")

	// The device stays connected to the agent during an outage, and misses nothing.
	s.link.Away(true)
	s.await(func(status devedge.Status) bool { return !status.Connected })
	run(mosquitto("pub", "-t", thing+"shadow/get", "-n"))
	run(mosquitto("pub", "-t", executionsOf("mill-1")+"open/response/json", "-m", `{"status":"SUCCEEDED"}`))
	succeeds(t, n, "shadow", "update", "mill-1", "--desired", `{"color":"blue"}`)
	succeeds(t, n, "job", "create", "reboot", "--where", `id = "mill-1"`, "--document", `{"operation":"reboot"}`)
	testenv.Eventually(t, "the job is queued", func() bool {
		return strings.Contains(run(exec.CommandContext(ctx, "curl", "-s", "--noproxy", "*", "http://"+n.HTTP+"/things/mill-1/jobs")), "reboot")
	})
	s.link.Away(false)
	expect("shadow/get/accepted", `"state":{"color":"blue"}`, "jobs/notify-next", `"jobDocument":{"operation":"reboot"}`)
	eventuallyPrints(t, n, "command show mill-1 open", "SUCCEEDED")
}

// watchOutput starts a program. expect waits until its further output has contained all parts.
func watchOutput(t *testing.T, cmd *exec.Cmd) (expect func(parts ...string)) {
	out, err := cmd.StdoutPipe()
	if err = errors.Join(err, cmd.Start()); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { cmd.Wait() })
	lines := bufio.NewScanner(out)
	return func(parts ...string) {
		t.Helper()
		for len(parts) > 0 {
			if !lines.Scan() {
				t.Fatalf("%v ended without %q", cmd.Args, parts)
			}
			t.Log(lines.Text())
			parts = slices.DeleteFunc(parts, func(part string) bool { return strings.Contains(lines.Text(), part) })
		}
	}
}
