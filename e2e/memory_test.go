package e2e

import (
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/eclipse/paho.golang/paho"

	v1 "github.com/sluice-iot/sluice/api/v1"
	"github.com/sluice-iot/sluice/internal/dev/devcluster"
	"github.com/sluice-iot/sluice/internal/testing/testcluster"
	"github.com/sluice-iot/sluice/internal/testing/testenv"
)

const smallNodeMiB = 128

// memoryDrill has one shard on three nodes, of which a follower has the least memory.
type memoryDrill struct {
	t       *testing.T
	cluster *devcluster.Cluster
	large   *devcluster.Node
	small   *devcluster.Node
	sent    int // acknowledged readings of the device "known"
}

func TestMemoryBudgetProtectsTheKnownFleet(t *testing.T) {
	t.Parallel()
	d := newMemoryDrill(t)
	d.sendKnown()
	d.flood()
	wants(t, "alarms", d.alarms(), "node "+d.small.ID+": its memory is", "devices with", `newest device "boot-`)
	d.checkRefusals()

	d.restart(d.cluster.Nodes()...)
	d.flood() // the restart has emptied some caches
	d.sendKnown()
	testenv.Eventually(t, "equal replicas", func() bool { return equalReplicas(t, d.cluster) })

	succeeds(t, d.large, "device", "delete", "--where", `attributes.firmware = "broken"`, "--confirm")
	testenv.Eventually(t, "the end of the refusals", func() bool { return !strings.Contains(d.alarms(), "refus") })
	wants(t, "alarms", d.alarms(), "1 valid messages were quarantined")
	var held v1.Quarantined
	if err := json.Unmarshal([]byte(succeeds(t, d.large, "quarantine", "list", "--json")), &held); err != nil {
		t.Fatal(err)
	}
	wants(t, "replay", succeeds(t, d.large, "quarantine", "replay", held.ID), "1 applied")
	for device, want := range map[string]int{"known": d.sent, "behind-gateway": 1} {
		if got, err := readings(t.Context(), d.small, device); len(got) != want {
			t.Errorf("%s has %d readings, want %d: %v", device, len(got), want, err)
		}
	}
	d.checkRetainedDeletion()
}

func newMemoryDrill(t *testing.T) *memoryDrill {
	c := testcluster.Start(t, withShards(1), func(o *devcluster.Options) {
		o.Environ = []string{"GOMEMLIMIT=512MiB"}
		o.Debug = true
	})
	d := &memoryDrill{t: t, cluster: c, large: c.Nodes()[0], small: c.Nodes()[1]}
	if string(d.status().Shards[0].Leader) == d.small.ID {
		d.large, d.small = d.small, d.large
	}
	d.small.Cmd = append(d.small.Cmd, "--set", fmt.Sprint("node.memory_mib=", smallNodeMiB))
	d.restart(d.small)
	return d
}

func (d *memoryDrill) restart(nodes ...*devcluster.Node) {
	for _, step := range []func(*devcluster.Node) error{(*devcluster.Node).Kill, (*devcluster.Node).Start} {
		for _, n := range nodes {
			if err := step(n); err != nil {
				d.t.Fatal(err)
			}
		}
	}
	if err := d.cluster.WaitReady(d.t.Context()); err != nil {
		d.t.Fatal(err)
	}
}

func (d *memoryDrill) request(method, path, body string) (int, string) {
	req, err := http.NewRequestWithContext(d.t.Context(), method, "http://"+d.large.HTTP+path, strings.NewReader(body))
	if err != nil {
		d.t.Fatal(err)
	}
	req.Close = true
	res, err := http.DefaultClient.Do(req)
	if err != nil {
		d.t.Fatal(err)
	}
	defer res.Body.Close()
	text, _ := io.ReadAll(res.Body)
	return res.StatusCode, string(text)
}

func (d *memoryDrill) status() (status v1.Status) {
	_, text := d.request("GET", "/api/v1/status", "")
	if err := json.Unmarshal([]byte(text), &status); err != nil {
		d.t.Fatal(err)
	}
	return status
}

func (d *memoryDrill) alarms() string { return strings.Join(d.status().Alarms, "\n") }

func (d *memoryDrill) nextKnown() string {
	d.sent++
	return fmt.Sprintf(`{"device_id":"known","timestamp":%d,"sensors":{"v":1}}`, 1_767_225_600+d.sent)
}

func (d *memoryDrill) sendKnown() {
	message := d.nextKnown()
	testenv.Eventually(d.t, "an acknowledgement", func() bool {
		code, text := d.request("POST", "/api/v1/telemetry", message)
		if code != http.StatusOK && code != http.StatusServiceUnavailable {
			d.t.Fatalf("the known device got %d: %s", code, text)
		}
		return code == http.StatusOK
	})
}

// flood invents devices until the small node has been refusing them for several requests.
func (d *memoryDrill) flood() {
	var sensors []string
	for i := range 200 {
		sensors = append(sensors, fmt.Sprintf(`"s%d":1`, i))
	}
	refused := 0
	testenv.Eventually(d.t, "lasting refusals", func() bool {
		var body strings.Builder
		for i := range 50 {
			fmt.Fprintf(&body, `{"device_id":"boot-%d-%d","metadata":{"firmware":"broken"},"sensors":{%s}}`+"\n", d.sent, i, strings.Join(sensors, ","))
		}
		code, _ := d.request("POST", "/api/v1/telemetry", body.String())
		d.sendKnown()
		if resident, err := d.small.Memory(); err != nil || resident > 2*smallNodeMiB<<20 {
			d.t.Fatalf("the small node holds %d MiB: %v", resident>>20, err)
		}
		refused++
		// A restarted node can be one level higher, where it also refuses queue growth.
		if code != http.StatusTooManyRequests || !strings.Contains(d.alarms(), "refusing new devices, series") {
			refused = 0
		}
		return refused == 30
	})
}

func (d *memoryDrill) checkRefusals() {
	t := d.t
	for _, c := range []struct {
		method, path, body string
		want               int
	}{
		{"POST", "/api/v1/telemetry", `{"device_id":"known","sensors":{"another":1}}`, 429},
		{"POST", "/api/v2/write", "cpu,host=new v=1", 503},
		{"PUT", "/api/v1/devices/new/attributes", `{"site":"a"}`, 503},
	} {
		if code, text := d.request(c.method, c.path, c.body); code != c.want || !strings.Contains(text, "memory limit") {
			t.Errorf("%s %s: %d %s, want %d and the cause", c.method, c.path, code, text, c.want)
		}
	}
	client := dialMQTT(t, d.small, mqttOptions{id: "gateway", clean: true, brief: true})
	for _, c := range []struct {
		topic, payload string
		want           byte
	}{
		{"devices/new/telemetry", `{"sensors":{"v":1}}`, 0x97},
		{"devices/known/telemetry", d.nextKnown(), 0},
		{"gateways/g/telemetry", `[{"device_id":"behind-gateway","sensors":{"v":1}},` + d.nextKnown() + `]`, 0},
	} {
		ack, err := client.Publish(t.Context(), &paho.Publish{Topic: c.topic, QoS: 1, Payload: []byte(c.payload)})
		if ack == nil || ack.ReasonCode != c.want {
			t.Errorf("publish on %s: %+v, want reason code %#x: %v", c.topic, ack, c.want, err)
		}
	}
}

func (d *memoryDrill) checkRetainedDeletion() {
	t, n := d.t, d.large
	rules := filepath.Join(t.TempDir(), "site.yaml")
	if err := os.WriteFile(rules, []byte("rules:\n  - topic: dt/{device}/state\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	succeeds(t, n, "mapping", "set", "--rules", rules)
	for _, device := range []string{"erased", "kept"} {
		send(t, []*devcluster.Node{n}, "dt/"+device+"/state", `{"v":1}`, true)
	}
	succeeds(t, n, "device", "delete", "erased", "--data", "--confirm")
	if list := succeeds(t, n, "retained", "list"); strings.Contains(list, "erased") || !strings.Contains(list, "dt/kept/state") {
		t.Errorf("want only the retained message of the other device:\n%s", list)
	}
}
