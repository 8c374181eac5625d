package testcluster

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"path/filepath"
	"slices"
	"testing"
	"time"

	"github.com/sluice-iot/sluice/api/client"
	"github.com/sluice-iot/sluice/internal/dev/devcluster"
	"github.com/sluice-iot/sluice/internal/testing/testbin"
	"github.com/sluice-iot/sluice/internal/testing/testenv"
)

const (
	// logTail is the number of bytes of each node's log that a failed test prints.
	logTail = 3000
	// logsEnv names the directory for the logs of failed tests.
	logsEnv = "TEST_NODE_LOGS"
	// simulatedBinary is never executed.
	simulatedBinary = "simulated-sluice"
)

// Start returns a cluster that has settled, and stops it at the end of the test. By default it has three nodes in three
// zones, and a shard for each to lead. Every shard costs CPU time, so ask for more only where the test depends on them.
func Start(tb testing.TB, change ...func(*devcluster.Options)) *devcluster.Cluster {
	tb.Helper()
	opt := devcluster.Options{Nodes: 3, Zones: []string{"a", "b", "c"}, Shards: 3, FlushInterval: 2 * time.Second}
	_, benchmark := tb.(*testing.B)
	if benchmark {
		opt.Shards = 24 // as in the published figures
	}
	complete(tb, &opt)
	defaults := opt
	for _, f := range change {
		f(&opt)
	}
	if opt.Nodes > defaults.Nodes && opt.MQTTPort == defaults.MQTTPort {
		opt.MQTTPort = 0 // StartWith finds more ports
	}
	if !benchmark && opt.LogMaxMiB == 0 {
		// Every new node fills four segments with zeros. A later entry of Environ overrides this one.
		opt.Environ = append([]string{"SLUICE_WAL_SEGMENT_MIB=4"}, opt.Environ...)
	}
	return StartWith(tb, opt)
}

// StartWith is Start without defaults, except for the binary, the directory and the ports. A standby is not waited for.
func StartWith(tb testing.TB, opt devcluster.Options) *devcluster.Cluster {
	tb.Helper()
	complete(tb, &opt)
	if Simulated() {
		if opt.Binary != simulatedBinary || opt.Database != "" {
			tb.Fatal("another binary or a database needs real processes: remove testcluster.Simulate from this test")
		}
		opt.Launch = world.Launch
	}
	c, err := devcluster.Start(tb.Context(), slog.New(slog.DiscardHandler), opt)
	if err != nil {
		KeepLogs(tb, opt.Dir)
		tb.Fatalf("start a cluster: %v", err)
	}
	tb.Cleanup(func() {
		if tb.Failed() {
			showShards(tb, c)
		}
		if err := c.Stop(context.Background()); err != nil {
			tb.Errorf("stop the cluster: %v", err)
		}
		if tb.Failed() {
			KeepLogs(tb, opt.Dir)
		}
	})
	if !opt.Standby {
		Settle(tb, c)
	}
	return c
}

func complete(tb testing.TB, opt *devcluster.Options) {
	tb.Helper()
	switch {
	case opt.Binary != "":
	case Simulated():
		opt.Binary = simulatedBinary
	default:
		opt.Binary = testbin.Sluice(tb)
	}
	if opt.Dir == "" {
		opt.Dir = tb.TempDir()
	}
	if opt.MQTTPort == 0 {
		port, err := devcluster.FreePorts(2 * opt.Nodes)
		if err != nil {
			tb.Fatal(err)
		}
		opt.MQTTPort = port
		opt.HTTPPort = port + opt.Nodes
	}
}

// Settle waits until the cluster tolerates the loss of a node, and no leader is about to move.
func Settle(tb testing.TB, c *devcluster.Cluster) {
	tb.Helper()
	ctx, cancel := context.WithTimeout(tb.Context(), testenv.Timeout)
	defer cancel()
	if err := c.WaitReady(ctx); err != nil {
		tb.Fatalf("wait for the cluster: %v", err)
	}
	nodes := c.Nodes()
	if len(nodes) < 3 {
		return
	}
	for _, n := range nodes {
		cl, err := n.Client()
		if err != nil {
			tb.Fatal(err)
		}
		defer cl.Close()
		testenv.Eventually(tb, n.ID+" has settled", func() error {
			return errors.Join(checkMetaVoters(tb.Context(), cl), checkLeaders(tb.Context(), cl))
		})
	}
}

// checkMetaVoters is needed because the meta group starts with one voter, and readiness does not wait for the others.
func checkMetaVoters(ctx context.Context, cl *client.Client) error {
	metrics, err := devcluster.Metrics(ctx, cl)
	if voters, known := metrics["sluice_meta_voters"]; known && voters < 3 { // early releases lack the metric
		return fmt.Errorf("the meta group has %v voters", voters)
	}
	return err
}

// checkLeaders returns an error if some shard could pass its leadership to a replica whose node leads two fewer.
func checkLeaders(ctx context.Context, cl *client.Client) error {
	status, err := cl.Status(ctx)
	if err != nil {
		return err
	}
	led := map[string]int{}
	for _, shard := range status.Shards {
		led[string(shard.Leader)]++
	}
	for _, shard := range status.Shards {
		if shard.Leader == "" {
			return fmt.Errorf("shard %d has no leader", shard.ID)
		}
		for _, replica := range shard.Replicas {
			if led[string(shard.Leader)] > led[string(replica.Node)]+1 {
				return fmt.Errorf("the leaders are unbalanced: %v", led)
			}
		}
	}
	return nil
}

// showShards prints the shards as a running node sees them.
func showShards(tb testing.TB, c *devcluster.Cluster) {
	i := slices.IndexFunc(c.Nodes(), (*devcluster.Node).Running)
	if i < 0 {
		return
	}
	cl, err := c.Nodes()[i].Client()
	if err != nil {
		tb.Log(err)
		return
	}
	defer cl.Close()
	ctx, cancel := context.WithTimeout(context.Background(), 10*time.Second)
	defer cancel()
	status, err := cl.Status(ctx)
	if err != nil {
		tb.Log(err)
		return
	}
	tb.Logf("alarms of %s: %q", c.Nodes()[i].ID, status.Alarms)
	for _, shard := range status.Shards {
		tb.Logf("%+v", shard)
	}
}

// KeepLogs prints the end of each node's log, and copies the whole logs to the directory in TEST_NODE_LOGS, if that is set.
func KeepLogs(tb testing.TB, dir string) {
	logs, err := filepath.Glob(filepath.Join(dir, "n*.log"))
	if err != nil {
		tb.Error(err)
	}
	for _, name := range logs {
		text, err := os.ReadFile(name)
		if err != nil {
			tb.Error(err)
			continue
		}
		tb.Logf("%s ends:\n%s", filepath.Base(name), text[max(0, len(text)-logTail):])
		if kept := os.Getenv(logsEnv); kept != "" {
			copyLog(tb, filepath.Join(kept, tb.Name(), filepath.Base(dir), filepath.Base(name)), text)
		}
	}
}

func copyLog(tb testing.TB, path string, text []byte) {
	if err := errors.Join(os.MkdirAll(filepath.Dir(path), 0o750), os.WriteFile(path, text, 0o600)); err != nil {
		tb.Error(err)
	}
	tb.Logf("the whole log is in %s", path)
}
