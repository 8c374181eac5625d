package e2e

import (
	"errors"
	"slices"
	"strings"
	"testing"

	v1 "github.com/sluice-iot/sluice/api/v1"
	"github.com/sluice-iot/sluice/internal/dev/devcluster"
	"github.com/sluice-iot/sluice/internal/testing/otafleet"
	"github.com/sluice-iot/sluice/internal/testing/pgtest"
	"github.com/sluice-iot/sluice/internal/testing/testcluster"
	"github.com/sluice-iot/sluice/internal/testing/testenv"
)

// orderPump leaves one of everything that acts on the device pump, which is offline, and a message for an application.
func orderPump(t *testing.T, n *devcluster.Node) {
	t.Helper()
	post(t, n, `{"device_id":"pump","sensors":{"level":1}}`)
	for id, filter := range map[string]string{"pump": "cmd/pump/#", "dashboard": "devices/+/config"} {
		c := dialMQTT(t, n, mqttOptions{id: id})
		c.subscribe(filter, 1)
		_ = c.conn.Close()
	}
	nodes := []*devcluster.Node{n}
	send(t, nodes, "cmd/pump/valve", "old-queued", false)
	send(t, nodes, "devices/pump/config", "old-retained", true)
	views(t, n, `job create wipe --device pump --document {"operation":"old-wipe"}`, `job create paint --device pump --document {"operation":"old-paint"}`,
		`shadow update pump --desired {"mode":"old-desired"}`, "command send pump {\"do\":\"old-command\"}", "rule set full level>90 --on-open-command old-action")
}

// checkPumpHeld expects a cluster that has gone back to the state of orderPump.
func checkPumpHeld(t *testing.T, n *devcluster.Node) {
	t.Helper()
	if next := shadowHTTP(t, n, "GET", "/things/pump/jobs/$next", ""); strings.Contains(next, "wipe") {
		t.Errorf("the device is offered an old job: %s", next)
	}
	pump := dialMQTT(t, n, mqttOptions{id: "pump"})
	for _, filter := range []string{"devices/pump/config", "$aws/commands/things/pump/executions/+/request/json", "$aws/things/pump/jobs/notify-next", "$aws/things/pump/shadow/update/delta"} {
		pump.subscribe(filter, 1)
	}
	has := func(parts ...string) func() bool {
		return func() bool {
			all := strings.Join(pump.received(), "\n")
			return !slices.ContainsFunc(parts, func(part string) bool { return !strings.Contains(all, part) })
		}
	}
	t.Cleanup(func() {
		if t.Failed() {
			t.Logf("the device has received %q", pump.received())
		}
	})
	dashboard := dialMQTT(t, n, mqttOptions{id: "dashboard"})
	testenv.Eventually(t, "an application has its queue", func() bool { return slices.Contains(dashboard.received(), "old-retained") })

	post(t, n, `{"device_id":"pump","sensors":{"level":95}}`)
	eventuallyPrints(t, n, "alert list", "full")
	views(t, n, "shards resize 3", "command send pump {\"do\":\"new-command\"}", `shadow update pump --desired {"rpm":"new-desired"}`,
		`job create blink --device pump --document {"operation":"new-blink"}`)
	send(t, []*devcluster.Node{n}, "cmd/pump/valve", "new-message", false)
	testenv.Eventually(t, "new work reaches the device", has("new-command", "new-desired", "new-blink", "new-message"))
	if has("old-")() {
		t.Fatalf("the past has reached the device: %q", pump.received())
	}
	testenv.Eventually(t, "the alarm is raised", func() error {
		st, err := status(t, n)
		if err != nil {
			return err
		}
		return testenv.Expect(strings.Contains(strings.Join(st.Alarms, "\n"), "jobs: 2, rules with actions: 1, queued messages: 1, retained messages: 1, shadows"))
	})
	list, _, code := try(t, append([]string{"cluster", "resume"}, adminOf(n)...)...)
	wants(t, "the list", list, "wipe", "paint", "full", "cmd/pump/valve", "devices/pump/config", "(classic)", "revocations")
	if code != 1 {
		t.Errorf("exit code %d without --confirm", code)
	}

	views(t, n, "job cancel wipe", "cluster resume --confirm")
	testenv.Eventually(t, "the resumed work reaches the device", has("old-paint", "old-queued", "old-retained", "old-desired", "old-action"))
	if has("old-wipe")() || has("old-command")() {
		t.Errorf("canceled or ended work has reached the device: %q", pump.received())
	}
	wants(t, "the list", asAdmin(t, n, "cluster resume"), "nothing is withheld")
}

func TestRestoreWithholdsThePastFromDevices(t *testing.T) {
	testcluster.Simulate(t, testRestoreWithholdsThePastFromDevices)
}

func testRestoreWithholdsThePastFromDevices(t *testing.T) {
	c, r := testcluster.Start(t, singleNode(2, "")), newRepository(t)
	n := c.Nodes()[0]
	orderPump(t, n)
	asAdmin(t, n, "token create leaver --role viewer")
	first := r.json(t, n, "create").ID
	views(t, n, "job cancel wipe", "token revoke leaver")
	eventuallyPrints(t, n, "audit list", "revoke-token")
	r.run(t, n, "create")
	killAll(t, c)

	n = standby(t, singleNode(2, "")).Nodes()[0]
	wants(t, "the restore", r.run(t, n, "restore", "--backup", first), "repeated: ", "revoke-token leaver", "wipe", "closing of the cluster", "sluice cluster resume")
	if tokens := asAdmin(t, n, "token list"); strings.Contains(tokens, "leaver") {
		t.Errorf("the revoked token is back:\n%s", tokens)
	}
	checkPumpHeld(t, n)

	// A planned failback continues.
	r.run(t, n, "create")
	n = standby(t, singleNode(2, "")).Nodes()[0]
	r.run(t, n, "restore", "--keep-commands")
	wants(t, "the next job", shadowHTTP(t, n, "GET", "/things/pump/jobs/$next", ""), "paint")
}

func TestRollbackWithholdsThePastFromDevices(t *testing.T) {
	t.Parallel()
	testenv.Long(t)
	pg := pgtest.Start(t, pgtest.Options{FromTemplate: true})
	n := testcluster.Start(t, singleNode(1, pg.Database(t))).Nodes()[0]
	orderPump(t, n)
	rollBack := diskSnapshot(t, n)
	wants(t, "a restart", asAdmin(t, n, "cluster resume"), "nothing is withheld")
	asAdmin(t, n, "job cancel wipe")
	publishRound(t, n, 1, 1)
	testenv.Eventually(t, "all is flushed", func() bool { return totalsOf(t, n).Pending == 0 })
	rollBack()
	checkPumpHeld(t, n)
}

func TestRecoveryWithholdsThePastFromDevices(t *testing.T) {
	t.Parallel()
	testenv.Long(t)
	c := testcluster.Start(t, withShards(1))
	n := c.Nodes()[0]
	if err := c.Nodes()[1].Kill(); err != nil { // so that every commit needs the survivor
		t.Fatal(err)
	}
	allNodesReady(t, c)
	orderPump(t, n)
	killAll(t, c)
	say(t, recovery(t, n, nil, "--confirm"))
	if err := errors.Join(n.Start(), n.WaitReady(t.Context())); err != nil {
		t.Fatal(err)
	}
	startEmpty(t, c.Nodes()[1:]...)
	allNodesReady(t, c)
	threeVote(t, n)
	asAdmin(t, n, "rebalance") // a resize must wait for the moves
	checkPumpHeld(t, n)
}

func TestRestoreWithholdsRolloutsAndGatewaySettings(t *testing.T) {
	t.Parallel()
	testenv.Long(t)
	single := func(o *devcluster.Options) {
		singleNode(1, "")(o)
		o.Edge = true
	}
	u, backups := startUpdating(t, single), newRepository(t)
	createSite(t, u.Cluster, v1.SiteRequest{ID: "plant"})
	u.fleet(t, "lamp", 2, otafleet.Good).Stop()
	succeeds(t, u.first, "firmware", "rollout", "start", "lamp", "2", "--stages", "all")
	isOffered := func(n *devcluster.Node) bool {
		return strings.Contains(shadowHTTP(t, n, "GET", "/things/lamp-1/jobs/$next", ""), "jobId")
	}
	testenv.Eventually(t, "the update is offered", func() bool { return isOffered(u.first) })
	backups.run(t, u.first, "create")
	killAll(t, u.Cluster)

	n := standby(t, single).Nodes()[0]
	backups.run(t, n, "restore", "--without-authority")
	if isOffered(n) {
		t.Error("the restored cluster offers the update")
	}
	_, stderr, code := try(t, "gateway", "config", "set", "plant", fileWith(t, "log: {level: debug}"), "--wait", "--api", n.URL())
	if code != 1 || !strings.Contains(stderr, "sluice cluster resume") {
		t.Errorf("waiting for a gateway ends with %d and %q, want 1 and the hold as the cause", code, stderr)
	}
	views(t, n, "cluster resume --confirm")
	testenv.Eventually(t, "the update is offered again", func() bool { return isOffered(n) })
}

func TestRestoreOntoClosedNodesIsClosed(t *testing.T) {
	testcluster.Simulate(t, testRestoreOntoClosedNodesIsClosed)
}

func testRestoreOntoClosedNodesIsClosed(t *testing.T) {
	c, r := testcluster.Start(t, singleNode(1, "")), newRepository(t)
	r.run(t, c.Nodes()[0], "create")
	killAll(t, c)
	n := standby(t, func(o *devcluster.Options) {
		o.Nodes = 1
		o.Environ = []string{"SLUICE_CLUSTER_INIT_CLOSED=true", "SLUICE_HTTP_AUTH_ANONYMOUS=none"}
	}).Nodes()[0]
	wants(t, "the restore", r.run(t, n, "restore"), "the restored cluster is closed")
	wants(t, "security", asAdmin(t, n, "cluster security"), "the cluster is closed")
	testenv.Eventually(t, "an empty hold ends by itself", func() bool {
		out, _, _ := try(t, append([]string{"cluster", "resume"}, adminOf(n)...)...)
		return strings.Contains(out, "nothing is withheld")
	})
}

func TestCopyOfTheDisksStartsIsolated(t *testing.T) {
	testcluster.Simulate(t, testCopyOfTheDisksStartsIsolated)
}

func testCopyOfTheDisksStartsIsolated(t *testing.T) {
	n := testcluster.Start(t, singleNode(1, "")).Nodes()[0]
	post(t, n, `{"device_id":"pump","sensors":{"level":1}}`)
	restartWith(t, n, "cluster.isolated=true")
	wants(t, "the copy", asAdmin(t, n, "device list"), "pump")
	fails(t, n, "isolated copy", "command", "send", "pump", "stop")
	newRepository(t).refuses(t, n, "isolated copy", "create")
	if _, err := tryMQTT(t, n, mqttOptions{id: "pump"}); err == nil {
		t.Error("a device has connected to the copy")
	}
}

// restartWith restarts a node with further values in its configuration.
func restartWith(t *testing.T, n *devcluster.Node, values ...string) {
	t.Helper()
	if err := n.Kill(); err != nil {
		t.Fatal(err)
	}
	for _, value := range values {
		n.Cmd = append(n.Cmd, "--set", value)
	}
	if err := errors.Join(n.Start(), n.WaitReady(t.Context())); err != nil {
		t.Fatal(err)
	}
}
