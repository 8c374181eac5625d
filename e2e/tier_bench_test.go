package e2e

import (
	"errors"
	"os"
	"slices"
	"testing"
	"time"

	v1 "github.com/sluice-iot/sluice/api/v1"
	"github.com/sluice-iot/sluice/internal/dev/devcluster"
	"github.com/sluice-iot/sluice/internal/testing/s3test"
	"github.com/sluice-iot/sluice/internal/testing/testcluster"
	"github.com/sluice-iot/sluice/internal/testing/testenv"
)

// TestTierKeepsNodesLight times operations on two clusters in turn. The second has ten times the rows.
func TestTierKeepsNodesLight(t *testing.T) {
	if os.Getenv("BENCH_TIER") == "" {
		t.Skip("run by make bench-tier")
	}
	const rounds, days, postsPerDay = 9, 10, 18 // enough to fill the deduplication windows of both
	server := s3test.StartSeaweed(t)
	server.Inject(s3test.Delay(30 * time.Millisecond))
	var clusters [2]*tiered
	for i, history := range []int{days, 10 * days} {
		clusters[i] = startTiered(t, server, false, func(o *devcluster.Options) { // a long-running cluster has truncated its logs
			o.Environ = append(o.Environ, "SLUICE_WAL_SNAPSHOT_KIB=64", "SLUICE_WAL_REPLAY_TIME=10ms", "SLUICE_WAL_TRAILING_ENTRIES=16")
		})
		for day := range history {
			for second := range postsPerDay {
				post(t, clusters[i].Nodes()[0], tierDay(day-history, time.Duration(second)*time.Second))
			}
			time.Sleep(time.Second) // one window
		}
		clusters[i].awaitTiered(t, history*postsPerDay*3*96*tierDevices)
		t.Logf("%.0f objects with %.0f rows", clusters[i].total(t, "sluice_tier_objects"), clusters[i].total(t, "sluice_tier_rows"))
	}
	requests := server.Requests.Load()
	for name, operation := range map[string]func(*tiered){
		"start":          func(c *tiered) { c.restartLast(t, false) },
		"replace a node": func(c *tiered) { c.restartLast(t, true) },
		"backup":         func(c *tiered) { newRepository(t).run(t, c.Nodes()[0], "create") },
	} {
		var took [2][]time.Duration
		for i := range 2 * rounds {
			began := time.Now()
			operation(clusters[i%2])
			took[i%2] = append(took[i%2], time.Since(began))
			testcluster.Settle(t, clusters[i%2].Cluster)
		}
		short, long := slices.Sorted(slices.Values(took[0]))[rounds/2], slices.Sorted(slices.Values(took[1]))[rounds/2]
		t.Logf("%s: %v, and %v with ten times the history: %.2f", name, short.Round(time.Millisecond), long.Round(time.Millisecond), float64(long)/float64(short))
	}
	if n, local := server.Requests.Load()-requests, clusters[1].total(t, "sluice_parquet_rows"); n > 0 || local > 0 {
		t.Errorf("the operations made %d range requests and left %v rows on the nodes", n, local)
	}
}

// restartLast kills a node, optionally empties its disk, and waits until all its replicas vote.
func (c *tiered) restartLast(t *testing.T, empty bool) {
	n := c.Nodes()[2]
	err := n.Kill()
	if empty {
		err = errors.Join(err, os.RemoveAll(n.Data))
	}
	if err := errors.Join(err, n.Start()); err != nil {
		t.Fatal(err)
	}
	cl := clientOf(t, n)
	testenv.Eventually(t, "the node is ready and votes", func() error {
		status, err := cl.Status(t.Context())
		voters := 0
		for _, s := range status.Shards {
			for _, r := range s.Replicas {
				if r.Role != v1.RoleNonvoter && r.Incarnation > 0 {
					voters++
				}
			}
		}
		if err != nil {
			return err
		}
		return testenv.Expect(voters > 0 && voters == 3*len(status.Shards) && cl.Ready(t.Context()) == nil)
	})
}
