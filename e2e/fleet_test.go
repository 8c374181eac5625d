package e2e

import (
	"bytes"
	"errors"
	"fmt"
	"math"
	"net/http"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/eclipse/paho.golang/packets"
	"github.com/eclipse/paho.golang/paho"

	"github.com/sluice-iot/sluice/api/client"
	v1 "github.com/sluice-iot/sluice/api/v1"
	"github.com/sluice-iot/sluice/internal/dev/devcluster"
	"github.com/sluice-iot/sluice/internal/lib/tcp"
	"github.com/sluice-iot/sluice/internal/testing/testcluster"
	"github.com/sluice-iot/sluice/internal/testing/testenv"
)

// managed is a cluster as its operator and its devices see it.
type managed struct {
	*testing.T
	c   *devcluster.Cluster
	api *client.Client
}

func (m managed) run(stdin string, args ...string) (string, error) {
	cmd := testcluster.Command(m, append(args, "--api", "http://"+m.c.Nodes()[0].HTTP)...)
	cmd.Stdin = strings.NewReader(stdin)
	out, err := cmd.CombinedOutput()
	return strings.Join(strings.Fields(string(out)), " "), err
}

// says runs a command, whose output has to have a text; one that begins with ! is of a failure.
func (m managed) says(want string, args ...string) {
	m.Helper()
	want, fails := strings.CutPrefix(want, "!")
	if out, err := m.run("", args...); !strings.Contains(out, want) || (err != nil) != fails {
		m.Errorf("sluice %s: %v: %s\nwant %q", strings.Join(args, " "), err, out, want)
	}
}

func (m managed) selects(where, want string) {
	m.Helper()
	var got []string
	for d, err := range m.api.Devices(m.Context(), where) {
		if err != nil {
			m.Fatal(err)
		}
		got = append(got, d.ID)
	}
	if strings.Join(got, " ") != want {
		m.Errorf("%s selects %v, want %s", where, got, want)
	}
}

// connect returns the code of the CONNACK, once it is not that of a shard without a leader.
func (m managed) connect(node int, id, user, password string) (c *paho.Client, code byte) {
	m.Helper()
	testenv.Eventually(m.T, "an answer to the CONNECT of "+id, func() bool {
		conn, err := tcp.Dial(m.Context(), nil, m.c.Nodes()[node].MQTT)
		if err != nil {
			m.Fatal(err)
		}
		m.Cleanup(func() { _ = conn.Close() })
		c = paho.NewClient(paho.ClientConfig{Conn: packets.NewThreadSafeConn(conn), OnClientError: func(error) {}, OnServerDisconnect: func(*paho.Disconnect) {}})
		ack, _ := c.Connect(m.Context(), &paho.Connect{ClientID: id, KeepAlive: 60, Username: user, UsernameFlag: user != "", Password: []byte(password), PasswordFlag: user != ""})
		if ack != nil {
			code = ack.ReasonCode
		}
		return ack != nil && code != packets.ConnackServerUnavailable
	})
	return c, code
}

func (m managed) mustConnect(node int, id, user, password string) *paho.Client {
	m.Helper()
	c, code := m.connect(node, id, user, password)
	if code != 0 {
		m.Fatalf("%s is refused with %#x", id, code)
	}
	return c
}

func (m managed) refused(node int, id, user, password string) {
	m.Helper()
	if _, code := m.connect(node, id, user, password); code != packets.ConnackNotAuthorized && (id == user || code != packets.ConnackBadUsernameOrPassword) {
		m.Errorf("%s is answered with %#x, want a refusal", id, code)
	}
}

func (m managed) ended(c *paho.Client) {
	m.Helper()
	select {
	case <-c.Done():
	case <-time.After(patience):
		m.Fatal("a connection does not end")
	}
}

func (m managed) post(path, kind string, body []byte) {
	m.Helper()
	res, err := http.Post("http://"+m.c.Nodes()[0].HTTP+path, kind, bytes.NewReader(body))
	if err != nil {
		m.Fatal(err)
	}
	if res.Body.Close(); res.StatusCode >= 300 {
		m.Fatalf("%s: %s", path, res.Status)
	}
}

// raised are the open anomalies of rules; nil while some shard does not answer.
func (m managed) raised() (out []string) {
	for a, err := range m.api.Alerts(m.Context(), client.AlertQuery{}) {
		if err != nil {
			return nil
		}
		if a.Closed == nil && strings.HasPrefix(a.Cause, "health") {
			out = append(out, a.DeviceID+" "+a.Cause+" "+a.ID)
		}
	}
	slices.Sort(out)
	return out
}

// TestGroupsStatesAndHealthOfAFleet goes through docs/guides/fleet.md on one cluster.
func TestGroupsStatesAndHealthOfAFleet(t *testing.T) {
	testcluster.Simulate(t, testGroupsStatesAndHealthOfAFleet)
}

func testGroupsStatesAndHealthOfAFleet(t *testing.T) {
	c := testcluster.Start(t, withShards(6))
	cl, err := client.New(client.Config{URL: "http://" + c.Nodes()[0].HTTP, Retries: 20})
	if err != nil {
		t.Fatal(err)
	}
	defer cl.Close()
	for _, part := range []struct {
		name string
		run  func(managed)
	}{{"groups", fleetGroups}, {"states", fleetStates}, {"health", fleetHealth}} {
		if !t.Run(part.name, func(t *testing.T) { part.run(managed{t, c, cl}) }) {
			break
		}
	}
}

func fleetGroups(m managed) {
	m.says("added to lamps: 2 devices newly created: lamp-1, lamp-2", "group", "add", "lamps", "lamp-1", "lamp-2")
	m.says("2 devices would be added to north", "group", "add", "north", "--where", `id like "lamp-*"`)
	m.says("added to north: 1 device", "group", "add", "north", "--where", `id = "lamp-2"`, "--confirm")
	m.says("0 devices, 1 unchanged", "group", "add", "north", "lamp-2")
	if _, err := m.api.AddToGroup(m.Context(), "a,b", "lamp-1"); !errors.Is(err, v1.ErrInvalid) {
		m.Errorf("a name with a comma is answered with %v", err)
	}
	m.says("!1 device not found: nobody", "group", "remove", "north", "nobody")
	m.says("!group \"south\" has no members", "group", "show", "south")
	m.says("lamp-2 made never", "group", "show", "north")

	// What a device reports, in whatever form, gives it no group and no right.
	if out, err := m.run("rules:\n  - {allow: connect, clients: '*'}\n  - {for: {fleet.group: north}, allow: publish, topics: 'north/#'}\ndry_run: true", "policy", "set", "site", "-"); err != nil {
		m.Fatal(out)
	}
	told := []byte(`{"sensors":{"on":1},"metadata":{"fleet.group":"north","group":"north","fleet":{"group":"north"},"state":"retired"}}`)
	if _, err := m.mustConnect(1, "lamp-1", "", "").Publish(m.Context(), &paho.Publish{Topic: "devices/lamp-1/telemetry", QoS: 1, Payload: told}); err != nil {
		m.Fatal(err)
	}
	m.post("/api/v1/telemetry", "application/json", []byte(`{"device_id":"lamp-3","sensors":{"on":1},"metadata":{"fleet.group":"north"}}`))
	m.selects(`group = "north"`, "lamp-2")
	m.selects(`group = "lamps" and fleet.group != "north" and state = "active" and attributes.group = "north"`, "lamp-1")
	m.says("site, line 3", "policy", "test", "lamp-2", "publish", "north/x")
	m.says("no rule allows it", "policy", "test", "lamp-1", "publish", "north/x")
	m.says("", "policy", "delete", "site")

	// Operators who work at the same time lose nothing.
	done := make(chan error)
	for i := range 8 {
		go func() { _, err := m.api.AddToGroup(m.Context(), fmt.Sprint("g", i), "lamp-3", "lamp-4"); done <- err }()
	}
	for range 8 {
		if err := <-done; err != nil {
			m.Error(err)
		}
	}
	if h, err := m.api.DeviceHealth(m.Context(), "lamp-4"); err != nil || len(h.Groups) != 8 {
		m.Errorf("groups are %v: %v", h.Groups, err)
	}
	m.says("removed from g0: 2 devices", "group", "remove", "g0", "--all", "--confirm")
	m.says("", "device", "delete", "lamp-4")
	m.says("RETIRED g1 0 1 0 0", "group", "list")
	m.says("lamps 1 1 0 0 north 1 0 0 0 (all devices) 1 2 0 0", "group", "list")
}

func fleetStates(m managed) {
	open := m.mustConnect(2, "lamp-1", "", "")
	m.says("suspended: 1 device", "device", "suspend", "lamp-1", "--reason", "unpaid")
	m.ended(open)
	m.refused(1, "lamp-1", "", "")
	m.says("(unpaid)", "device", "show", "lamp-1")
	m.says("!1 device not found: nobody", "device", "retire", "lamp-3", "nobody")
	m.selects(`state in ("suspended", "retired")`, "lamp-1 lamp-3")
	m.says("!state must be one of", "device", "list", "--where", `state = "gone"`)
	if _, err := m.api.SetState(m.Context(), v1.StateRequest{State: "made"}, "lamp-1"); !errors.Is(err, v1.ErrInvalid) {
		m.Errorf("made is set with %v", err)
	}
	m.says("back in service: 1 device", "device", "activate", "lamp-1")
	m.mustConnect(1, "lamp-1", "", "")

	const password = "correct horse battery"
	if out, err := m.run(password, "device", "register", "meter-1", "--password-file", "-"); err != nil {
		m.Fatal(out)
	}
	m.selects(`state = "made"`, "lamp-2 meter-1")
	m.says("", "device", "logins", "required", "--force")
	if out, err := m.run("rules: [{allow: connect, clients: '*'}]", "policy", "set", "any-id", "-"); err != nil {
		m.Fatal(out)
	}
	own, other := m.mustConnect(0, "meter-1", "meter-1", password), m.mustConnect(1, "other-id", "meter-1", password)
	m.says("retired: 1 device", "device", "retire", "meter-1")
	m.ended(own)
	m.ended(other)
	m.refused(2, "meter-1", "meter-1", password)
	m.refused(2, "other-id", "meter-1", password)
	m.says("back in service", "device", "activate", "meter-1")
	m.mustConnect(0, "meter-1", "meter-1", password)
	testenv.Eventually(m.T, "the audit log has the reason", func() bool {
		out, _ := m.run("", "audit", "list", "--json")
		return strings.Contains(out, "unpaid") && strings.Contains(out, "add-members")
	})
}

func fleetHealth(m managed) {
	var lines []byte
	for h := -48; h <= 0; h++ {
		at := time.Now().Add(time.Duration(h) * time.Hour).UTC().Format(time.RFC3339)
		for i := range 12 {
			lines = fmt.Appendf(lines, `{"device_id":"s%02d","timestamp":%q,"sensors":{"battery":%g},"metadata":{"signal_strength":%g}}`+"\n", i, at, 30-float64(h*i)/24, -70-float64(h*(i/11))/8)
		}
	}
	m.post("/api/v1/telemetry", "application/x-ndjson", lines)
	if d, err := m.api.Device(m.Context(), "s03"); err != nil || math.Abs(float64(*d.Health.Battery.Days)-10) > 0.1 || *d.Health.Signal.Trend != 0 {
		m.Fatalf("health is %+v: %v", d.Health, err)
	}
	m.selects("battery_trend < -9.5 and not signal_trend < -1", "s10")
	m.says("!character 11", "rule", "set", "bad", "battery < < 1")
	m.says("is active", "rule", "set", "empty-soon", "battery_days < 14", "--clear-after", "0s")
	testenv.Eventually(m.T, "nine anomalies", func() bool { return len(m.raised()) == 9 })
	m.says("60 s03 rule empty-soon", "alert", "list")
	m.says("empty-soon 60 9 0", "rule", "list")

	before := m.raised()
	if err := m.c.Nodes()[1].Kill(); err != nil {
		m.Fatal(err)
	}
	testenv.Eventually(m.T, "the same anomalies under new leaders", func() bool { return slices.Equal(m.raised(), before) })
	m.says("retired: 1 device", "device", "retire", "s03")
	m.post("/api/v1/telemetry", "application/json", fmt.Appendf(nil, `{"device_id":"s04","timestamp":%q,"sensors":{"battery":100}}`, time.Now().Add(5*time.Minute).UTC().Format(time.RFC3339)))
	testenv.Eventually(m.T, "those of a retired device and of a new battery have closed", func() bool { return slices.Equal(m.raised(), before[2:]) })
	m.selects(`state = "retired"`, "lamp-3 s03")
}
