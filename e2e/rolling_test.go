package e2e

import (
	"bytes"
	"context"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	v1 "github.com/sluice-iot/sluice/api/v1"
	"github.com/sluice-iot/sluice/bench"
	"github.com/sluice-iot/sluice/internal/dev/devcluster"
	"github.com/sluice-iot/sluice/internal/lib/feature"
	"github.com/sluice-iot/sluice/internal/testing/pgtest"
	"github.com/sluice-iot/sluice/internal/testing/testcluster"
	"github.com/sluice-iot/sluice/internal/testing/testenv"
	"github.com/sluice-iot/sluice/telemetry"
)

// restartByShell is what --exec does by ssh elsewhere.
const restartByShell = `flock -n "$DIR/$NODE_ID/LOCK" true || kill -$SIGNAL "$(cat "$DIR/$NODE_ID/LOCK")"
flock "$DIR/$NODE_ID/LOCK" true
setsid "$BINARY" node --config "$DIR/$NODE_ID.yaml" >>"$DIR/$NODE_ID.log" 2>&1 &`

// manySnapshots has nodes write snapshots all the time, and catch up by those of the other release.
var manySnapshots = []string{"SLUICE_WAL_SNAPSHOT_KIB=16", "SLUICE_WAL_TRAILING_ENTRIES=8"}

// TestRollingUpgradeAndBackLosesNothing: what this release writes before the upgrade is finished, the one before reads.
func TestRollingUpgradeAndBackLosesNothing(t *testing.T) {
	t.Parallel()
	r := startRolling(t, 4, manySnapshots, "")
	r.upAndBack()
	r.finish()
	r.judge()
	for _, n := range r.c.Nodes() {
		if strings.Contains(logOf(t, n), "older copy") {
			t.Errorf("%s takes a change of the release for a rollback of its disk", n.ID)
		}
	}
}

// TestRollingUpgradeDrill judges by the clock, too, and so needs a machine that is not busy: make upgrade-drill.
func TestRollingUpgradeDrill(t *testing.T) {
	if os.Getenv("UPGRADE_DRILL") == "" {
		t.Skip("make upgrade-drill runs it")
	}
	for _, store := range []string{"files", "database", "timescaledb"} {
		t.Run(store, func(t *testing.T) {
			url := ""
			switch store {
			case "database":
				url = pgtest.Start(t, pgtest.Options{FromTemplate: true}).Database(t)
			case "timescaledb":
				url = upgradeTimescale(t)
			}
			r := startRolling(t, 24, nil, url)
			r.upAndBack()
			r.finish()
			r.judge()
			r.wantShortWaits()
		})
	}
	t.Run("kill", func(t *testing.T) {
		r := startRolling(t, 4, manySnapshots, "")
		r.signal = "KILL"
		r.upAndBack()
		r.finish()
		r.judge()
	})
}

// upgradeTimescale returns an empty database with TimescaleDB, on the server that UPGRADE_DATABASE names.
func upgradeTimescale(t *testing.T) string {
	address := os.Getenv("UPGRADE_DATABASE")
	if address == "" {
		t.Skip("DATABASE names no TimescaleDB")
	}
	server, err := pgtest.Connect(address)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = server.Close() })
	url := server.Database(t)
	server.Exec(t, url, "create extension if not exists timescaledb")
	return url
}

// rolling is a cluster of the release before, with a device on every shard that publishes.
type rolling struct {
	t       *testing.T
	c       *devcluster.Cluster
	old     string // binary
	dir     string
	environ []string
	signal  string
	fleet   []*bench.Survivor
	stop    func()
}

// releaseBinary returns the binary of a revision, or of the previous release for "".
func releaseBinary(t *testing.T, revision string) string {
	t.Helper()
	cmd := exec.CommandContext(t.Context(), "../bench/release.sh", "--quick", revision)
	var why bytes.Buffer
	cmd.Stderr = &why
	out, err := cmd.Output()
	if cmd.ProcessState.ExitCode() == 3 && os.Getenv("UPGRADE_DRILL") == "" {
		testenv.Missing(t, "%s", why.String())
	} else if err != nil {
		t.Fatalf("%v: %s", err, &why)
	}
	return strings.TrimSpace(string(out))
}

func startRolling(t *testing.T, shards uint32, environ []string, database string) *rolling {
	t.Helper()
	r := &rolling{t: t, old: releaseBinary(t, os.Getenv("UPGRADE_FROM")), environ: environ, signal: "TERM"}
	r.c = testcluster.Start(t, func(o *devcluster.Options) {
		o.Binary = r.old
		o.Shards = shards
		o.Environ = environ
		o.Database = database
		r.dir = o.Dir
	})
	r.startFleet(shards)
	return r
}

// startFleet starts a device on each shard. Every second one sends no timestamps, so that its readings are current.
func (r *rolling) startFleet(shards uint32) {
	t := r.t
	t.Helper()
	ctx, cancel := context.WithCancel(t.Context())
	var wg sync.WaitGroup
	addrs := mqttAddrs(r.c)
	for i := 0; len(r.fleet) < int(shards); i++ {
		if device, at := fmt.Sprint("roller-", i), len(r.fleet)%len(addrs); int(telemetry.ShardOf(device, shards)) == len(r.fleet) {
			s := &bench.Survivor{Addrs: append(addrs[at:len(addrs):len(addrs)], addrs[:at]...), Device: device, Window: 2, Pause: 25 * time.Millisecond}
			s.NoTime = len(r.fleet)%2 == 1
			r.fleet = append(r.fleet, s)
			wg.Go(func() { s.Run(ctx, settleMax) })
		}
	}
	r.stop = func() {
		cancel()
		wg.Wait()
	}
	t.Cleanup(r.stop)
	goesOn(t, r.fleet)
}

// run runs a command of either release against a node.
func (r *rolling) run(program string, node int, args ...string) (string, error) {
	cmd := exec.CommandContext(r.t.Context(), program, args...)
	cmd.Env = append(append(os.Environ(), r.environ...), "DIR="+r.dir, "SIGNAL="+r.signal, "SLUICE_API=http://"+r.c.Nodes()[node].HTTP)
	out, err := cmd.CombinedOutput()
	return string(out), err
}

func (r *rolling) says(program string, node int, command string, want ...string) {
	r.t.Helper()
	out, err := r.run(program, node, strings.Fields(command)...)
	if err != nil {
		r.t.Fatalf("%s: %v\n%s", command, err, out)
	}
	wants(r.t, command, out, want...)
}

// roll runs the one command, which must fail if a refusal is wanted.
func (r *rolling) roll(refusal string, args ...string) {
	r.t.Helper()
	began := time.Now()
	out, err := r.run(binary, 0, append([]string{"cluster", "upgrade", "nodes", "--pause", "0s", "--timeout", "3m"}, args...)...)
	if (err != nil) != (refusal != "") || !strings.Contains(out, refusal) {
		r.t.Fatalf("roll: %v, want %q\n%s", err, refusal, out)
	}
	r.t.Logf("after %v, longest wait of a device so far %v:\n%s", time.Since(began).Round(100*time.Millisecond), r.longest(), out)
	goesOn(r.t, r.fleet)
}

// upAndBack leaves all nodes at this release, and the upgrade not finished.
func (r *rolling) upAndBack() {
	t, nodes := r.t, r.c.Nodes()
	t.Helper()
	fails(t, nodes[0], "runs an older release than this command", "cluster", "upgrade")
	r.says(r.old, 0, "device attributes set pump made=before")

	r.roll("restart n1: --exec command: exit status 7. 1 of 3 nodes are done", "--exec", `[ "$NODE_ID" = n0 ] || exit 7`+"\n"+restartByShell)
	for _, n := range nodes[:2] {
		testenv.Eventually(t, n.ID+" understands what nodes of both releases report", func() bool {
			st, err := status(t, n)
			return err == nil && len(st.Alarms) == 0 && !slices.ContainsFunc(st.Nodes, func(n v1.Node) bool { return n.Backlog == nil })
		})
	}
	testenv.Eventually(t, "status says which nodes are newer", func() bool {
		out := succeeds(t, nodes[0], "status")
		return strings.Contains(out, "on n0 (newer, feature level") && strings.Contains(out, "on n1, n2 (older, feature level")
	})
	testenv.Eventually(t, "the upgrade is not finished beside older nodes", func() bool { // one may not answer in time
		out, err := r.run(binary, 0, "cluster", "upgrade")
		return err != nil && strings.Contains(out, "an older release is running on n1, n2")
	})
	r.says(binary, 0, "device attributes set pump mixed=yes")
	r.says(r.old, 0, "device show pump", "before", "mixed")

	r.roll("", "--exec", restartByShell)
	waitsForTheOperator(t, nodes[1])
	r.says(binary, 1, "anomalies range temperature --min=-40 --max=125")
	r.says(binary, 2, "device register pump --token")

	r.roll("", "--binary", r.old, "--exec", restartByShell)
	r.says(r.old, 2, "device show pump", "before", "mixed")
	r.says(r.old, 0, "anomalies range", "-40")
	r.says(r.old, 1, "device credentials pump", "token")
	r.says(r.old, 1, "audit verify")
	r.sound()

	r.roll("", "--local", r.dir)
}

// waitsForTheOperator wants a cluster of nodes of this release to say that its upgrade is not finished.
func waitsForTheOperator(t *testing.T, n *devcluster.Node) {
	t.Helper()
	testenv.Eventually(t, "status tells of the upgrade", func() error {
		st, err := status(t, n)
		if err != nil {
			return err
		}
		return testenv.Expect(st.Upgrade != nil && st.Upgrade.State == v1.UpgradePending && st.FeatureLevel >= feature.Minimum && st.FeatureLevel < feature.Latest)
	})
	testenv.Eventually(t, "the command tells what waits for it", func() bool {
		out := succeeds(t, n, "cluster", "upgrade", "status")
		return strings.Contains(out, "is not finished: `sluice cluster upgrade`") && strings.Contains(out, "Unavailable until then: ")
	})
}

// finish also tries the ways back that are closed then.
func (r *rolling) finish() {
	t, nodes := r.t, r.c.Nodes()
	t.Helper()
	waitsForTheOperator(t, nodes[2])
	var out string
	var err error
	testenv.Eventually(t, "all nodes answer in time", func() bool {
		out, err = r.run(binary, 2, "cluster", "upgrade")
		return !strings.Contains(out, "no response from")
	})
	if err != nil || !strings.Contains(out, "the upgrade is finished") {
		t.Fatalf("cluster upgrade: %v\n%s", err, out)
	}
	r.says(binary, 0, "cluster upgrade", "nothing to finish")
	testenv.Eventually(t, "another node knows the level", func() error {
		out, err := r.run(binary, 1, "cluster", "upgrade", "status")
		if err != nil {
			return err
		}
		return testenv.Expect(strings.Contains(out, fmt.Sprintf("no upgrade is in progress: the cluster is at feature level %d", feature.Latest)))
	})
	r.roll("can only be undone by restoring", "--binary", r.old, "--exec", "exit 9")

	err = devcluster.Replace(t.Context(), r.dir, "n2", r.old)
	if err == nil || !strings.Contains(err.Error(), "data directory is newer than this program") ||
		!strings.Contains(err.Error(), "or a later release; nothing was changed") {
		t.Errorf("the release before, started by hand: %v", err)
	}
	t.Log(err)
	testenv.Eventually(t, "n2 is known to be down", func() error {
		st, err := status(t, nodes[0])
		if err != nil {
			return err
		}
		return testenv.Expect(st.Nodes[2].State != v1.NodeAlive)
	})
	r.roll("", "--exec", restartByShell)
	testenv.Eventually(t, "the audit log has it", func() bool { return strings.Contains(succeeds(t, nodes[2], "audit", "list"), "finish-upgrade") })
}

// sound wants no node to have taken what the other release wrote for damage, from which it would recover in silence.
func (r *rolling) sound() {
	r.t.Helper()
	for _, n := range r.c.Nodes() {
		log, err := os.ReadFile(filepath.Join(r.dir, n.ID+".log"))
		if err != nil {
			r.t.Fatal(err)
		}
		for line := range strings.Lines(string(log)) {
			for _, word := range []string{"damaged", "set aside", "not known to this version", "failed to restore", "panic"} {
				if strings.Contains(line, word) {
					r.t.Fatalf("%s: %s", n.ID, line)
				}
			}
		}
	}
}

func (r *rolling) longest() (d time.Duration) {
	for _, s := range r.fleet {
		d = max(d, s.LongestGap())
	}
	return d.Round(time.Millisecond)
}

func (r *rolling) wantShortWaits() {
	r.t.Helper()
	if longest := r.longest(); longest > time.Second {
		r.t.Errorf("a device waited %v for an acknowledgement, want a second at most", longest)
	}
}

// judge ends the load, and wants every acknowledged message stored once.
func (r *rolling) judge() {
	r.t.Helper()
	r.stop()
	judge(r.t, r.c, r.fleet)
	ledgerAddsUp(r.t, r.c, r.fleet)
	r.sound()
	for _, s := range r.fleet {
		if s.Sent() != uint64(s.Acked()) {
			r.t.Errorf("%s: %d sent, %d acknowledged", s.Device, s.Sent(), s.Acked())
		}
	}
}
