package machine

import (
	"testing"

	"github.com/sluice-iot/sluice/internal/lib/feature"
	"github.com/sluice-iot/sluice/telemetry"
)

func bridgedMessage(id string, at int64, value float64, phase telemetry.BridgePhase) telemetry.Message {
	m := message(id, at, value)
	m.Received = at
	m.NoTime = true
	m.Bridged = &telemetry.Bridged{Topic: 1, Payload: uint64(value), Phase: phase}
	return m
}

func TestReplayOfABridgeIsNoReading(t *testing.T) {
	r := newRigAt(t, feature.Version12)
	for i, step := range []struct {
		value  float64
		phase  telemetry.BridgePhase
		direct bool
		want   telemetry.Outcome
	}{
		{95, telemetry.BridgeReplay, false, telemetry.Applied},
		{95, telemetry.BridgeReplay, false, telemetry.Duplicate},
		{95, telemetry.BridgeQueued, false, telemetry.Duplicate},
		{95, telemetry.BridgeLive, false, telemetry.Applied},
		{95, telemetry.BridgeQueued, false, telemetry.Applied}, // the device is known to repeat its value
		{40, telemetry.BridgeLive, true, telemetry.Applied},
		{95, telemetry.BridgeQueued, false, telemetry.Duplicate}, // it has moved
		{40, telemetry.BridgeQueued, false, telemetry.Duplicate}, // the bridge got this from the cluster
		{41, telemetry.BridgeReplay, false, telemetry.Applied},
	} {
		m := bridgedMessage("tank", epoch2026+int64(i)*second, step.value, step.phase)
		if step.direct {
			m.Bridged = nil
		}
		if got := outcomeOf(r.block(m)); got != step.want {
			t.Errorf("step %d, %+v: got %v", i, step, got)
		}
		r.Machine = restoreMachine(t, r.snapshotBytes())
	}
	sibling := bridgedMessage("tank", epoch2026+8*second+1, 41, telemetry.BridgeReplay)
	sibling.Bridged.Topic++
	if got := outcomeOf(r.block(sibling)); got != telemetry.Applied {
		t.Errorf("an equal message of the same publish is %v", got)
	}
	r.remove(epoch2026+60*second, false, "tank")
	if !r.readings.Bridged.Empty() {
		t.Error("the topics outlived their device")
	}
}

func TestBridgedTopicsFollowTheirDeviceThroughAResize(t *testing.T) {
	source := newPair(t, 0)
	target := newPair(t, 1)
	z := Resize{Attempt: 1, From: 1, To: 2}
	source.send(bridgedMessage(moving(), epoch2026, 95, telemetry.BridgeLive))
	source.store()
	source.must(z.Seal())
	target.must(z.Seal())
	answer, _ := source.Query(Handover, z.Parcel(1, 0))
	piece, _ := ReadPiece(answer)
	target.must(z.Deliver(0, piece))
	target.must(z.Switch([]uint32{1}))
	dev, _ := target.devices.Find(moving())
	if got := target.readings.Bridged.History(dev, 1); got.Payload != 95 {
		t.Errorf("got %+v in the new shard, want the payload 95", got)
	}
}
