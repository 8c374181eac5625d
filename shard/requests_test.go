package shard

import (
	"testing"

	"github.com/hashicorp/raft"

	"github.com/sluice-iot/sluice/anomaly"
	"github.com/sluice-iot/sluice/internal/features/components"
	shadowstate "github.com/sluice-iot/sluice/internal/features/shadows/state"
	"github.com/sluice-iot/sluice/internal/lib/feature"
	"github.com/sluice-iot/sluice/shard/device"
	"github.com/sluice-iot/sluice/shard/device/anomalies"
	"github.com/sluice-iot/sluice/shard/device/session"
	"github.com/sluice-iot/sluice/shard/internal/machinetest"
	"github.com/sluice-iot/sluice/shard/machine"
)

func TestManySmallRequestsCallForASnapshot(t *testing.T) {
	f := &fsm{logs: raft.NewInmemCommitTrackingStore(), applied: func(uint64, []anomalies.Event, session.Effects) {}}
	f.machine = machinetest.New(machine.Config{Detector: anomaly.New(anomaly.DefaultParams()), Features: components.New, Log: f})
	index := uint64(0)
	apply := func(n int, request []byte) {
		for range n {
			index++
			f.Apply(&raft.Log{Index: index, Term: 1, Data: device.Stamp(request, 1)})
		}
	}
	apply(requestsMin, session.Request(session.AppendBatch(nil, "", 0, 0, nil))) // batches go by their bytes
	apply(requestsMin-1, device.Request(shadowstate.Kind, feature.Management))
	if manyRequests(f.single.Load(), 0) {
		t.Errorf("due after %d", f.single.Load())
	}
	apply(1, device.Request(shadowstate.Kind, feature.Management))
	if n := f.single.Load(); !manyRequests(n, 1<<20) || manyRequests(n, 100<<20) {
		t.Errorf("%d requests are worth a snapshot of 1 MiB, and none of 100", n)
	}
	s, _ := f.Snapshot()
	if s.Release(); f.single.Load() != 0 {
		t.Error("they still count after a snapshot")
	}
}
