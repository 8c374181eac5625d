package shard

import (
	"slices"
	"testing"
	"testing/synctest"

	"github.com/hashicorp/raft"

	"github.com/sluice-iot/sluice/anomaly"
	"github.com/sluice-iot/sluice/cluster/raftgroup"
	"github.com/sluice-iot/sluice/device/anomalies"
	"github.com/sluice-iot/sluice/device/session"
	"github.com/sluice-iot/sluice/shard/machine"
)

func TestOnlyLargeBatchesWaitForATurn(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		node := newTurns(1)
		apply := func(entries, padding int) *fsm {
			f := &fsm{logs: raft.NewInmemCommitTrackingStore(), turns: node, applied: func(uint64, []anomalies.Event, session.Effects) {}}
			f.machine = machine.New(machine.Config{Detector: anomaly.New(anomaly.DefaultParams()), Log: f})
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

func TestANodeIsBusyOnlyWhileItAppliesTheLogThatItStartedWith(t *testing.T) {
	h := &Host{turns: newTurns(2)}
	batch := slices.Repeat([]*raft.Log{{Index: 100}}, raftgroup.AppendEntriesMax)
	defer h.turns.take(batch, 99)()
	if h.Busy() {
		t.Error("busy with new entries: it would never take a snapshot under load")
	}
	done := h.turns.take(batch, 1000)
	if !h.Busy() {
		t.Error("not busy during a replay")
	}
	if done(); h.Busy() {
		t.Error("busy afterwards")
	}
}
