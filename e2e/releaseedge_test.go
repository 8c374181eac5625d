package e2e

import (
	"testing"

	"github.com/sluice-iot/sluice/internal/dev/devcluster"
	"github.com/sluice-iot/sluice/internal/dev/devedge"
)

// makeEdge leaves a site with a remote configuration, readings and an alert that its agent has raised.
func makeEdge(t *testing.T, c *devcluster.Cluster) {
	t.Helper()
	n := c.Nodes()[0]
	post(t, n, `{"device_id":"mill-b","sensors":{"n":0}}`)
	succeeds(t, n, "rule", "set", "mill-fast", "n >= 8")
	s := startEdge(t, c, "mill", "")
	succeeds(t, n, "shadow", "update", "mill", "--name", "edge", "--desired", `{"config":"queue: {max_size: 2GiB}"}`)
	s.await(func(st devedge.Status) bool { return st.QueueBytesMax > 1<<30 })
	s.count("mill-a", 0, 1)
	s.await(func(st devedge.Status) bool { return st.Backlog == 0 && len(st.Problems) == 0 })
	s.count("mill-a", 1, 10)
	wantEdge(t, n)
	s.must(s.Stop())
}

// wantEdge checks the data of makeEdge.
func wantEdge(t *testing.T, n *devcluster.Node) {
	t.Helper()
	eventuallyPrints(t, n, "gateway show mill", "mill-*", "linux/")
	eventuallyPrints(t, n, "shadow get mill --name edge", "max_size: 2GiB")
	eventuallyPrints(t, n, "alert list --open --device mill-a", "mill-fast")
	storedOnce(t, n, "mill-a", 10)
}
