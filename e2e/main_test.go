package e2e

import (
	"context"
	"flag"
	"fmt"
	"io"
	"log/slog"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/sluice-iot/sluice/api/client"
	"github.com/sluice-iot/sluice/bench"
	"github.com/sluice-iot/sluice/bench/devcluster"
	"github.com/sluice-iot/sluice/internal/testing/testbin"
)

// binary is the sluice executable, built once for all tests.
var binary string

func TestMain(m *testing.M) {
	flag.Parse()
	if testing.Short() {
		fmt.Println("not run with -short")
		return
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

// start runs a cluster for one test and stops it at its end.
func start(t testing.TB, change ...func(*devcluster.Options)) *devcluster.Cluster {
	t.Helper()
	dir := t.TempDir()
	port, err := devcluster.FreePorts(6)
	if err != nil {
		t.Fatal(err)
	}
	opt := devcluster.Options{
		Binary: binary, Dir: dir, Nodes: 3, Zones: []string{"a", "b", "c"}, MQTTPort: port, HTTPPort: port + 3,
		Shards: 3, FlushInterval: 2 * time.Second,
	}
	_, benchmark := t.(*testing.B)
	if benchmark {
		opt.Shards = 24 // as in the published figures
	}
	for _, f := range change {
		f(&opt)
	}
	if !benchmark && opt.LogMaxMiB == 0 {
		// Every new node fills four segments with zeros. A later entry of Environ overrides this one.
		opt.Environ = append([]string{"SLUICE_WAL_SEGMENT_MIB=4"}, opt.Environ...)
	}
	c, err := devcluster.Start(t.Context(), slog.New(slog.NewTextHandler(io.Discard, nil)), opt)
	if err != nil {
		t.Fatalf("start cluster: %v", err)
	}
	t.Cleanup(func() {
		if t.Failed() {
			showShards(t, c)
		}
		if err := c.Stop(context.Background()); err != nil {
			t.Errorf("stop cluster: %v", err)
		}
		if t.Failed() {
			keepLogs(t, dir)
		}
	})
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	if err := c.WaitReady(ctx); err != nil {
		t.Fatalf("wait for cluster: %v", err)
	}
	if opt.Nodes >= 3 && opt.Binary == binary { // earlier releases lack the metric
		awaitMetaVoters(t, c)
	}
	return c
}

// awaitMetaVoters waits until the meta group tolerates the loss of a node. It starts with one voter, and readiness does
// not wait for the promotion of the others.
func awaitMetaVoters(t testing.TB, c *devcluster.Cluster) {
	t.Helper()
	for _, n := range c.Nodes() {
		cl, err := n.Client()
		if err != nil {
			t.Fatal(err)
		}
		defer cl.Close()
		poll(t, n.ID+" knows three voters of the meta group", 50*time.Millisecond, time.Minute, func() bool {
			metrics, err := devcluster.Metrics(t.Context(), cl)
			return err == nil && metrics["sluice_meta_voters"] >= 3
		})
	}
}

// showShards shows the shards of a failed test as a running node sees them.
func showShards(t testing.TB, c *devcluster.Cluster) {
	ctx, cancel := context.WithTimeout(context.Background(), 10*time.Second)
	defer cancel()
	for _, n := range c.Nodes() {
		if n.Running() {
			out, err := exec.CommandContext(ctx, binary, "shards", "--api", "http://"+n.HTTP).CombinedOutput()
			t.Logf("sluice shards, by %s: %v\n%s", n.ID, err, out)
			return
		}
	}
}

// keepLogs shows the ends of the nodes' logs of a failed test.
func keepLogs(t testing.TB, dir string) {
	logs, err := filepath.Glob(filepath.Join(dir, "n*.log"))
	if err != nil {
		t.Error(err)
	}
	for _, name := range logs {
		b, err := os.ReadFile(name)
		if err != nil {
			t.Error(err)
			continue
		}
		t.Logf("%s ends:\n%s", filepath.Base(name), b[max(0, len(b)-3000):])
	}
}

// poll calls ok until it returns true. It pauses longer after a slow call, such as
// one that starts a process, to leave the CPU to the nodes.
func poll(t testing.TB, what string, interval, timeout time.Duration, ok func() bool) {
	t.Helper()
	const pauseMax = 500 * time.Millisecond
	for deadline := time.Now().Add(timeout); ; {
		began := time.Now()
		if ok() {
			return
		}
		if time.Now().After(deadline) {
			t.Fatalf("not within %v: %s", timeout, what)
		}
		time.Sleep(max(interval, min(4*time.Since(began), pauseMax)))
	}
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
