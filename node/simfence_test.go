package node

import (
	"context"
	"errors"
	"fmt"
	"math"
	"net"
	"net/http"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/sluice-iot/sluice/api/client"
	"github.com/sluice-iot/sluice/internal/lib/clock"
	"github.com/sluice-iot/sluice/internal/lib/vfs"
	"github.com/sluice-iot/sluice/store"
)

// simulateFence runs a scenario on a cluster with two shards, after ten readings of device "a".
func simulateFence(t *testing.T, nodes int, scenario func(t *testing.T, w *simWorld, n []*simNode)) {
	if testing.Short() {
		t.Skip("simulates minutes of a cluster")
	}
	defer forgiveRaft(t)
	synctest.Test(t, func(t *testing.T) {
		w := newSimWorld(t, 7, nodes, 2)
		defer w.close()
		n := w.members()
		w.must("all nodes vote in the meta group", func() error {
			if life := n[0].node.Load(); len(life.meta.Voters()) < min(nodes, 3) {
				return fmt.Errorf("voters %q", life.meta.Voters())
			}
			return nil
		})
		n[0].send("a", 0, 10)
		scenario(t, w, n)
	})
}

// must is eventually, and ends the test on failure.
func (w *simWorld) must(what string, f func() error) {
	w.t.Helper()
	if !w.eventually(what, simHeal, f) {
		w.t.FailNow()
	}
}

// diskSnapshot is a copy of everything that a node has on disk.
type diskSnapshot struct {
	disk *vfs.Mem
	dir  string
}

func (n *simNode) snapshot() diskSnapshot {
	s := diskSnapshot{n.disk.Clone(), n.w.t.TempDir()}
	if err := copyTree(n.data(n.lives), s.dir); err != nil {
		n.w.t.Fatal(err)
	}
	return s
}

// rollBack kills a node and gives it the disks of a snapshot.
func (n *simNode) rollBack(s diskSnapshot) {
	n.crash(false, false, nil)
	n.lives++
	n.disk = s.disk.Clone()
	if err := copyTree(s.dir, n.data(n.lives)); err != nil {
		n.w.t.Fatal(err)
	}
}

// clone starts a copy of a node at other addresses.
func (n *simNode) clone() *simNode {
	c := &simNode{w: n.w, id: n.id, zone: n.zone, host: "10.0.1.1", clock: &clock.Clock{}, lives: 1000}
	c.rollBack(n.snapshot())
	n.w.mu.Lock()
	n.w.nodes = append(n.w.nodes, c)
	n.w.mu.Unlock()
	c.start()
	return c
}

// post sends one reading, once.
func (n *simNode) post(device string, seq int) error {
	dial := n.w.net.Dial(simClients)
	hc := &http.Client{Timeout: simAsk, Transport: &http.Transport{
		DisableKeepAlives: true, DialContext: func(ctx context.Context, _, addr string) (net.Conn, error) { return dial(ctx, addr) },
	}}
	body := fmt.Sprintf(`{"device_id":%q,"timestamp":%d,"sensors":{"v":%d}}`, device, simTime(seq), seq)
	r, err := hc.Post("http://"+n.host+":8080/api/v1/telemetry", "application/json", strings.NewReader(body))
	if err != nil {
		return err
	}
	if r.StatusCode != http.StatusOK {
		err = errors.New(r.Status)
	}
	return errors.Join(err, r.Body.Close())
}

// send has the readings from..to-1 acknowledged, and gives the nodes time to exchange their positions.
func (n *simNode) send(device string, from, to int) {
	n.w.t.Helper()
	for seq := from; seq < to; seq++ {
		n.w.must("a reading is acknowledged", func() error { return n.post(device, seq) })
	}
	time.Sleep(2 * time.Second)
}

// has waits until a query through the node returns a number of readings.
func (n *simNode) has(device string, want int) {
	n.w.t.Helper()
	n.w.must("the readings of "+device+" are there", func() error {
		if err := n.ready(); err != nil {
			return err
		}
		ctx, cancel := context.WithTimeout(context.Background(), simAsk)
		defer cancel()
		points, err := n.node.Load().router.Readings(ctx, store.Query{Device: device, From: math.MinInt64, To: math.MaxInt64, Limit: 1 << 20})
		if err == nil && len(points) != want {
			err = fmt.Errorf("%d readings, want %d", len(points), want)
		}
		return err
	})
}

// alarmed waits until the node's status has an alarm with all parts.
func (n *simNode) alarmed(parts ...string) {
	n.w.t.Helper()
	n.w.must(fmt.Sprintf("%s shows an alarm with %q", n.id, parts), func() error {
		return n.ask(func(ctx context.Context, cl *client.Client) error {
			st, err := cl.Status(ctx)
			if err == nil && !slices.ContainsFunc(st.Alarms, func(text string) bool {
				return !slices.ContainsFunc(parts, func(part string) bool { return !strings.Contains(text, part) })
			}) {
				err = fmt.Errorf("alarms %q", st.Alarms)
			}
			return err
		})
	})
}

// peer is the peer id of a node that serves.
func (n *simNode) peer() string {
	n.w.t.Helper()
	n.w.must(string(n.id)+" serves", n.ready)
	return n.node.Load().identity.Peer()
}

// rebuilt waits until a node serves as another incarnation than old, and all replicas vote.
func (n *simNode) rebuilt(old string) {
	n.w.t.Helper()
	n.w.must(string(n.id)+" is rebuilt", func() error {
		if err := n.ready(); err != nil {
			return err
		}
		if n.node.Load().identity.Peer() == old {
			return errors.New("it has its old incarnation")
		}
		return n.w.whole(nil)
	})
}

// listedAt checks the addresses of a node in the registry and the gossip of another one.
func (n *simNode) listedAt(other *simNode) {
	n.w.t.Helper()
	n.w.must(fmt.Sprintf("%s knows %s at %s", n.id, other.id, other.host), func() error {
		life := n.node.Load()
		registered := life.meta.State().Nodes[other.id]
		gossiped, err := life.gossip.Resolve(registered.Peer())
		if want := other.host + ":7400"; err == nil && (registered.Mux != want || gossiped != want) {
			err = fmt.Errorf("registry %s, gossip %s", registered.Mux, gossiped)
		}
		return err
	})
}

func TestRolledBackNodeFormsNoQuorumWithALaggingOne(t *testing.T) {
	simulateFence(t, 3, func(t *testing.T, _ *simWorld, n []*simNode) {
		old := n[2].peer()
		n[2].crash(false, false, nil)
		s := n[2].snapshot()
		n[2].start()
		n[2].peer()
		n[1].crash(true, false, nil)
		n[0].send("a", 10, 30)
		n[0].crash(false, false, nil)
		n[2].rollBack(s)
		n[1].start()
		n[2].start()
		n[1].alarmed("node n2 does not vote", "older copy", "start n0")
		time.Sleep(2 * time.Minute)
		if n[1].post("b", 0) == nil || n[2].post("b", 0) == nil {
			t.Error("a reading is acknowledged without n0")
		}
		if aside, _ := filepath.Glob(filepath.Join(n[2].data(n[2].lives), "damaged-*")); len(aside) > 0 {
			t.Errorf("its data is set aside without a quorum: %q", aside)
		}
		n[0].start()
		n[2].rebuilt(old)
		n[2].send("b", 0, 40)
		n[2].has("a", 30)
		n[0].has("b", 40)
	})
}

func TestSnapshotOfARunningNodeIsDetected(t *testing.T) {
	simulateFence(t, 3, func(_ *testing.T, _ *simWorld, n []*simNode) {
		old, s := n[2].peer(), n[2].snapshot()
		n[2].send("a", 10, 11)
		n[2].rollBack(s)
		n[2].start()
		n[2].rebuilt(old)
		n[2].send("a", 11, 20)
		n[2].has("a", 20)
	})
}

func TestClusterResumesFromTheLatestOfSnapshotsTakenApart(t *testing.T) {
	for _, nodes := range []int{2, 3} {
		t.Run(fmt.Sprint(nodes, " nodes"), func(t *testing.T) {
			simulateFence(t, nodes, func(_ *testing.T, _ *simWorld, n []*simNode) {
				var snapshots []diskSnapshot
				for i := range n {
					snapshots = append(snapshots, n[i].snapshot())
					n[0].send("a", 10*(i+1), 10*(i+2))
				}
				for i := range n {
					n[i].rollBack(snapshots[i])
				}
				for i := range slices.Backward(n) {
					n[i].start()
				}
				for i := range n {
					n[i].send("b", 10*i, 10*(i+1))
				}
				n[0].has("a", 10*nodes)
				n[0].has("b", 10*nodes)
				n[0].alarmed("resumed from an older copy")
			})
		})
	}
}

func TestFiveNodesResumeFromSnapshotsTakenApart(t *testing.T) {
	simulateFence(t, 5, func(_ *testing.T, w *simWorld, n []*simNode) {
		var snapshots []diskSnapshot
		for i := range n {
			snapshots = append(snapshots, n[i].snapshot())
			n[i].crash(false, false, nil) // so that every node has a later start than its snapshot
			n[i].start()
			n[i].peer()
		}
		for i := range n {
			n[i].rollBack(snapshots[i])
		}
		for i := range slices.Backward(n) {
			n[i].start()
		}
		for i := range n {
			n[i].send("b", 10*i, 10*(i+1))
		}
		n[0].has("a", 10)
		n[0].has("b", 50)
		w.must("all replicas vote", func() error { return w.whole(nil) })
	})
}

// The only node with evidence of a rollback returns after the others have continued. Its logs, that of the meta group included, may
// have other entries under the same indexes and terms.
func TestNodeThatMissedARollbackIsRebuilt(t *testing.T) {
	simulateFence(t, 3, func(t *testing.T, _ *simWorld, n []*simNode) {
		old, rolledBack := n[0].peer(), n[2].peer()
		n[1].crash(false, false, nil)
		s := n[2].snapshot()
		n[2].crash(false, false, nil)
		n[2].start()
		n[2].send("lost", 0, 20)
		epoch := n[2].node.Load().meta.State().Epochs["n2"]
		n[0].crash(false, false, nil)
		n[2].rollBack(s)
		n[1].start()
		n[2].start()
		n[2].send("b", 0, 10)
		if now := n[2].node.Load().meta.State().Epochs["n2"]; now <= epoch {
			t.Errorf("origin epoch %d after %d", now, epoch)
		}
		n[0].start()
		n[0].rebuilt(old)
		n[1].alarmed("node n0 is rebuilt", "is lost")
		n[0].has("b", 10)
		if now := n[2].peer(); now != rolledBack {
			t.Errorf("n2 is %s, was %s", now, rolledBack)
		}
	})
}

func TestCloneOfARunningNodeIsRefused(t *testing.T) {
	simulateFence(t, 3, func(t *testing.T, _ *simWorld, n []*simNode) {
		old := n[2].peer()
		clone := n[2].clone()
		n[0].alarmed("node n2 is running twice", n[2].host+":7400", clone.host+":7400", "stop it")
		n[2].send("a", 10, 20)
		n[2].crash(true, false, nil) // the clone does not take the place of a node that reboots
		time.Sleep(time.Minute)
		n[2].start()
		if now := n[2].peer(); now != old {
			t.Errorf("the original is %s, was %s", now, old)
		}
		if clone.post("a", 20) == nil {
			t.Error("the clone acknowledges a reading")
		}
		n[0].listedAt(n[2])
		n[1].listedAt(n[2])
		n[2].has("a", 20)
	})
}

func TestMovedNodeIsAdmittedAndItsOriginalIsStale(t *testing.T) {
	simulateFence(t, 3, func(t *testing.T, _ *simWorld, n []*simNode) {
		old := n[2].peer()
		n[2].crash(true, false, nil)
		began := time.Now() // simulated
		moved := n[2].clone()
		if now := moved.peer(); now != old || time.Since(began) > 20*time.Second {
			t.Errorf("%s serves at its new address as %s after %v", old, now, time.Since(began))
		}
		moved.send("a", 10, 20)
		n[2].start()
		n[0].alarmed("node n2 is running twice", "process at "+n[2].host+":7400 is refused")
		n[0].listedAt(moved)
		moved.send("a", 20, 30)
		moved.crash(false, false, nil)
		n[2].rebuilt(old)
		n[2].has("a", 30)
	})
}

func TestRestartsAreNoRollback(t *testing.T) {
	simulateFence(t, 3, func(t *testing.T, w *simWorld, n []*simNode) {
		for round := range 6 {
			victim := n[round%3]
			old := victim.peer()
			if err := victim.post("b", round); err != nil {
				t.Error(err)
			}
			victim.crash(round%2 == 0, false, w.chance())
			began := time.Now() // simulated
			victim.start()
			if now := victim.peer(); now != old || time.Since(began) > 10*time.Second {
				t.Errorf("round %d: %s serves as %s after %v", round, old, now, time.Since(began))
			}
			time.Sleep(5 * time.Second)
		}
	})
}
