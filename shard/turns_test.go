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

func TestOnlyLargeBatchesWaitForATurn(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		node := make(turns, 1)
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
		node <- struct{}{}
		long, heavy, small := apply(raftgroup.AppendEntriesMax, 0), apply(1, turnBytes), apply(3, 0)
		if a, b, c := long.index.Load(), heavy.index.Load(), small.index.Load(); a != 0 || b != 0 || c != 3 {
			t.Errorf("while the turn is taken, large batches are at %d and %d, and the small one at %d of 3", a, b, c)
		}
		<-node
		synctest.Wait()
		if a, b := long.index.Load(), heavy.index.Load(); a != raftgroup.AppendEntriesMax || b != 1 || len(node) > 0 {
			t.Errorf("afterwards they are at %d and %d, and %d turns are taken", a, b, len(node))
		}
	})
}
