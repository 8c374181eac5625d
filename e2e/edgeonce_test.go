package e2e

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"sync"
	"testing"
	"time"

	v1 "github.com/sluice-iot/sluice/api/v1"
	"github.com/sluice-iot/sluice/internal/dev/devcluster"
	"github.com/sluice-iot/sluice/internal/dev/devedge"
	"github.com/sluice-iot/sluice/internal/lib/clock"
	"github.com/sluice-iot/sluice/internal/testing/testbin"
	"github.com/sluice-iot/sluice/internal/testing/testcluster"
	"github.com/sluice-iot/sluice/internal/testing/testenv"
)

// count publishes the values from to to-1. They have no timestamps, so only the agent can tell a retransmission.
func (s *edgeSite) count(device string, from, to int) {
	var payloads []string
	for n := from; n < to; n++ {
		payloads = append(payloads, fmt.Sprintf(`{"sensors":{"n":%d}}`, n))
	}
	s.publish("devices/"+device+"/telemetry", payloads...)
}

// storedOnce waits until a device has exactly the values 0 to total-1.
func storedOnce(t *testing.T, n *devcluster.Node, device string, total int) {
	t.Helper()
	var values []float64
	defer func() { t.Logf("%s has %d rows, want %d", device, len(values), total) }()
	testenv.Eventually(t, "each value of "+device+" is stored once", func() error {
		rows, err := readings(t.Context(), n, device)
		values = values[:0]
		for _, r := range rows {
			values = append(values, r.Value)
		}
		slices.Sort(values)
		if err != nil {
			return err
		}
		return testenv.Expect(len(values) == total && values[total-1] == float64(total-1) && len(slices.Compact(values)) == total)
	})
}

func awaitSite(t *testing.T, n *devcluster.Node, name string, ok func(v1.Site) bool) (site v1.Site) {
	t.Helper()
	cl := clientOf(t, n)
	defer func() { t.Logf("%+v", site) }()
	testenv.Eventually(t, "the cluster has the status of "+name, func() error {
		var err error
		site, err = cl.Site(t.Context(), name)
		if err != nil {
			return err
		}
		return testenv.Expect(ok(site))
	})
	return site
}

func TestEdgeStoresEachAcknowledgedReadingOnce(t *testing.T) {
	t.Parallel()
	c := testcluster.Start(t, withEdge)
	node := c.Nodes()[0]
	const config = "uplink: {batch_interval: 50ms, max_backoff: 500ms, timeout: 4s}\nqueue: {commit_delay: 20ms}"
	s := startEdge(t, c, "plant", config)

	t.Log("the agent is killed with publishes in flight")
	s.link.Away(true)
	var publishing sync.WaitGroup
	defer publishing.Wait()
	publishing.Go(func() { s.count("plant-a", 0, 20_000) })
	for _, backlog := range []uint64{1000, 8000} {
		s.await(func(st devedge.Status) bool { return st.Backlog >= backlog })
		s.restart()
	}
	publishing.Wait()
	s.publish("devices/plant-a/telemetry", "not JSON")

	t.Log("its card is copied, and the backlog drains without a new message")
	s.Kill()
	clone := &edgeSite{t: t, Agent: newEdgeAgent(t)}
	s.must(exec.Command("cp", "-a", s.Data, clone.Data).Run())
	s.link.Away(false)
	s.restart()
	s.await(devedge.Drained)

	t.Log("the link silently loses acknowledgements, and then data")
	for i, drop := range []func(bool){s.dropDown.Store, s.dropUp.Store} {
		drop(true)
		s.count("plant-b", 500*i, 500*(i+1))
		s.await(func(st devedge.Status) bool { return !st.Connected })
		drop(false)
		s.link.Cut()
		s.await(devedge.Drained)
	}

	t.Log("all nodes are killed, and the cluster is resized")
	publishing.Go(func() { s.count("plant-b", 1000, 9000) })
	s.await(func(devedge.Status) bool { rows, _ := readings(t.Context(), node, "plant-b"); return len(rows) > 1000 })
	for _, n := range c.Nodes() {
		s.must(n.Kill())
	}
	for _, n := range c.Nodes() {
		s.must(n.Start())
	}
	s.must(c.WaitReady(t.Context()))
	testenv.Eventually(t, "the resize is accepted", func() bool {
		return testcluster.Command(t, "shards", "resize", "5", "--api", "http://"+node.HTTP).Run() == nil
	})
	publishing.Wait()
	s.await(devedge.Drained)

	t.Log("the copy starts with the old backlog, and both gateways take new messages")
	s.must(clone.Configure("uplink: {batch_interval: 50ms, max_backoff: 10s}")) // leaves a slow machine time for a commit
	s.must(clone.Start(t.Context()))
	clone.count("plant-a", 20_000, 20_100)
	s.count("plant-a", 20_100, 20_200)
	s.await(func(st devedge.Status) bool { return st.Backlog == 0 })
	s.must(s.Stop())
	clone.await(devedge.Drained)
	awaitFlushed(t, c)
	storedOnce(t, node, "plant-a", 20_200)
	storedOnce(t, node, "plant-b", 9000)
	ledger, err := clientOf(t, node).Ledger(t.Context())
	if s.must(err); ledger.Totals.Quarantined != 1 || ledger.Totals.Duplicate == 0 {
		t.Errorf("ledger: %+v", ledger.Totals)
	}
}

// damagedQueueIsReported overwrites a sector in the middle of the journal.
func damagedQueueIsReported(t *testing.T, c *devcluster.Cluster) {
	s := startEdge(t, c, "worn", "")
	s.link.Away(true)
	s.await(func(st devedge.Status) bool { return !st.Connected })
	for i := range 15 {
		s.count("worn-a", 100*i, 100*(i+1))
	}
	s.Kill()
	segments, _ := filepath.Glob(filepath.Join(s.Data, "queue", "*.wal"))
	f, err := os.OpenFile(segments[0], os.O_WRONLY, 0)
	s.must(err)
	defer f.Close()
	_, err = f.WriteAt(make([]byte, 512), 20<<10)
	s.must(err)
	s.link.Away(false)
	s.restart()
	s.await(devedge.Drained)
	lost := 0
	for _, loss := range awaitSite(t, c.Nodes()[0], "worn", func(site v1.Site) bool { return site.Damaged > 0 }).Losses {
		lost += int(loss.Messages)
	}
	rows, err := readings(t.Context(), c.Nodes()[0], "worn-a")
	if s.must(err); lost == 0 || lost > 200 || len(rows) != 1500-lost {
		t.Errorf("%d of 1500 messages are stored, and %d reported as lost", len(rows), lost)
	}
}

func gatewayWithoutAClock(t *testing.T, c *devcluster.Cluster) {
	s := createSite(t, c, v1.SiteRequest{ID: "pi"})
	offset := filepath.Join(t.TempDir(), "offset")
	s.must(os.WriteFile(offset, fmt.Append(nil, 30_000-time.Now().UnixMilli()), 0o600))
	s.Command, s.Environ = []string{testbin.Variant{Package: devedge.Package, Tags: "testclock"}.Path(t)}, []string{clock.Env + "=" + offset}
	s.must(s.Enroll(t.Context(), s.enrollment))
	s.link.Away(true)
	s.must(s.Start(t.Context()))
	from := time.Now()
	s.count("pi-a", 0, 1)
	s.restart()
	s.publish("devices/pi-a/telemetry", `{"timestamp":"1970-01-01T00:00:40Z","sensors":{"n":1}}`,
		fmt.Sprintf(`{"timestamp":%d,"sensors":{"n":2}}`, time.Now().UnixMilli()))
	s.link.Away(false)
	storedOnce(t, c.Nodes()[0], "pi-a", 3)
	rows, err := readings(t.Context(), c.Nodes()[0], "pi-a")
	s.must(err)
	for _, r := range rows {
		// The repair is as uncertain as the round trip, which took less than this test.
		if r.Time.Sub(from).Abs() > 2*time.Since(from)+2*time.Second {
			t.Errorf("value %v has the time %v, want about %v", r.Value, r.Time, from)
		}
	}
}
