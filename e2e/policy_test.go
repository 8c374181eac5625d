package e2e

import (
	"context"
	"fmt"
	"os/exec"
	"strings"
	"testing"

	"github.com/sluice-iot/sluice/internal/dev/devcluster"
	"github.com/sluice-iot/sluice/internal/testing/testcluster"
	"github.com/sluice-iot/sluice/internal/testing/testenv"
	"github.com/sluice-iot/sluice/internal/testing/tlstest"
)

// TestPoliciesHoldForClientsWithCertificates: a fleet of mosquitto's clients goes from no policies over a dry run to strict
// ones, and what is changed on one node holds on all, for those that are connected too.
func TestPoliciesHoldForClientsWithCertificates(t *testing.T) {
	t.Parallel()
	if _, err := exec.LookPath("mosquitto_pub"); err != nil {
		testenv.Missing(t, "mosquitto_pub is not installed: make test-deps installs it")
	}
	ca := tlstest.New(t)
	for i, name := range []string{"n0", "pump-7", "gw-1", "dashboard"} {
		ca.Issue(name, int64(i+2), "")
	}
	port, err := devcluster.FreePorts(3)
	if err != nil {
		t.Fatal(err)
	}
	c := testcluster.Start(t, func(o *devcluster.Options) {
		o.Shards = 6
		o.Environ = append(o.Environ, "SLUICE_MQTT_TLS_CERT="+ca.Path("n0.pem"), "SLUICE_MQTT_TLS_KEY="+ca.Path("n0.key"),
			"SLUICE_MQTT_TLS_CLIENT_CA="+ca.Path("ca.pem"), "SLUICE_MQTT_TLS_CLIENT_AUTH=required")
		o.Prefix = func(i int) []string {
			return []string{"env", fmt.Sprintf("SLUICE_MQTT_TLS_LISTEN=127.0.0.1:%d", port+i)}
		}
	})
	sluice := func(stdin string, args ...string) string {
		t.Helper()
		cmd := testcluster.Command(t, append(args, "--api", "http://"+c.Nodes()[0].HTTP)...)
		cmd.Stdin = strings.NewReader(stdin)
		out, err := cmd.CombinedOutput()
		if err != nil {
			t.Errorf("sluice %s: %v", strings.Join(args, " "), err)
		}
		return string(out)
	}
	mosquitto := func(program string, node int, name string, args ...string) *exec.Cmd {
		return exec.CommandContext(t.Context(), program, append([]string{"-h", "127.0.0.1", "-p", fmt.Sprint(port + node), "-i", name, "-V", "5", "-q", "1",
			"--cafile", ca.Path("ca.pem"), "--cert", ca.Path(name + ".pem"), "--key", ca.Path(name + ".key")}, args...)...)
	}
	publish := func(node int, name, topic, payload string, want bool) {
		t.Helper()
		out, err := mosquitto("mosquitto_pub", node, name, "-t", topic, "-m", payload).CombinedOutput()
		if refused := strings.Contains(string(out), "Not authorized"); refused == want || want && err != nil {
			t.Errorf("%s publishes on %s of node %d: %v %s, want allowed %v", name, topic, node, err, out, want)
		}
	}
	says := func(out string, parts ...string) {
		t.Helper()
		for _, part := range parts {
			if !strings.Contains(out, part) {
				t.Errorf("%q is missing in:\n%s", part, out)
			}
		}
	}

	publish(0, "pump-7", "tele/pump-7/STATE", "on", true)
	says(sluice("", "status"), "every MQTT client may publish and subscribe on all topics")
	says(sluice("dry_run: true", "policy", "set", "site", "-"), "dry run on all nodes")
	publish(1, "pump-7", "tele/pump-7/STATE", "on", true)
	says(sluice("", "policy", "refusals"), "tele/${device}/STATE", "dry run")

	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()
	reader := mosquitto("mosquitto_sub", 2, "dashboard", "-t", "tele/#", "-F", "%p")
	lines := &syncBuffer{}
	reader.Stdout = lines
	if err := reader.Start(); err != nil {
		t.Fatal(err)
	}
	defer func() { cancel(); _ = reader.Process.Kill(); _ = reader.Wait() }() // it was killed
	testenv.Eventually(t, "the dashboard has subscribed", func() bool {
		out, _ := exec.CommandContext(ctx, binary, "clients", "show", "dashboard", "--api", "http://"+c.Nodes()[0].HTTP).CombinedOutput() // it may not be there yet
		return strings.Contains(string(out), "tele/#")
	})

	says(sluice("rules:\n  - {allow: publish, topics: 'tele/${device}/#'}\n  - {for: {fleet.group: gateways}, allow: publish, topics: ['gateways/${device}/telemetry', 'devices/${fleet.devices}/telemetry']}",
		"policy", "set", "site", "-"), "2 rules, in force on all nodes")
	for node := range 3 {
		publish(node, "pump-7", "tele/pump-7/STATE", "unseen", true)
		publish(node, "pump-7", "tele/pump-8/STATE", "forged", false)
		publish(node, "pump-7", "devices/pump-7/telemetry", `{"sensors":{"t":1}}`, true)
		publish(node, "pump-7", "devices/gw-1/telemetry", `{"sensors":{"t":1}}`, false)
	}
	const batch = `[{"device_id":"gw-1","sensors":{"t":1}},{"device_id":"m1","sensors":{"t":1}}]`
	publish(0, "gw-1", "gateways/gw-1/telemetry", batch, false)
	sluice("", "device", "attributes", "set", "gw-1", "fleet.group=gateways", "fleet.devices=m1,m2")
	publish(1, "gw-1", "gateways/gw-1/telemetry", batch, true)
	says(sluice("", "policy", "test", "gw-1", "publish", "devices/m2/telemetry"), "allowed: site, line 3")
	says(sluice("", "policy", "test", "pump-7", "publish", "tele/pump-8/STATE"), "refused: no rule allows it", "missing rule")
	says(sluice("", "clients", "show", "dashboard"), "refused", "receive tele/pump-7/STATE")

	sluice("", "policy", "delete", "site")
	publish(0, "pump-7", "tele/x", "seen", true)
	testenv.Eventually(t, "the dashboard gets messages again", func() bool {
		return strings.Contains(lines.String(), "seen\n")
	})
	if strings.Contains(lines.String(), "unseen") || strings.Contains(lines.String(), "forged") {
		t.Errorf("a right that was taken away was not: %q", lines.String())
	}
}
