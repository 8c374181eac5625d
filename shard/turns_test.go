package shard

import (
	"testing"
	"testing/synctest"

	"github.com/hashicorp/raft"

	"github.com/sluice-iot/sluice/anomaly"
	"github.com/sluice-iot/sluice/cluster/raftgroup"
	"github.com/sluice-iot/sluice/device/anomalies"
	"github.com/sluice-iot/sluice/device/session"
	"github.com/sluice-iot/sluice/shard/machine"
)

func TestOnlyAReplicaThatCatchesUpWaitsForOthers(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		node := make(turns, 1)
		apply := func(entries int) *fsm {
			f := &fsm{logs: raft.NewInmemCommitTrackingStore(), turns: node, applied: func(uint64, []anomalies.Event, session.Effects) {}}
			f.machine = machine.New(machine.Config{Detector: anomaly.New(anomaly.DefaultParams()), Log: f})
			var batch []*raft.Log
			for i := range entries {
				batch = append(batch, &raft.Log{Index: uint64(1 + i), Term: 1, Data: machine.TimeEntry(1, 0)})
			}
			go f.ApplyBatch(batch)
			synctest.Wait()
			return f
		}
		done := node.take(raftgroup.AppendEntriesMax)
		first, second, current := apply(raftgroup.AppendEntriesMax), apply(raftgroup.AppendEntriesMax), apply(3)
		if a, b, c := first.index.Load(), second.index.Load(), current.index.Load(); a != 0 || b != 0 || c != 3 {
			t.Errorf("while the turn is taken, replicas that catch up are at %d and %d, and the other one at %d of 3", a, b, c)
		}
		done()
		synctest.Wait()
		if a, b := first.index.Load(), second.index.Load(); a != raftgroup.AppendEntriesMax || b != a || len(node) > 0 {
			t.Errorf("afterwards they are at %d and %d, and %d turns are taken", a, b, len(node))
		}
	})
}
