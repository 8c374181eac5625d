package e2e

import (
	"context"
	"flag"
	"fmt"
	"os"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/sluice-iot/sluice/api/client"
	"github.com/sluice-iot/sluice/bench"
	"github.com/sluice-iot/sluice/internal/dev/devcluster"
	"github.com/sluice-iot/sluice/internal/testing/testbin"
	"github.com/sluice-iot/sluice/internal/testing/testcluster"
	"github.com/sluice-iot/sluice/internal/testing/testenv"
)

// binary is the sluice executable, built once for all tests. A simulation has none.
var binary string

const patience = testenv.Timeout

func TestMain(m *testing.M) {
	flag.Parse()
	if testing.Short() {
		fmt.Println("not run with -short")
		return
	}
	if testcluster.Simulated() {
		os.Exit(m.Run())
	}
	os.Exit(testbin.Run(func() int {
		var err error
		if binary, err = (testbin.Variant{}).Build(); err != nil {
			fmt.Fprintln(os.Stderr, err)
			return 1
		}
		return m.Run()
	}))
}

// withShards overrides the default of three shards, one for each node to lead.
// Every shard costs CPU time, so ask for more only where the test depends on them.
func withShards(n uint32) func(*devcluster.Options) {
	return func(o *devcluster.Options) { o.Shards = n }
}

func mqttAddrs(c *devcluster.Cluster) []string {
	var out []string
	for _, n := range c.Nodes() {
		out = append(out, n.MQTT)
	}
	return out
}

// readings reads everything of a device through one node.
func readings(ctx context.Context, n *devcluster.Node, device string) ([]bench.Stored, error) {
	cl, err := n.Client()
	if err != nil {
		return nil, err
	}
	defer cl.Close()
	var out []bench.Stored
	for r, err := range cl.Readings(ctx, client.ReadingsQuery{Device: device}) {
		if err != nil {
			return nil, err
		}
		out = append(out, bench.Stored{Time: time.UnixMicro(int64(r.Time)).UTC(), Sensor: r.Sensor, Value: float64(r.Value)})
	}
	return out, nil
}

// syncBuffer collects output that a test reads while the process is running.
type syncBuffer struct {
	mu sync.Mutex
	b  strings.Builder
}

func (s *syncBuffer) Write(p []byte) (int, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.b.Write(p)
}

func (s *syncBuffer) String() string {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.b.String()
}
