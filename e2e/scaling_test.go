package e2e

import (
	"encoding/json"
	"slices"
	"strings"
	"sync"
	"testing"

	v1 "github.com/sluice-iot/sluice/api/v1"
	"github.com/sluice-iot/sluice/internal/dev/devcluster"
	"github.com/sluice-iot/sluice/internal/dev/relay"
	"github.com/sluice-iot/sluice/internal/testing/testcluster"
	"github.com/sluice-iot/sluice/internal/testing/testenv"
	"github.com/sluice-iot/sluice/telemetry"
)

// roundRobin is a load balancer that gives connections to its nodes in turn.
type roundRobin struct {
	relay.Relay
	mu    sync.Mutex
	addrs []string
	turn  int
}

func newRoundRobin(t *testing.T, nodes []*devcluster.Node) *roundRobin {
	b := &roundRobin{}
	b.use(nodes)
	b.Pick = func() string {
		b.mu.Lock()
		defer b.mu.Unlock()
		b.turn++
		return b.addrs[b.turn%len(b.addrs)]
	}
	if err := b.Listen(); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(b.Close)
	return b
}

func (b *roundRobin) use(nodes []*devcluster.Node) {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.addrs = nil
	for _, n := range nodes {
		b.addrs = append(b.addrs, n.MQTT)
	}
}

// addNodes starts nodes, and waits until they serve.
func addNodes(t *testing.T, c *devcluster.Cluster, zones ...string) {
	t.Helper()
	for _, zone := range zones {
		if _, err := c.Add(zone); err != nil {
			t.Fatal(err)
		}
	}
	for _, n := range c.Nodes() {
		cl := clientOf(t, n)
		testenv.Eventually(t, n.ID+" serves", func() bool { return cl.Ready(t.Context()) == nil })
	}
}

func planOf(t *testing.T, n *devcluster.Node, args ...string) (plan v1.Rebalance) {
	t.Helper()
	if err := json.Unmarshal([]byte(succeeds(t, n, append([]string{"rebalance", "--json"}, args...)...)), &plan); err != nil {
		t.Fatal(err)
	}
	return plan
}

func TestNodesComeAndLeaveByCommandsAndWhatIsUnsafeIsRefused(t *testing.T) {
	testcluster.Simulate(t, testNodesComeAndLeaveByCommandsAndWhatIsUnsafeIsRefused)
}

func testNodesComeAndLeaveByCommandsAndWhatIsUnsafeIsRefused(t *testing.T) {
	c := testcluster.Start(t, withShards(6))
	first := c.Nodes()[0]
	lb := newRoundRobin(t, c.Nodes())
	load := newDeviceLoad(t, lb)
	load.more(40)
	fails(t, first, "2 nodes would be left for 3 replicas", "nodes", "remove", "n1")
	fails(t, first, "the loss of one zone", "cluster", "replicas", "2")
	fails(t, first, `"n9" is not in this cluster`, "nodes", "remove", "n9")
	wants(t, "a plan", succeeds(t, first, "rebalance", "--dry-run", "--add", "a,b"), "n0    new+1", "6 -> 4", "plan: 4 replica moves")

	succeeds(t, first, "rebalance", "--pause", "1h")
	addNodes(t, c, "a", "b")
	testenv.Eventually(t, "four moves wait for the end of the pause", func() bool { // at first a new node may not answer
		plan := planOf(t, first, "--dry-run")
		return len(plan.Moves) == 4 && plan.Paused && plan.Bytes > 0 && plan.Moves[0].Why == "moves are paused"
	})
	wants(t, "status", succeeds(t, first, "status"), "moves are paused until")
	wants(t, "rebalance", succeeds(t, first, "rebalance"), "0 -> 2", "replicas are balanced", "--clients to redistribute them")
	fails(t, first, "reconnected to the busier nodes", "rebalance", "--clients")
	lb.use(c.Nodes())
	for _, n := range planOf(t, first, "--clients").Nodes {
		if n.Clients != nil && *n.Clients < 6 {
			t.Errorf("afterwards %s has %d of 40 clients", n.ID, *n.Clients)
		}
	}
	testenv.Eventually(t, "every node has its share of replicas and leaders", func() bool { // leaders leave a disk for as long as it is slow
		return !slices.ContainsFunc(planOf(t, first, "--dry-run").Nodes, func(n v1.NodeLoad) bool { return n.Now != n.After })
	})
	fails(t, first, "no node would be left in zone c", "nodes", "remove", "n2")

	release, err := clientOf(t, first).HoldChange(t.Context(), v1.Change{Kind: "upgrade", What: "to 2.0"})
	if err != nil {
		t.Fatal(err)
	}
	fails(t, c.Nodes()[1], "an upgrade is in progress (to 2.0)", "nodes", "remove", "n3")
	wants(t, "changes", succeeds(t, first, "cluster", "changes"), "upgrade")
	release()

	// Either node of zone a may leave. Two operators ask at once, each the node that is to go.
	rivals := []*devcluster.Node{c.Nodes()[0], c.Nodes()[3]}
	var errs [2]error
	var wg sync.WaitGroup
	for i, n := range rivals {
		cl := clientOf(t, n)
		wg.Go(func() { errs[i] = cl.Leave(t.Context(), telemetry.NodeID(n.ID)) })
	}
	wg.Wait()
	if (errs[0] == nil) == (errs[1] == nil) {
		t.Fatalf("two operators: %v", errs)
	}
	leaver, other := rivals[0], c.Nodes()[1]
	if errs[0] != nil {
		leaver = rivals[1]
	}
	fails(t, other, "being moved off "+leaver.ID+": only one change can run at a time", "nodes", "remove", "n4")
	stdout, stderr, code := try(t, "nodes", "remove", leaver.ID, "--api", "http://"+leaver.HTTP)
	if code != 0 || !strings.Contains(stdout, leaver.ID+" left the cluster") || progressLine.ReplaceAllString(stderr, "") != "" {
		t.Fatalf("exit code %d\n%s%s", code, stderr, stdout)
	}
	testenv.Eventually(t, "its process ends", func() bool { return !leaver.Running() })
	load.judge(other)

	eventuallyPrints(t, other, "nodes ok-to-stop n2")
	if err := c.Nodes()[2].Kill(); err != nil {
		t.Fatal(err)
	}
	testenv.Eventually(t, "n4 may not stop", func() bool {
		_, stderr, _ := try(t, "nodes", "ok-to-stop", "n4", "--api", "http://"+other.HTTP)
		return strings.Contains(stderr, "shards would have no quorum: wait for n2")
	})
	fails(t, other, "n2 is unreachable", "nodes", "remove", "n4")
	fails(t, other, "would have no quorum", "drain", "n4", "--wait")
	wants(t, "audit", succeeds(t, other, "audit", "list", "--action", "leave"), "refused", "done")
}
