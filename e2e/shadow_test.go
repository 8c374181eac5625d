package e2e

import (
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/eclipse/paho.golang/paho"

	v1 "github.com/sluice-iot/sluice/api/v1"
	"github.com/sluice-iot/sluice/internal/dev/devcluster"
	"github.com/sluice-iot/sluice/internal/testing/testcluster"
	"github.com/sluice-iot/sluice/internal/testing/testenv"
	"github.com/sluice-iot/sluice/internal/testing/tlstest"
)

// shadowHTTP returns status, type of error and body in one text. The header has names and values in turn.
func shadowHTTP(t *testing.T, n *devcluster.Node, method, path, body string, header ...string) string {
	t.Helper()
	r, err := http.NewRequestWithContext(t.Context(), method, "http://"+n.HTTP+path, strings.NewReader(body))
	if err != nil {
		t.Fatal(err)
	}
	for pair := range slices.Chunk(header, 2) {
		r.Header.Set(pair[0], pair[1])
	}
	res, err := http.DefaultClient.Do(r)
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = res.Body.Close() }()
	text, err := io.ReadAll(res.Body)
	if err != nil {
		t.Fatal(err)
	}
	return fmt.Sprintf("HTTP %d %s %s", res.StatusCode, res.Header.Get("X-Amzn-Errortype"), text)
}

// TestShadows goes through docs/guides/shadows.md on one cluster. F20 of e2e/faults kills nodes meanwhile.
func TestShadows(t *testing.T) { testcluster.Simulate(t, testShadows) }

func testShadows(t *testing.T) {
	c := testcluster.Start(t, func(o *devcluster.Options) { o.Environ = []string{"SLUICE_SHADOWS_HISTORY=true"} })
	n := c.Nodes()
	// MQTT runs first, because its wildcard subscriber would receive the deltas of the other part that are still in flight.
	t.Run("MQTT", func(t *testing.T) { shadowsOverMQTT(t, n) })
	t.Run("command line and HTTP", func(t *testing.T) { shadowsOverHTTP(t, n) })
	t.Run("all nodes are killed", func(t *testing.T) {
		before := shadowHTTP(t, n[0], "GET", "/api/v1/devices/fan/shadow", "")
		for _, node := range n {
			if err := node.Kill(); err != nil {
				t.Fatal(err)
			}
		}
		for _, node := range n {
			if err := node.Start(); err != nil {
				t.Fatal(err)
			}
		}
		if err := c.WaitReady(t.Context()); err != nil {
			t.Fatal(err)
		}
		wants(t, "afterwards", succeeds(t, n[1], "shadow", "get", "fan"), `"version": 3`)
		wants(t, "afterwards", shadowHTTP(t, n[2], "GET", "/api/v1/devices/fan/shadow", ""), before[:strings.LastIndex(before, `"timestamp"`)])
	})
}

func shadowsOverHTTP(t *testing.T, n []*devcluster.Node) {
	fails(t, n[0], "No shadow exists with name: 'fan'", "shadow", "get", "fan")
	wants(t, "update", succeeds(t, n[0], "shadow", "update", "fan", "--desired", `{"speed":3}`, "--if-version", "0"), `"version": 1`)
	fails(t, n[1], "Version conflict", "shadow", "update", "fan", `{"state":{},"version":7}`)
	wants(t, "get", succeeds(t, n[2], "shadow", "get", "fan", "--writers"), `"delta": {`, `"writer": "anonymous"`)
	for _, name := range []string{"b", "a", "c"} {
		succeeds(t, n[1], "shadow", "update", "fan", "--name", name, "--reported", `{"x":"y"}`)
	}
	succeeds(t, n[1], "shadow", "delete", "fan", "--name", "c")
	if got := succeeds(t, n[0], "shadow", "list", "fan"); got != "a\nb\n" {
		t.Errorf("named shadows are %q", got)
	}
	const own, list, report = "/api/v1/devices/fan/shadow", "/api/things/shadow/ListNamedShadowsForThing/fan", `{"state":{"reported":{"speed":2}}}`
	for i, k := range []struct {
		method, path, body string
		header, want       []string
	}{
		{"PATCH", own, report, []string{"If-Match", `"1"`, "Idempotency-Key", "k"}, []string{"HTTP 200", `"version":2`}},
		{"PATCH", own, report, []string{"If-Match", `"1"`, "Idempotency-Key", "k"}, []string{"HTTP 200", `"version":2`}},
		{"POST", own, report, []string{"If-Match", `"1"`}, []string{"HTTP 412"}},
		{"DELETE", own, "", []string{"If-Match", `"1"`}, []string{"HTTP 412"}},
		{"POST", own, `{"state":{"desired":{"a":"` + strings.Repeat("x", 65536) + `"}}}`, nil, []string{"HTTP 413", "Size is 65556, max allowed: 65536"}},
		{"POST", own, "{", nil, []string{"HTTP 400", `"detail":"Invalid JSON"`}},
		{"GET", own + "s/a", "", nil, []string{"HTTP 200", `{"state":{"reported":{"x":"y"}}`}},
		{"GET", own + "s/a.b", "", nil, []string{"HTTP 400", "Invalid shadow name"}},
		{"POST", "/things/fan/shadow", `{"state":{"reported":{"speed":3}},"version":2}`, nil, []string{"HTTP 200", `"version":3`}},
		{"POST", "/things/fan/shadow", `{"state":{},"version":2}`, nil, []string{"HTTP 409 ConflictException", `"message":"Version conflict"`}},
		{"GET", "/things/fan/shadow?name=c", "", nil, []string{"HTTP 404 ResourceNotFoundException", "No shadow exists with name: 'c'"}},
		{"GET", list + "?pageSize=1", "", nil, []string{`{"results":["a"],"nextToken":"a","timestamp":`}},
		{"GET", list + "?pageSize=1&nextToken=a", "", nil, []string{`{"results":["b"],"timestamp":`}},
		{"DELETE", "/things/fan/shadow?name=b", "", nil, []string{"HTTP 200", `{"version":1,"timestamp":`}},
	} {
		wants(t, k.method+" "+k.path, shadowHTTP(t, n[i%len(n)], k.method, k.path, k.body, k.header...), k.want...)
	}
	stored, err := readings(t.Context(), n[0], "fan")
	if err != nil || len(stored) != 3 {
		t.Errorf("the history is %+v, want one desired and two reported speeds (%v)", stored, err)
	}
	testenv.Eventually(t, "the audit log has the changes", func() bool {
		log := succeeds(t, n[0], "audit", "list")
		return strings.Contains(log, "update-shadow") && strings.Contains(log, "delete-thing-shadow")
	})
	succeeds(t, n[0], "shadow", "update", "gone", "--name", "a", "--reported", `{"x":"y"}`)
	wants(t, "deletion", succeeds(t, n[0], "device", "delete", "gone", "--confirm"), "deleted")
	wants(t, "a shadow of a deleted device", succeeds(t, n[0], "shadow", "update", "gone", "--name", "a", "--reported", `{}`), `"version": 1`)
}

// versions are those of the messages that a client has got, and the codes of rejections.
func versions(t *testing.T, c *mqttClient, n int) (out []int) {
	t.Helper()
	testenv.Eventually(t, fmt.Sprint(n, " messages have come"), func() bool { return len(c.received()) >= n })
	for _, text := range c.received() {
		var m struct{ Version, Code int }
		if err := json.Unmarshal([]byte(text), &m); err != nil {
			t.Fatal(err)
		}
		out = append(out, m.Version+m.Code)
	}
	return out
}

func shadowsOverMQTT(t *testing.T, n []*devcluster.Node) {
	const topic = "$aws/things/door/shadow/"
	check := func(what string, c *mqttClient, want ...int) {
		t.Helper()
		if got := versions(t, c, len(want)); !slices.Equal(got, want) {
			t.Errorf("%s has got %v, want %v: %q", what, got, want, c.received())
		}
	}
	panel, deltas := dialMQTT(t, n[0], mqttOptions{id: "panel", clean: true, brief: true}), dialMQTT(t, n[1], mqttOptions{id: "deltas"})
	worker, door := dialMQTT(t, n[2], mqttOptions{id: "worker"}), dialMQTT(t, n[1], mqttOptions{id: "door"})
	panel.subscribe(topic+"+/accepted", 0)
	panel.subscribe(topic+"+/rejected", 0)
	deltas.subscribe("$aws/things/+/shadow/update/delta", 1)
	worker.subscribe("$share/g/"+topic+"update/accepted", 1)
	door.subscribe(topic+"update/delta", 0)
	_ = door.Disconnect(&paho.Disconnect{})

	const open = `{"state":{"desired":{"open":true}},"clientToken":"t1"}`
	for _, request := range [][2]string{{"get", ""}, {"update", open}, {"update", "{"}, {"update", `{"state":{"desired":{"a":1}}}`}, {"update", open}, {"get", ""}} {
		send(t, n[1:], topic+request[0], request[1], false)
	}
	check("another client than the one that asks", panel, 404, 1, 400, 2, 1, 2)
	check("a shared group", worker, 1, 2, 1)
	check("a session of QoS 0 that is resumed", dialMQTT(t, n[2], mqttOptions{id: "door"}), 2)
	late := dialMQTT(t, n[0], mqttOptions{id: "late"})
	late.subscribe("$aws/things/door/#", 1)
	check("a client that subscribes", late, 2)
	succeeds(t, n[2], "shadow", "update", "door", "--desired", `{"a":2}`)
	check("a client that has stayed", deltas, 1, 2, 3)
}

// TestShadowsWithTheDeviceSDKsOfAWS has logins, so that each device has its own shadow and no other.
func TestShadowsWithTheDeviceSDKsOfAWS(t *testing.T) {
	t.Parallel()
	ca, aws := tlstest.New(t), tlstest.New(t)
	c, ports := secured(t, ca)
	n := c.Nodes()
	aws.Issue("thing", 2, "AWS IoT Certificate")
	succeeds(t, n[0], "device", "register", "lamp", "--certificate", aws.Path("thing.pem"))
	var hub v1.Registered
	if err := json.Unmarshal([]byte(succeeds(t, n[0], "device", "register", "hub", "--token", "--json")), &hub); err != nil {
		t.Fatal(err)
	}
	succeeds(t, n[0], "device", "logins", "required", "--force")
	succeeds(t, n[0], "shadow", "update", "lamp", "--desired", `{"away":1}`)
	asHub := func(node *devcluster.Node, method, thing string) string {
		return shadowHTTP(t, node, method, "/things/"+thing+"/shadow", `{"state":{"reported":{"a":1}}}`, "Authorization", "Bearer "+hub.Token)
	}
	for _, node := range n {
		testenv.Eventually(t, node.ID+" wants credentials", func() bool { return strings.HasPrefix(asHub(node, "GET", "lamp"), "HTTP 403") })
	}

	t.Run("SDKs", func(t *testing.T) {
		requireAWSSDKs(t)
		cmd := exec.CommandContext(t.Context(), "node", "shadow.mjs", ca.Path("ca.pem"), aws.Path("thing.pem"), aws.Path("thing.key"), ports[0], ports[1], "lamp")
		cmd.Dir = "testdata/aws"
		if out, err := cmd.CombinedOutput(); err != nil {
			t.Fatalf("%v\n%s", err, out)
		}
		wants(t, "afterwards", succeeds(t, n[2], "shadow", "get", "lamp", "--writers"), `"v1": true`, `"writer": "device lamp"`, `"version": 8`)
	})

	wants(t, "its own", asHub(n[1], "POST", "hub"), "HTTP 200")
	wants(t, "nobody", shadowHTTP(t, n[1], "GET", "/things/hub/shadow", ""), "HTTP 401 UnauthorizedException")
	for _, method := range []string{"POST", "DELETE"} {
		wants(t, "another one", asHub(n[1], method, "lamp"), "HTTP 403 ForbiddenException")
	}
	policy := filepath.Join(t.TempDir(), "hubs.yaml")
	if err := os.WriteFile(policy, []byte("rules:\n  - for: {device: hub}\n    allow: [publish, subscribe]\n    topics: $aws/things/lamp/shadow/get/#\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	succeeds(t, n[0], "policy", "set", "hubs", policy)
	testenv.Eventually(t, "a policy says more", func() bool { return strings.HasPrefix(asHub(n[1], "GET", "lamp"), "HTTP 200") })
	wants(t, "and no more than it says", asHub(n[1], "POST", "lamp"), "HTTP 403")
}
