package simcluster

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"testing"

	"github.com/hashicorp/raft"

	"github.com/sluice-iot/sluice/api/client"
	"github.com/sluice-iot/sluice/cluster/meta"
	"github.com/sluice-iot/sluice/cluster/raftgroup"
	"github.com/sluice-iot/sluice/wal"
)

// TestMetaGroupGoesOnAfterASnapshotOverALongerLog is hashicorp/raft#697 for the
// meta group: its leader dies with entries that nobody else has, more than the
// snapshot covers that it is sent when it is back. Raft empties its log and goes
// on with the end of it that it remembers; it would refuse every append, and the
// node would never again hear of a change of table or registry.
func TestMetaGroupGoesOnAfterASnapshotOverALongerLog(t *testing.T) {
	if testing.Short() {
		t.Skip("simulates minutes of a cluster")
	}
	Run(t, Config{Seed: 1, Nodes: 3, Shards: 1}, func(t *testing.T, w *Cluster) {
		var victim *Node
		w.Eventually("a leader of the meta group", startTimeout, func() error {
			for _, n := range w.Nodes() {
				if n.Parts().Meta.IsLeader() && len(n.Parts().Meta.Voters()) == 3 {
					victim = n
					return nil
				}
			}
			return errors.New("nobody leads three voters")
		})
		if t.Failed() {
			return
		}
		peer := victim.Parts().Identity.Peer()
		victim.crash(false, false, nil)
		victim.logAlone(t, peer, 3000)
		survivors := make([]*meta.Meta, 0, 2)
		for _, n := range w.Nodes() {
			if n != victim {
				survivors = append(survivors, n.Parts().Meta)
			}
		}
		drawEpochs(t, survivors[0], 700) // more than stays in a log behind a snapshot
		for _, m := range survivors {
			ctx, cancel := context.WithTimeout(context.Background(), startTimeout)
			if err := errors.Join(m.Sync(ctx), m.Snapshot(ctx)); err != nil {
				t.Error(err)
			}
			cancel()
		}
		// A leader that has been there all the time has an append on its way that ends
		// the victim's log where the two part. A new one begins at the end of its own.
		for _, m := range survivors {
			if !m.IsLeader() {
				continue
			}
			ctx, cancel := context.WithTimeout(context.Background(), startTimeout)
			if err := m.HandOver(ctx); err != nil {
				t.Error(err)
			}
			cancel()
			break
		}
		victim.Start()
		for range 3 {
			drawEpochs(t, survivors[0], 5)
			w.Eventually("the node hears of the meta group", healTimeout, func() error {
				if err := victim.Ready(); err != nil {
					return err // and nothing of it may be looked at
				}
				if have, want := victim.Parts().Meta.State().Version, survivors[0].State().Version; have != want {
					return fmt.Errorf("its state is version %d, that of the others %d", have, want)
				}
				return nil
			})
		}
		if now := victim.Parts().Identity.Peer(); now != peer {
			t.Errorf("it is %s now, it was %s: nothing was lost that it had acknowledged", now, peer)
		}
	})
}

// TestMetaSnapshotThatRotsWhileTheNodeRunsIsReplaced and shown by every node.
func TestMetaSnapshotThatRotsWhileTheNodeRunsIsReplaced(t *testing.T) {
	if testing.Short() {
		t.Skip("simulates minutes of a cluster")
	}
	Run(t, Config{Seed: 2, Nodes: 3, Shards: 1}, func(t *testing.T, w *Cluster) {
		victim, other := w.Nodes()[0], w.Nodes()[1]
		ctx, cancel := context.WithTimeout(context.Background(), startTimeout)
		defer cancel()
		if err := victim.Parts().Meta.Snapshot(ctx); err != nil {
			t.Fatal(err)
		}
		dir := filepath.Join(victim.data(victim.lives), "meta")
		rotMeta(t, dir)
		w.Eventually("the damage is shown by another node", healTimeout, func() error { return w.showsSnapshotDamage(other, victim) })
		w.Eventually("the snapshot is replaced", healTimeout, func() error {
			if now, err := filepath.Glob(filepath.Join(dir, "snapshots", "*", "state.bin")); err != nil || len(now) != 2 {
				return fmt.Errorf("snapshots %v, %w", now, err)
			}
			_, err := raftgroup.CorruptSnapshot(context.Background(), dir, raftgroup.Scrub{})
			return err
		})
		w.Eventually("there is no alarm", healTimeout, func() error {
			return victim.Ask(func(ctx context.Context, cl *client.Client) error {
				st, err := cl.Status(ctx)
				if err == nil && len(st.Alarms) > 0 {
					err = fmt.Errorf("alarms %q", st.Alarms)
				}
				return err
			})
		})
	})
}

// TestMetaSnapshotThatRottedWhileTheNodeWasDownMakesItAnotherIncarnation where its
// log does not reach back far enough to do without.
func TestMetaSnapshotThatRottedWhileTheNodeWasDownMakesItAnotherIncarnation(t *testing.T) {
	if testing.Short() {
		t.Skip("simulates minutes of a cluster")
	}
	for _, cut := range []bool{false, true} {
		t.Run(fmt.Sprintf("cut=%v", cut), func(t *testing.T) {
			Run(t, Config{Seed: 3, Nodes: 3, Shards: 1}, func(t *testing.T, w *Cluster) {
				victim := w.Nodes()[1]
				m, peer := victim.Parts().Meta, victim.Parts().Identity.Peer()
				if cut {
					drawEpochs(t, m, 700) // more than stays behind a snapshot
				}
				ctx, cancel := context.WithTimeout(context.Background(), startTimeout)
				defer cancel()
				if err := errors.Join(m.Sync(ctx), m.Snapshot(ctx)); err != nil {
					t.Fatal(err)
				}
				victim.crash(false, false, nil)
				rotMeta(t, filepath.Join(victim.data(victim.lives), "meta"))
				victim.Start()
				w.Eventually("it serves", healTimeout, victim.Ready)
				if now := victim.Parts().Identity.Peer(); (now != peer) != cut {
					t.Errorf("it was %s and is %s, cut %v", peer, now, cut)
				}
				w.Eventually("the damage is shown", healTimeout, func() error { return w.showsSnapshotDamage(w.Nodes()[0], victim) })
			})
		})
	}
}

// rotMeta damages every snapshot of the meta group.
func rotMeta(t *testing.T, dir string) {
	t.Helper()
	if rotState(t, dir) == 0 {
		t.Fatalf("no snapshots in %s", dir)
	}
}

// rotState damages every snapshot in a group's directory and counts them.
func rotState(t *testing.T, dir string) int {
	t.Helper()
	states, err := filepath.Glob(filepath.Join(dir, "snapshots", "*", "state.bin"))
	if err != nil {
		t.Fatal(err)
	}
	for _, name := range states {
		b, err := os.ReadFile(name)
		if err != nil {
			t.Fatal(err)
		}
		b[len(b)/2] ^= 1
		if err := os.WriteFile(name, b, 0o600); err != nil {
			t.Fatal(err)
		}
	}
	return len(states)
}

// showsSnapshotDamage asks one node for what another has found.
func (w *Cluster) showsSnapshotDamage(asked, victim *Node) error {
	return asked.Ask(func(ctx context.Context, cl *client.Client) error {
		st, err := cl.Status(ctx)
		if err != nil {
			return err
		}
		for _, n := range st.Nodes {
			if n.ID == victim.id && len(n.Damages) == 1 && n.Damages[0].Kind == "snapshot" {
				return nil
			}
		}
		return fmt.Errorf("nodes are %+v", st.Nodes)
	})
}

func drawEpochs(t *testing.T, m *meta.Meta, count int) {
	t.Helper()
	ctx, cancel := context.WithTimeout(context.Background(), startTimeout)
	defer cancel()
	for range count {
		if _, err := m.NextEpoch(ctx); err != nil {
			t.Fatal(err)
		}
	}
}

// logAlone adds entries to the meta group's log of a node that is down, as a
// leader does that has lost its followers.
func (n *Node) logAlone(t *testing.T, peer string, count int) {
	t.Helper()
	log, err := wal.Open(newLogger(), nil, wal.Config{Dir: "wal", FS: n.disk, Node: peer, SegmentBytes: 1 << 20, Linger: -1, ScrubBytesPerSecond: -1})
	if err != nil {
		t.Fatal(err)
	}
	g := log.Group(meta.Group)
	last, err := g.LastIndex()
	if err != nil {
		t.Fatal(err)
	}
	var e raft.Log
	if err := g.GetLog(last, &e); err != nil {
		t.Fatal(err)
	}
	var logs []*raft.Log
	for range count {
		last++
		logs = append(logs, &raft.Log{Index: last, Term: e.Term, Type: raft.LogCommand, Data: []byte("alone")})
	}
	for ; len(logs) > 0; logs = logs[min(len(logs), 500):] {
		if err := g.StoreLogs(logs[:min(len(logs), 500)]); err != nil {
			t.Fatal(err)
		}
	}
	if err := log.Close(); err != nil {
		t.Fatal(err)
	}
}
