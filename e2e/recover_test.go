package e2e

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/hashicorp/raft"
	"github.com/jackc/pgx/v5"

	v1 "github.com/sluice-iot/sluice/api/v1"
	"github.com/sluice-iot/sluice/bench"
	"github.com/sluice-iot/sluice/internal/dev/devcluster"
	"github.com/sluice-iot/sluice/internal/testing/pgtest"
	"github.com/sluice-iot/sluice/internal/testing/testcluster"
	"github.com/sluice-iot/sluice/internal/testing/testenv"
	"github.com/sluice-iot/sluice/shard/machine"
	"github.com/sluice-iot/sluice/store"
	"github.com/sluice-iot/sluice/store/parquet"
	"github.com/sluice-iot/sluice/telemetry"
	"github.com/sluice-iot/sluice/telemetry/block"
	"github.com/sluice-iot/sluice/wal"
)

// Most disks are lost for good. What the stopped survivors have, their logs included, is served
// again after `sluice cluster recover`, and the cluster grows from there.

// ledger is what is known about the messages of a fleet that has been through a disaster.
type ledger struct {
	fleet []*bench.Survivor
	keys  []wal.Key
	url   string            // of the database; "": each node has its own files
	gone  []map[uint64]bool // by client: acknowledged by nodes that are lost, without the survivors
	kept  []map[uint64]bool // what the only survivor had
}

// disaster reads log and store of the stopped survivors.
func (l *ledger) disaster(t *testing.T, survivors ...*devcluster.Node) {
	t.Helper()
	// A client that was pausing when its node died has yet to read the acknowledgements in its buffer.
	testenv.Eventually(t, "all clients are disconnected", func() bool {
		return !slices.ContainsFunc(l.fleet, func(s *bench.Survivor) bool { return s.Address() != "" })
	})
	has := map[string][]bench.Stored{}
	for _, n := range survivors {
		l.logged(t, n, has)
		if l.url == "" {
			l.filed(t, n, has)
		}
	}
	if l.url != "" {
		l.databased(t, has)
	}
	if l.gone == nil {
		l.gone, l.kept = make([]map[uint64]bool, len(l.fleet)), make([]map[uint64]bool, len(l.fleet))
	}
	total := 0
	for i, s := range l.fleet {
		if l.gone[i] == nil {
			l.gone[i] = map[uint64]bool{}
		}
		h, has, kept := s.History(), has[s.Device], map[uint64]bool{}
		for _, r := range has {
			if seq, ok := h.Sequence(r); ok {
				kept[seq] = true
			}
		}
		for _, seq := range h.Acked {
			if !kept[seq] {
				l.gone[i][seq] = true
				total++
			}
		}
		if l.kept[i] = nil; len(survivors) == 1 { // several may differ in what nobody has acknowledged
			l.kept[i] = kept
		}
	}
	t.Logf("the survivors have all but %d of %d acknowledged messages", total, acked(l.fleet))
}

// logged adds the readings in the log of a stopped node.
func (l *ledger) logged(t *testing.T, n *devcluster.Node, has map[string][]bench.Stored) {
	t.Helper()
	log, err := wal.Open(slog.New(slog.DiscardHandler), nil, wal.Config{Dir: filepath.Join(n.Data, "wal"), ScrubBytesPerSecond: -1, Keys: l.keys})
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = log.Close() }()
	for _, id := range log.Groups() {
		g := log.Group(id)
		first, last := g.Retained()
		for i := first; id > 0 && i > 0 && i <= last; i++ {
			var e raft.Log
			var b block.Block
			if err := g.GetLog(i, &e); err != nil {
				t.Fatal(err)
			}
			if e.Type != raft.LogCommand || machine.Kind(e.Data) != machine.EntryBlock || b.Decode(e.Data) != nil {
				continue
			}
			for m := range b.Messages {
				var msg telemetry.Message
				b.Message(m, &msg)
				has[strings.Clone(msg.Device)] = append(has[strings.Clone(msg.Device)], bench.Stored{Time: time.UnixMicro(msg.Time).UTC()})
			}
		}
	}
}

// filed adds the readings in the embedded store of a stopped node.
func (l *ledger) filed(t *testing.T, n *devcluster.Node, has map[string][]bench.Stored) {
	t.Helper()
	files, err := parquet.Open(slog.New(slog.DiscardHandler), nil, parquet.Config{Dir: filepath.Join(n.Data, "store")})
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = files.Close() }()
	for _, s := range l.fleet {
		for _, id := range files.Shards() {
			points, _, err := files.Read(t.Context(), id, parquet.EverythingHere, store.Query{Device: s.Device, To: 1 << 62, Limit: 1 << 30})
			if err != nil {
				t.Fatal(err)
			}
			for _, p := range points {
				has[s.Device] = append(has[s.Device], bench.Stored{Time: time.UnixMicro(p.Time).UTC()})
			}
		}
	}
}

// databased adds those in the database.
func (l *ledger) databased(t *testing.T, has map[string][]bench.Stored) {
	t.Helper()
	conn, err := pgx.Connect(t.Context(), l.url)
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = conn.Close(context.Background()) }()
	rows, err := conn.Query(t.Context(), `select distinct device_id, time from telemetry`)
	if err != nil {
		t.Fatal(err)
	}
	var device string
	var at time.Time
	if _, err := pgx.ForEachRow(rows, []any{&device, &at}, func() error {
		has[device] = append(has[device], bench.Stored{Time: at.UTC()})
		return nil
	}); err != nil {
		t.Fatal(err)
	}
}

// judge wants everything that the survivors had, and everything acknowledged since. The fleet may
// go on meanwhile.
func (l *ledger) judge(t *testing.T, nodes ...*devcluster.Node) {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), patience)
	defer cancel()
	for i, s := range l.fleet {
		h := s.History()
		want := map[uint64]bool{}
		for _, seq := range h.Acked {
			want[seq] = !l.gone[i][seq]
		}
		for seq := range l.kept[i] {
			want[seq] = true
		}
		h.Acked = nil
		for seq, wanted := range want {
			if wanted {
				h.Acked = append(h.Acked, seq)
			}
		}
		slices.Sort(h.Acked)
		n := nodes[i%len(nodes)]
		stored, err := readings(ctx, n, s.Device)
		if err != nil {
			t.Errorf("read %s through %s: %v", s.Device, n.ID, err)
			continue
		}
		h.Sent = s.History().Sent
		v := h.Judge(stored)
		for _, err := range v.Errors {
			t.Errorf("through %s: %v", n.ID, err)
		}
	}
}

func configOf(n *devcluster.Node) string { return n.Data + ".yaml" }

// recovery is the command for a stopped node.
func recovery(t *testing.T, n *devcluster.Node, environ []string, args ...string) *exec.Cmd {
	cmd := exec.CommandContext(t.Context(), binary, append([]string{"cluster", "recover", "--config", configOf(n)}, args...)...)
	cmd.Env = append(os.Environ(), environ...)
	return cmd
}

func say(t *testing.T, cmd *exec.Cmd) string {
	t.Helper()
	out, err := cmd.CombinedOutput()
	if err != nil {
		t.Fatalf("%s: %v\n%s", cmd, err, out)
	}
	return string(out)
}

// recoveryPause slows the fleet down. It publishes while all its readings are checked, so on a busy machine
// a faster one would outrun the check.
const recoveryPause = 300 * time.Millisecond

// killStep is a small part of the time in which the command writes.
const killStep = 15 * time.Millisecond

// recoverThroughKills looks, and confirms again and again while the command is killed, each time
// a little later than a look takes, until it has ended by itself.
func recoverThroughKills(t *testing.T, n *devcluster.Node, environ []string, args ...string) {
	t.Helper()
	began := time.Now()
	look := say(t, recovery(t, n, environ, args...))
	after := time.Since(began) * 3 / 4
	wants(t, "the look", look, "this node", "permanently lost", "recovers from this node", "--confirm")
	t.Logf("\n%s", look)
	args = append(args, "--confirm")
	for kills := 0; ; kills++ {
		cmd := recovery(t, n, environ, args...)
		var stderr strings.Builder
		cmd.Stderr = &stderr
		if err := cmd.Start(); err != nil {
			t.Fatal(err)
		}
		killer := time.AfterFunc(after, func() { _ = cmd.Process.Kill() })
		err := cmd.Wait()
		killer.Stop()
		if err == nil {
			t.Logf("the command was killed %d times", kills)
			break
		}
		var exit *exec.ExitError
		if !errors.As(err, &exit) || exit.Exited() {
			t.Fatalf("%s, which was to be killed after %v: %v\n%s", cmd, after, err, &stderr)
		}
		after += max(killStep, after/20) // a slow machine needs no more kills than a fast one
	}
	wants(t, "the recovery, repeated", say(t, recovery(t, n, environ, args...)), "Done")
}

// killAll ends every process at once.
func killAll(t *testing.T, c *devcluster.Cluster) {
	t.Helper()
	for _, n := range c.Nodes() {
		if err := n.Kill(); err != nil {
			t.Fatal(err)
		}
	}
}

// startEmpty starts nodes whose disks were replaced.
func startEmpty(t *testing.T, nodes ...*devcluster.Node) {
	t.Helper()
	for _, n := range nodes {
		if err := os.RemoveAll(n.Data); err != nil {
			t.Fatal(err)
		}
		if err := n.Start(); err != nil {
			t.Fatal(err)
		}
	}
}

// allNodesReady waits for the running nodes. threeVote does not imply it, because the status shows
// a replica as a voter while its node is unregistered or does not answer.
func allNodesReady(t *testing.T, c *devcluster.Cluster) {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), patience)
	defer cancel()
	if err := c.WaitReady(ctx); err != nil {
		t.Fatal(err)
	}
}

// threeVote waits until, as a node sees it, every shard has a leader and three voters. Alarms do
// not matter: on a busy machine disks are slow.
func threeVote(t *testing.T, n *devcluster.Node) {
	t.Helper()
	testenv.Eventually(t, "every shard has three copies, as "+n.ID+" sees it", func() bool {
		st, err := status(t, n)
		return err == nil && !slices.ContainsFunc(st.Shards, func(sh v1.Shard) bool {
			return sh.Leader == "" || len(sh.Replicas) != 3 || slices.ContainsFunc(sh.Replicas, func(r v1.Replica) bool { return r.Role == v1.RoleNonvoter })
		})
	})
}

func without(c *devcluster.Cluster, some ...*devcluster.Node) []*devcluster.Node {
	return slices.DeleteFunc(slices.Clone(c.Nodes()), func(n *devcluster.Node) bool { return slices.Contains(some, n) })
}

func TestClusterGoesOnFromItsLastDiskTwice(t *testing.T) {
	t.Parallel()
	c := testcluster.Start(t)
	fleet, stop := publishEvery(t, c, recoveryPause, 8)
	l := &ledger{fleet: fleet}
	flushes(t, c)
	watcher := dialMQTT(t, c.Nodes()[1], mqttOptions{id: "watcher", expiry: time.Hour})
	watcher.subscribe("jobs/#", 1)
	if err := watcher.conn.Close(); err != nil {
		t.Fatal(err)
	}
	if out, err := recovery(t, c.Nodes()[0], nil, "--confirm").CombinedOutput(); err == nil || !strings.Contains(string(out), "stop it") {
		t.Errorf("recovery of a node that runs: %v\n%s", err, out)
	}
	var queued []string
	for round, survivor := range []*devcluster.Node{c.Nodes()[0], c.Nodes()[2]} {
		job := []string{"first", "second"}[round]
		queued = append(queued, job)
		// While another node is away, nothing is acknowledged that the survivor does not have.
		away, other := c.Nodes()[1], c.Nodes()[2-2*round]
		if err := away.Kill(); err != nil {
			t.Fatal(err)
		}
		send(t, []*devcluster.Node{survivor, other}, "jobs/a", job, false)
		testenv.Eventually(t, "the attribute is set", func() bool {
			_, _, code := try(t, "device", "attributes", "set", "pump", "job="+job, "--api", "http://"+other.HTTP)
			return code == 0
		})
		if err := away.Start(); err != nil {
			t.Fatal(err)
		}
		threeVote(t, away)
		goesOn(t, fleet)
		killAll(t, c)
		l.disaster(t, survivor)
		recoverThroughKills(t, survivor, nil)
		if err := survivor.Start(); err != nil {
			t.Fatal(err)
		}
		goesOn(t, fleet)
		l.judge(t, survivor)
		d, err := clientOf(t, survivor).Device(t.Context(), "pump")
		if err != nil || d.Attributes["job"] != job {
			t.Errorf("pump: %+v, %v, want the job %s", d, err, job)
		}
		lost := without(c, survivor)
		if round == 0 {
			refuseOldDisks(t, lost)
			goesOn(t, fleet)
		}
		startEmpty(t, lost...)
		allNodesReady(t, c)
		for _, n := range c.Nodes() {
			threeVote(t, n)
		}
	}
	stop()
	l.judge(t, c.Nodes()...)
	again := dialMQTT(t, c.Nodes()[0], mqttOptions{id: "watcher"})
	testenv.Eventually(t, "the durable session has its messages", func() bool { return len(again.received()) >= len(queued) })
	if got := again.received(); !slices.Equal(got, queued) {
		t.Errorf("the durable session got %q, want %q", got, queued)
	}
}

// refuseOldDisks starts nodes with the data that was given up. Together they would be a quorum.
func refuseOldDisks(t *testing.T, nodes []*devcluster.Node) {
	t.Helper()
	for _, n := range nodes {
		if err := n.Start(); err != nil {
			t.Fatal(err)
		}
	}
	for _, n := range nodes {
		testenv.Eventually(t, n.ID+" has ended", func() bool { return !n.Running() })
		wants(t, "the last words of "+n.ID, logOf(t, n), "this data directory was evicted from the cluster: start the node with an empty one")
	}
}

func five(t *testing.T) *devcluster.Cluster {
	return testcluster.Start(t, func(o *devcluster.Options) {
		port, err := devcluster.FreePorts(10)
		if err != nil {
			t.Fatal(err)
		}
		o.Nodes, o.Zones, o.Shards, o.MQTTPort, o.HTTPPort = 5, []string{"a", "b", "c", "d", "e"}, 15, port, port+5
	})
}

func named(survivors []*devcluster.Node) string {
	var ids []string
	for _, n := range survivors {
		ids = append(ids, n.ID)
	}
	return "--survivors=" + strings.Join(ids, ",")
}

var acceptLoss = regexp.MustCompile(`--accept-loss ([0-9,]+)`)

func TestTwoOfFiveDisksGoOnTogether(t *testing.T) {
	t.Parallel()
	for _, later := range []bool{false, true} { // shards without a copy are given up
		t.Run(fmt.Sprintf("later=%t", later), func(t *testing.T) {
			t.Parallel()
			c := five(t)
			fleet, stop := publishEvery(t, c, recoveryPause, 8)
			l := &ledger{fleet: fleet}
			flushes(t, c)
			goesOn(t, fleet)
			killAll(t, c)
			survivors := []*devcluster.Node{c.Nodes()[1], c.Nodes()[3]}
			l.disaster(t, survivors...)
			accept := acceptLoss.FindString(say(t, recovery(t, survivors[0], nil, named(survivors))))
			if accept == "" {
				t.Fatal("of 15 shards on three of five nodes, each had a copy on one of two")
			}
			accept = strings.Replace(accept, " ", "=", 1)
			args := []string{named(survivors)}
			if !later {
				args = append(args, accept)
			}
			for _, n := range survivors {
				recoverThroughKills(t, n, nil, args...)
			}
			for _, n := range survivors {
				if err := n.Start(); err != nil {
					t.Fatal(err)
				}
			}
			empty := without(c, survivors...)
			if later {
				startEmpty(t, empty...)
				for _, n := range empty {
					// Its status answers sooner than that, while it cannot say yet that its replicas are empty.
					testenv.Eventually(t, n.ID+" serves again", func() bool { return strings.Count(logOf(t, n), "node is serving") > 1 })
				}
				if err := survivors[0].Kill(); err != nil {
					t.Fatal(err)
				}
				first := slices.Concat(survivors[:1], without(c, survivors[0]))
				// A node that does not answer within 2 s is assumed to have its replicas, and nothing is recovered.
				testenv.Eventually(t, "the empty nodes answer in time", func() error {
					out, err := recovery(t, survivors[0], nil, named(first), accept, "--confirm").CombinedOutput()
					if err != nil && !strings.Contains(string(out), "is not lost: a survivor has a replica") {
						t.Fatalf("accept the loss: %v\n%s", err, out)
					}
					t.Logf("\n%s", out)
					return err
				})
				if err := survivors[0].Start(); err != nil {
					t.Fatal(err)
				}
			}
			goesOn(t, fleet) // those of the lost shards, too
			l.judge(t, survivors...)
			if !later {
				startEmpty(t, empty[:2]...)
			}
			threeVote(t, survivors[0])
			stop()
			l.judge(t, survivors...)
		})
	}
}

func TestRecoveryAbandonsNoRunningNode(t *testing.T) {
	t.Parallel()
	stopped := testcluster.Start(t, withShards(1)).Nodes()[0]
	if err := stopped.Kill(); err != nil {
		t.Fatal(err)
	}
	testenv.Eventually(t, "the command finds the running nodes", func() bool {
		out, _ := recovery(t, stopped, nil, "--survivors="+stopped.ID).CombinedOutput() // the output says more than the exit code
		return strings.Count(string(out), "RUNNING with its data") == 2
	})
}

// Three of five can still decide who belongs to the cluster, but some shards have lost two of three
// copies. They are recovered node by node, while the others go on.
func TestShardsWithOneCopyLeftAreRecoveredWhileTheOthersGoOn(t *testing.T) {
	t.Parallel()
	c := five(t)
	fleet, stop := publishEvery(t, c, recoveryPause, 8)
	l := &ledger{fleet: fleet}
	flushes(t, c)
	goesOn(t, fleet)
	killAll(t, c)
	survivors, lost := c.Nodes()[:3], c.Nodes()[3:]
	l.disaster(t, survivors...)
	if out, err := recovery(t, survivors[0], nil, named(survivors), "--confirm").CombinedOutput(); err == nil || !strings.Contains(string(out), "sluice nodes evict n") {
		t.Errorf("recovery before the lost nodes are evicted: %v\n%s", err, out)
	}
	for _, n := range survivors {
		if err := n.Start(); err != nil {
			t.Fatal(err)
		}
	}
	for _, n := range lost {
		testenv.Eventually(t, n.ID+" is evicted", func() bool {
			_, _, code := try(t, "nodes", "evict", n.ID, "--force", "--api", "http://"+survivors[0].HTTP)
			if code == 0 {
				return true
			}
			// An attempt that timed out may have committed. Later ones then fail with "not found".
			st, err := status(t, survivors[0])
			return err == nil && !slices.ContainsFunc(st.Nodes, func(x v1.Node) bool { return string(x.ID) == n.ID })
		})
	}
	for _, n := range survivors {
		testenv.Eventually(t, n.ID+" has applied the evictions", func() error {
			st, err := status(t, n)
			if err != nil {
				return err
			}
			return testenv.Expect(len(st.Nodes) == len(survivors))
		})
	}
	for _, n := range survivors {
		if err := n.Kill(); err != nil {
			t.Fatal(err)
		}
		t.Logf("\n%s", say(t, recovery(t, n, nil, named(survivors), "--confirm")))
		if err := n.Start(); err != nil {
			t.Fatal(err)
		}
		testenv.Eventually(t, n.ID+" is part of the cluster", func() bool { _, err := status(t, n); return err == nil })
	}
	goesOn(t, fleet)
	startEmpty(t, lost...)
	threeVote(t, survivors[0])
	stop()
	allNodesReady(t, c)
	l.judge(t, c.Nodes()...)
}

// The survivor has been away for a while, and the database has what it has not.
func TestClusterWithADatabaseGoesOnFromADiskThatLagsBehind(t *testing.T) {
	t.Parallel()
	const key = "c2x1aWNlLXRlc3Qta2V5LW9mLTMyLWJ5dGVzLWxvbmc="
	sealed := []string{"SLUICE_WAL_ENCRYPTION_ENABLED=true", "SLUICE_WAL_ENCRYPTION_KEY=" + key}
	keys, err := wal.ParseKeys(key)
	if err != nil {
		t.Fatal(err)
	}
	url := pgtest.Start(t, pgtest.Options{FromTemplate: true}).Database(t)
	c := testcluster.Start(t, func(o *devcluster.Options) {
		o.Database, o.FlushInterval, o.Environ = url, 500*time.Millisecond, append(o.Environ, sealed...)
	})
	fleet, stop := publishEvery(t, c, recoveryPause, 8)
	l := &ledger{fleet: fleet, keys: keys, url: url}
	flushes(t, c)
	survivor := c.Nodes()[0]
	if err := survivor.Kill(); err != nil {
		t.Fatal(err)
	}
	goesOn(t, fleet)
	testenv.Eventually(t, "something is stored that the survivor has never heard of", func() bool {
		return strings.Contains(say(t, recovery(t, survivor, sealed)), "MISSING entries")
	})
	killAll(t, c)
	l.disaster(t, survivor)
	recoverThroughKills(t, survivor, sealed)
	if err := survivor.Start(); err != nil {
		t.Fatal(err)
	}
	goesOn(t, fleet)
	l.judge(t, survivor)
	startEmpty(t, without(c, survivor)...)
	allNodesReady(t, c)
	for _, n := range c.Nodes() {
		threeVote(t, n)
	}
	stop()
	awaitFlushed(t, c)
	l.judge(t, c.Nodes()...)
}
