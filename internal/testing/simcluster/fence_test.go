package simcluster

import (
	"context"
	"errors"
	"fmt"
	"math"
	"net/http"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/sluice-iot/sluice/api/client"
	"github.com/sluice-iot/sluice/internal/lib/clock"
	"github.com/sluice-iot/sluice/internal/lib/vfs"
	"github.com/sluice-iot/sluice/store"
)

// simulateFence runs a scenario on a cluster with two shards, after ten readings of device "a".
func simulateFence(t *testing.T, nodes int, scenario func(t *testing.T, w *Cluster, n []*Node)) {
	if testing.Short() {
		t.Skip("simulates minutes of a cluster")
	}
	Run(t, Config{Seed: 7, Nodes: nodes, Shards: 2}, func(t *testing.T, w *Cluster) {
		n := w.Nodes()
		w.Must("all nodes vote in the meta group", func() error {
			if life := n[0].Parts(); len(life.Meta.Voters()) < min(nodes, 3) {
				return fmt.Errorf("voters %q", life.Meta.Voters())
			}
			return nil
		})
		n[0].send("a", 0, 10)
		scenario(t, w, n)
	})
}

// diskSnapshot is a copy of everything that a node has on disk.
type diskSnapshot struct {
	disk *vfs.Mem
	dir  string
}

func (n *Node) snapshot() diskSnapshot {
	s := diskSnapshot{n.disk.Clone(), n.cluster.t.TempDir()}
	if err := copyTree(n.data(n.lives), s.dir); err != nil {
		n.cluster.t.Fatal(err)
	}
	return s
}

// rollBack kills a node and gives it the disks of a snapshot.
func (n *Node) rollBack(s diskSnapshot) {
	n.crash(false, false, nil)
	n.lives++
	n.disk = s.disk.Clone()
	if err := copyTree(s.dir, n.data(n.lives)); err != nil {
		n.cluster.t.Fatal(err)
	}
}

// clone starts a copy of a node at other addresses.
func (n *Node) clone() *Node {
	c := &Node{cluster: n.cluster, id: n.id, zone: n.zone, host: "10.0.1.1", clock: &clock.Clock{}, lives: 1000}
	c.rollBack(n.snapshot())
	n.cluster.mu.Lock()
	n.cluster.nodes = append(n.cluster.nodes, c)
	n.cluster.mu.Unlock()
	c.Start()
	return c
}

// post sends one reading, once.
func (n *Node) post(device string, seq int) error {
	hc := n.cluster.HTTP()
	hc.Timeout = requestTimeout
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
func (n *Node) send(device string, from, to int) {
	n.cluster.t.Helper()
	for seq := from; seq < to; seq++ {
		n.cluster.Must("a reading is acknowledged", func() error { return n.post(device, seq) })
	}
	time.Sleep(2 * time.Second)
}

// has waits until a query through the node returns a number of readings.
func (n *Node) has(device string, want int) {
	n.cluster.t.Helper()
	n.cluster.Must("the readings of "+device+" are there", func() error {
		if err := n.Ready(); err != nil {
			return err
		}
		ctx, cancel := context.WithTimeout(context.Background(), requestTimeout)
		defer cancel()
		points, err := n.Parts().Router.Readings(ctx, store.Query{Device: device, From: math.MinInt64, To: math.MaxInt64, Limit: 1 << 20})
		if err == nil && len(points) != want {
			err = fmt.Errorf("%d readings, want %d", len(points), want)
		}
		return err
	})
}

// alarmed waits until the node's status has an alarm with all parts.
func (n *Node) alarmed(parts ...string) {
	n.cluster.t.Helper()
	n.cluster.Must(fmt.Sprintf("%s shows an alarm with %q", n.id, parts), func() error {
		return n.Ask(func(ctx context.Context, cl *client.Client) error {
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
func (n *Node) peer() string {
	n.cluster.t.Helper()
	n.cluster.Must(string(n.id)+" serves", n.Ready)
	return n.Parts().Identity.Peer()
}

// rebuilt waits until a node serves as another incarnation than old, and all replicas vote.
func (n *Node) rebuilt(old string) {
	n.cluster.t.Helper()
	n.cluster.Must(string(n.id)+" is rebuilt", func() error {
		if err := n.Ready(); err != nil {
			return err
		}
		if n.Parts().Identity.Peer() == old {
			return errors.New("it has its old incarnation")
		}
		return n.cluster.whole(nil)
	})
}

// listedAt checks the addresses of a node in the registry and the gossip of another one.
func (n *Node) listedAt(other *Node) {
	n.cluster.t.Helper()
	n.cluster.Must(fmt.Sprintf("%s knows %s at %s", n.id, other.id, other.host), func() error {
		life := n.Parts()
		registered := life.Meta.State().Nodes[other.id]
		gossiped, err := life.Gossip.Resolve(registered.Peer())
		if want := other.host + ":7400"; err == nil && (registered.Mux != want || gossiped != want) {
			err = fmt.Errorf("registry %s, gossip %s", registered.Mux, gossiped)
		}
		return err
	})
}

func TestRolledBackNodeFormsNoQuorumWithALaggingOne(t *testing.T) {
	simulateFence(t, 3, func(t *testing.T, _ *Cluster, n []*Node) {
		old := n[2].peer()
		n[2].crash(false, false, nil)
		s := n[2].snapshot()
		n[2].Start()
		n[2].peer()
		n[1].crash(true, false, nil)
		n[0].send("a", 10, 30)
		n[0].crash(false, false, nil)
		n[2].rollBack(s)
		n[1].Start()
		n[2].Start()
		n[1].alarmed("node n2 does not vote", "older copy", "start n0")
		time.Sleep(2 * time.Minute)
		if n[1].post("b", 0) == nil || n[2].post("b", 0) == nil {
			t.Error("a reading is acknowledged without n0")
		}
		if aside, _ := filepath.Glob(filepath.Join(n[2].data(n[2].lives), "damaged-*")); len(aside) > 0 {
			t.Errorf("its data is set aside without a quorum: %q", aside)
		}
		n[0].Start()
		n[2].rebuilt(old)
		n[2].send("b", 0, 40)
		n[2].has("a", 30)
		n[0].has("b", 40)
	})
}

func TestSnapshotOfARunningNodeIsDetected(t *testing.T) {
	simulateFence(t, 3, func(_ *testing.T, _ *Cluster, n []*Node) {
		old, s := n[2].peer(), n[2].snapshot()
		n[2].send("a", 10, 11)
		n[2].rollBack(s)
		n[2].Start()
		n[2].rebuilt(old)
		n[2].send("a", 11, 20)
		n[2].has("a", 20)
	})
}

func TestClusterResumesFromTheLatestOfSnapshotsTakenApart(t *testing.T) {
	for _, nodes := range []int{2, 3} {
		t.Run(fmt.Sprint(nodes, " nodes"), func(t *testing.T) {
			simulateFence(t, nodes, func(_ *testing.T, _ *Cluster, n []*Node) {
				var snapshots []diskSnapshot
				for i := range n {
					snapshots = append(snapshots, n[i].snapshot())
					n[0].send("a", 10*(i+1), 10*(i+2))
				}
				for i := range n {
					n[i].rollBack(snapshots[i])
				}
				for i := range slices.Backward(n) {
					n[i].Start()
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
	simulateFence(t, 5, func(_ *testing.T, w *Cluster, n []*Node) {
		var snapshots []diskSnapshot
		for i := range n {
			snapshots = append(snapshots, n[i].snapshot())
			n[i].crash(false, false, nil) // so that every node has a later start than its snapshot
			n[i].Start()
			n[i].peer()
		}
		for i := range n {
			n[i].rollBack(snapshots[i])
		}
		for i := range slices.Backward(n) {
			n[i].Start()
		}
		for i := range n {
			n[i].send("b", 10*i, 10*(i+1))
		}
		n[0].has("a", 10)
		n[0].has("b", 50)
		w.Must("all replicas vote", func() error { return w.whole(nil) })
	})
}

// The only node with evidence of a rollback returns after the others have continued. Its logs, that of the meta group included, may
// have other entries under the same indexes and terms.
func TestNodeThatMissedARollbackIsRebuilt(t *testing.T) {
	simulateFence(t, 3, func(t *testing.T, _ *Cluster, n []*Node) {
		old, rolledBack := n[0].peer(), n[2].peer()
		n[1].crash(false, false, nil)
		s := n[2].snapshot()
		n[2].crash(false, false, nil)
		n[2].Start()
		n[2].send("lost", 0, 20)
		epoch := n[2].Parts().Meta.State().Epochs["n2"]
		n[0].crash(false, false, nil)
		n[2].rollBack(s)
		n[1].Start()
		n[2].Start()
		n[2].send("b", 0, 10)
		if now := n[2].Parts().Meta.State().Epochs["n2"]; now <= epoch {
			t.Errorf("origin epoch %d after %d", now, epoch)
		}
		n[0].Start()
		n[0].rebuilt(old)
		n[1].alarmed("node n0 is rebuilt", "is lost")
		n[0].has("b", 10)
		if now := n[2].peer(); now != rolledBack {
			t.Errorf("n2 is %s, was %s", now, rolledBack)
		}
	})
}

func TestCloneOfARunningNodeIsRefused(t *testing.T) {
	simulateFence(t, 3, func(t *testing.T, _ *Cluster, n []*Node) {
		old := n[2].peer()
		clone := n[2].clone()
		n[0].alarmed("node n2 is running twice", n[2].host+":7400", clone.host+":7400", "stop it")
		n[2].send("a", 10, 20)
		n[2].crash(true, false, nil) // the clone does not take the place of a node that reboots
		time.Sleep(time.Minute)
		n[2].Start()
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
	simulateFence(t, 3, func(t *testing.T, _ *Cluster, n []*Node) {
		old := n[2].peer()
		n[2].crash(true, false, nil)
		began := time.Now() // simulated
		moved := n[2].clone()
		if now := moved.peer(); now != old || time.Since(began) > 20*time.Second {
			t.Errorf("%s serves at its new address as %s after %v", old, now, time.Since(began))
		}
		moved.send("a", 10, 20)
		n[2].Start()
		n[0].alarmed("node n2 is running twice", "process at "+n[2].host+":7400 is refused")
		n[0].listedAt(moved)
		moved.send("a", 20, 30)
		moved.crash(false, false, nil)
		n[2].rebuilt(old)
		n[2].has("a", 30)
	})
}

func TestRestartsAreNoRollback(t *testing.T) {
	simulateFence(t, 3, func(t *testing.T, w *Cluster, n []*Node) {
		for round := range 6 {
			victim := n[round%3]
			old := victim.peer()
			if err := victim.post("b", round); err != nil {
				t.Error(err)
			}
			victim.crash(round%2 == 0, false, w.chance())
			began := time.Now() // simulated
			victim.Start()
			if now := victim.peer(); now != old || time.Since(began) > 10*time.Second {
				t.Errorf("round %d: %s serves as %s after %v", round, old, now, time.Since(began))
			}
			time.Sleep(5 * time.Second)
		}
	})
}
