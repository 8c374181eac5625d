package e2e

import (
	"os"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	v1 "github.com/sluice-iot/sluice/api/v1"
	"github.com/sluice-iot/sluice/internal/dev/devcluster"
	"github.com/sluice-iot/sluice/internal/testing/testcluster"
	"github.com/sluice-iot/sluice/internal/testing/testenv"
)

// TestClusterOfOneNodeGetsThreeCopiesAsOthersJoin is how Kubernetes starts one: the first
// node creates the cluster before the others are there. Under load they are given their
// copies, and then the first node dies with its disk.
func TestClusterOfOneNodeGetsThreeCopiesAsOthersJoin(t *testing.T) {
	testcluster.Simulate(t, testClusterOfOneNodeGetsThreeCopiesAsOthersJoin)
}

func testClusterOfOneNodeGetsThreeCopiesAsOthersJoin(t *testing.T) {
	c := testcluster.Start(t, func(o *devcluster.Options) { o.Nodes, o.Zones = 1, []string{"a"} })
	first := c.Nodes()[0]
	early := `{"device_id":"early","timestamp":"2026-01-23T15:24:46.123456","sensors":{"t":1}}`
	if counts := post(t, first, early); counts.Applied != 1 {
		t.Fatalf("%+v", counts)
	}
	alone := succeeds(t, first, "status")
	wants(t, "status of the only node", alone, "3 of 3 shards have fewer than the 3 configured replicas (lowest: 1). Nodes missing: 2.")
	if n := strings.Count(alone, "ALARM"); n != 1 {
		t.Errorf("%d alarms of a cluster that is being set up:\n%s", n, alone)
	}
	for _, zone := range []string{"b", "c"} {
		if _, err := c.Add(zone); err != nil {
			t.Fatal(err)
		}
	}
	fleet, stop := publish(t, c)
	second := c.Nodes()[1]
	began := time.Now()
	placed(t, second, "every shard has three copies in three zones", func(st *v1.Status, _ map[string]int) bool {
		short := slices.ContainsFunc(st.Shards, func(s v1.Shard) bool { return len(s.Replicas) != 3 })
		return !short && st.ZoneSafe && len(st.Moves) == 0 && len(st.Alarms) == 0
	})
	t.Logf("the shards went from one copy to three under load in %v", time.Since(began))
	testcluster.Settle(t, c)
	if err := first.Kill(); err != nil {
		t.Fatal(err)
	}
	if err := os.RemoveAll(first.Data); err != nil {
		t.Fatal(err)
	}
	placed(t, second, "every shard has a leader without the first node", func(st *v1.Status, _ map[string]int) bool {
		return leads(st.Shards, first.ID) == 0
	})
	stop()
	judgeVia(t, second, fleet)
	awaitReadings(t, second, "early", []string{"2026-01-23T15:24:46.123456Z t 1"})
	if err := first.Start(); err != nil {
		t.Fatal(err)
	}
	everybodyVotes(t, first)
	judgeVia(t, first, fleet)
}

// TestCommandsSayWhatIsMissingWithoutAQuorum, and soon: they took minutes.
func TestCommandsSayWhatIsMissingWithoutAQuorum(t *testing.T) {
	t.Parallel()
	c := testcluster.Start(t, withShards(24)) // timeouts per shard would add up
	last := c.Nodes()[0]
	post(t, last, `{"device_id":"d1","timestamp":1800000000,"sensors":{"t":1}}`)
	for _, n := range c.Nodes()[1:] {
		if err := n.Kill(); err != nil {
			t.Fatal(err)
		}
	}
	testenv.Eventually(t, "the other nodes are missed", func() bool { return strings.Count(succeeds(t, last, "status"), "dead") >= 2 })
	// Four seconds on a machine of their own.
	const soon = 20 * time.Second
	var commands sync.WaitGroup
	for command, want := range map[string]string{
		"query d1":                     "has no leader: 1 of 3 replicas is reachable, nodes n1 and n2 are unreachable: start them",
		"device show d1":               "nodes n1 and n2 are unreachable",
		"device attributes set d1 a=b": "nodes n1 and n2 are unreachable",
		"device list":                  "24 of 24 shards have no leader (0, 1, 2, 3, 4, ...): nodes n1 and n2 are unreachable",
		"alert list":                   "nodes n1 and n2 are unreachable",
		"quarantine list":              "nodes n1 and n2 are unreachable",
		"nodes evict n2":               "nothing was changed: the cluster has no quorum: 1 of 3 voting nodes are reachable, no response from n1, n2",
		"drain n2":                     "the cluster has no quorum",
		"drain n0 --cancel":            "the cluster has no quorum",
		"cluster replicas 2":           "the cluster has no quorum",
		"cluster init":                 "already initialised",
	} {
		commands.Go(func() {
			began := time.Now()
			fails(t, last, want, strings.Fields(command)...)
			if took := time.Since(began); took > soon {
				t.Errorf("sluice %s took %v", command, took)
			}
		})
	}
	commands.Wait()
	began := time.Now()
	wants(t, "status", succeeds(t, last, "status"), "ALARM: the cluster has no quorum", "24 of 24 shards have no leader", "ledger unavailable")
	if took := time.Since(began); took > soon {
		t.Errorf("sluice status took %v", took)
	}
	if err := c.Nodes()[1].Start(); err != nil {
		t.Fatal(err)
	}
	placed(t, last, "the shards go on with two nodes, and nothing was evicted or drained", func(st *v1.Status, _ map[string]int) bool {
		return len(st.Nodes) == 3 && st.Replicas == 3 && !slices.ContainsFunc(st.Nodes, func(n v1.Node) bool { return n.State == v1.NodeDraining })
	})
}
