package e2e

import (
	"encoding/json"
	"fmt"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"google.golang.org/protobuf/encoding/protowire"

	v1 "github.com/sluice-iot/sluice/api/v1"
	"github.com/sluice-iot/sluice/internal/dev/devcluster"
	"github.com/sluice-iot/sluice/internal/testing/testcluster"
	"github.com/sluice-iot/sluice/internal/testing/testenv"
)

// sparkplugPayload has one Int32 metric with the alias 1, and its name if that is not "".
func sparkplugPayload(seq uint64, name string, value uint64) string {
	number := func(b []byte, field protowire.Number, v uint64) []byte {
		return protowire.AppendVarint(protowire.AppendTag(b, field, protowire.VarintType), v)
	}
	metric := number(number(nil, 2, 1), 10, value)
	if name != "" {
		metric = protowire.AppendString(protowire.AppendTag(number(metric, 4, 3), 1, protowire.BytesType), name)
	}
	return string(number(protowire.AppendBytes(protowire.AppendTag(nil, 2, protowire.BytesType), metric), 3, seq))
}

// TestRefusedTelemetryIsQuarantinedAndReplayed for MQTT 3.1.1 clients, which get an acknowledgement for it.
func TestRefusedTelemetryIsQuarantinedAndReplayed(t *testing.T) {
	t.Parallel()
	if _, err := exec.LookPath("mosquitto_pub"); err != nil {
		testenv.Missing(t, "mosquitto_pub is not installed: make test-deps installs it")
	}
	n := testcluster.Start(t, func(o *devcluster.Options) { o.Nodes, o.Shards = 1, 2 }).Nodes()[0]
	file := func(text string) string {
		path := filepath.Join(t.TempDir(), "site.yaml")
		if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
		return path
	}
	succeeds(t, n, "mapping", "set", "--rules", file(`rules:
  - topic: dt/{device}/state
  - topic: open/{device}/state
  - {topic: byclient, device: "{client}"}
  - {topic: "senml/{device}", payload: senml}
  - {topic: "spBv1.0/#", payload: sparkplug}
`))
	succeeds(t, n, "device", "logins", "learn")
	succeeds(t, n, "policy", "set", "site", file("rules:\n  - {allow: publish, topics: 'open/#'}\n"))
	host, port, _ := net.SplitHostPort(n.MQTT)
	cases := []struct{ topic, payload, device, value string }{
		{"devices/d1/telemetry", `{"sensors":{"t":101}}`, "d1", "101"},
		{"gateways/g1/telemetry", `[{"device_id":"d2","sensors":{"t":102}}]`, "d2", "102"},
		{"dt/d3/state", `{"t":103}`, "d3", "103"},
		{"open/d4/state", `{"t":104}`, "d4", "104"}, // the topic is allowed, the device is not
		{"senml/d5", `[{"n":"t","v":105}]`, "d5", "105"},
		{"$aws/rules/r/dt/d6/state", `{"t":106}`, "d6", "106"},
		{"$aws/rules/r/devices/d7/telemetry", `{"sensors":{"t":107}}`, "d7", "107"},
		{"byclient", `{"t":108}`, "lamp", "108"},
		{"spBv1.0/g/NBIRTH/e", sparkplugPayload(0, "t", 109), "g:e", "109"},
		{"spBv1.0/g/NDATA/e", sparkplugPayload(1, "", 110), "g:e", "110"},
		{"chat/room", "no telemetry", "", ""},
	}
	for i, c := range cases {
		out, err := exec.CommandContext(t.Context(), "mosquitto_pub", "-h", host, "-p", port, "-V", "311", "-i", "lamp", "-u", "lamp", "-P", "a password of the lamp",
			"-q", fmt.Sprint(1+i%2), "-r", "-t", c.topic, "-f", file(c.payload)).CombinedOutput()
		if err != nil {
			t.Fatalf("publish on %s: %v\n%s", c.topic, err, out)
		}
	}
	if retained := succeeds(t, n, "retained", "list"); strings.Contains(retained, "dt/d3/state") {
		t.Errorf("a refused publish is retained:\n%s", retained)
	}
	var list []v1.Quarantined
	for line := range strings.Lines(succeeds(t, n, "quarantine", "list", "--json")) {
		var m v1.Quarantined
		if err := json.Unmarshal([]byte(line), &m); err != nil {
			t.Fatal(err)
		}
		list = append(list, m)
	}
	if len(list) != len(cases) {
		t.Fatalf("%d messages in quarantine, want %d: %+v", len(list), len(cases), list)
	}
	succeeds(t, n, "quarantine", "drop", list[0].ID) // no mapping will cover chat/room
	cases = cases[:len(cases)-1]
	alarmed := func() bool {
		stdout, _, _ := try(t, "status", "--api", "http://"+n.HTTP)
		return strings.Contains(stdout, "wait in quarantine")
	}
	testenv.Eventually(t, "the alarm", alarmed)
	wants(t, "replay of one", succeeds(t, n, "quarantine", "replay", list[len(list)-1].ID), "1 applied")
	wants(t, "replay of a device", succeeds(t, n, "quarantine", "replay", "--device", "d3"), "1 replayed, 0 still")
	wants(t, "replay of the rest", succeeds(t, n, "quarantine", "replay", "--waiting"), "8 replayed, 0 still")
	testenv.Eventually(t, "the end of the alarm", func() bool { return !alarmed() })
	for _, c := range cases {
		wants(t, "readings from "+c.topic, succeeds(t, n, "query", c.device), " "+c.value+" ")
	}
}
