package shard

import (
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/raft"

	"github.com/sluice-iot/sluice/anomaly"
	"github.com/sluice-iot/sluice/cluster/raftgroup"
	"github.com/sluice-iot/sluice/internal/features/components"
	"github.com/sluice-iot/sluice/internal/lib/background"
	"github.com/sluice-iot/sluice/shard/device/anomalies"
	"github.com/sluice-iot/sluice/shard/device/session"
	"github.com/sluice-iot/sluice/shard/internal/machinetest"
	"github.com/sluice-iot/sluice/shard/machine"
)

func TestOnlyLargeBatchesWaitForATurn(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		node := newTurns(1)
		apply := func(entries, padding int) *fsm {
			f := &fsm{logs: raft.NewInmemCommitTrackingStore(), turns: node, applied: func(uint64, []anomalies.Event, session.Effects) {}}
			f.machine = machinetest.New(machine.Config{Detector: anomaly.New(anomaly.DefaultParams()), Features: components.New, Log: f})
			var batch []*raft.Log
			for i := range entries {
				batch = append(batch, &raft.Log{Index: uint64(1 + i), Term: 1, Data: append(machine.TimeEntry(1, 0), make([]byte, padding)...)})
			}
			go f.ApplyBatch(batch)
			synctest.Wait()
			return f
		}
		node.current <- struct{}{}
		node.behind <- struct{}{}
		long, heavy, small := apply(raftgroup.AppendEntriesMax, turnBytes), apply(1, turnBytes), apply(3, 0)
		if a, b, c := long.index.Load(), heavy.index.Load(), small.index.Load(); a != 0 || b != 0 || c != 3 {
			t.Errorf("while all turns are taken, large batches are at %d and %d, and the small one at %d of 3", a, b, c)
		}
		<-node.behind
		synctest.Wait()
		if a, b := long.index.Load(), heavy.index.Load(); a != raftgroup.AppendEntriesMax || b != 0 {
			t.Errorf("with a turn for those that catch up, that replica is at %d and the current one at %d", a, b)
		}
		<-node.current
		synctest.Wait()
		if b, taken := heavy.index.Load(), len(node.current)+len(node.behind); b != 1 || taken > 0 {
			t.Errorf("in the end the current one is at %d, and %d turns are taken", b, taken)
		}
	})
}

func TestANodeReplaysOnlyTheLogThatItStartedWith(t *testing.T) {
	h := &Host{turns: newTurns(2)}
	batch := slices.Repeat([]*raft.Log{{Index: 100}}, raftgroup.AppendEntriesMax)
	defer h.turns.take(batch, 99)()
	if h.Load() != background.Calm {
		t.Error("busy with new entries: it would never take a snapshot under load")
	}
	done := h.turns.take(batch, 1000)
	if h.Load() != background.Replaying {
		t.Error("not busy during a replay")
	}
	if done(); h.Load() != background.Calm {
		t.Error("busy afterwards")
	}
}

func TestANodeKnowsWhenItLastReplayed(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		h := &Host{turns: newTurns(1)}
		batch := slices.Repeat([]*raft.Log{{Index: 100}}, raftgroup.AppendEntriesMax)
		if h.turns.take(batch, 99)(); !h.Replayed().IsZero() {
			t.Error("new entries count as a replay: no publish would ever reach its deadline")
		}
		done := h.turns.take(batch, 1000)
		time.Sleep(time.Minute)
		if ago := time.Since(h.Replayed()); ago != 0 {
			t.Errorf("%v ago, in the middle of a batch", ago)
		}
		done()
		time.Sleep(time.Minute)
		if ago := time.Since(h.Replayed()); ago != time.Minute {
			t.Errorf("%v ago, a minute after the last batch", ago)
		}
	})
}

func TestANodeThatIsBehindLetsTwiceAsMuchLogGatherBeforeASnapshot(t *testing.T) {
	t.Parallel()
	c := makeTestCluster(t, 3, 1)
	calm, behind := c.nodes[1], c.nodes[2]
	behind.behind.Store(true)
	c.start()
	replica := func(n *testNode) *Shard {
		s, _ := n.host.Shard(0)
		return s
	}
	p, s := c.publisher(0), replica(behind)
	growTo := func(bytes int64) {
		for s.snapIndex.Load() == 0 && s.log.BytesSince(0) < bytes {
			p.publish(1)
			// Otherwise it might be sent the leader's snapshot.
			eventually(t, "it has the block", func() bool { return s.raft.LastIndex() >= replica(c.awaitLeader(0)).raft.LastIndex() })
		}
	}
	growTo(s.limits.SnapshotLogBytes * 3 / 2)
	eventually(t, "the calm node has a snapshot", func() bool { return replica(calm).snapIndex.Load() > 0 })
	if s.maybeSnapshot(behind.host.Load()); s.snapIndex.Load() > 0 {
		t.Fatal("the node that is behind has one, too")
	}
	growTo(s.limits.SnapshotLogBytes * 2)
	eventually(t, "it takes one all the same", func() bool { return s.snapIndex.Load() > 0 })
}

func TestRecoveryAllowsForSlowerNodes(t *testing.T) {
	for replay, grace := range map[time.Duration]time.Duration{20 * time.Second: 20 * time.Second, time.Hour: peerReplayMax} {
		synctest.Test(t, func(t *testing.T) {
			h := &Host{turns: newTurns(1)}
			if at := h.Recovered(); !at.IsZero() {
				t.Errorf("recovered at %v without a replay, want the zero time", at)
			}
			done := h.turns.take(slices.Repeat([]*raft.Log{{Index: 100}}, raftgroup.AppendEntriesMax), 1000)
			time.Sleep(replay)
			done()
			for _, want := range []time.Duration{0, 0, grace / 2} {
				time.Sleep(grace / 2)
				if ago := time.Since(h.Recovered()); ago != want {
					t.Errorf("replay of %v: recovered %v ago, want %v", replay, ago, want)
				}
			}
		})
	}
}
