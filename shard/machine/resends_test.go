package machine

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"

	"github.com/sluice-iot/sluice/internal/lib/feature"
	"github.com/sluice-iot/sluice/internal/protocol/stamp"
	"github.com/sluice-iot/sluice/shard/device/readings"
	"github.com/sluice-iot/sluice/telemetry"
)

// wakeUp returns the message of a device without a clock, which uses packet ID 1 in each connection.
func wakeUp(t *testing.T, level uint32, id string, connection int64, value int, dup bool) []telemetry.Message {
	pub := telemetry.Publish{
		Client: id, Device: id, Topic: "devices/" + id + "/telemetry", Payload: fmt.Appendf(nil, `{"sensors":{"leak":%d}}`, value),
		Received: epoch2026 + connection*second, QoS: 1, PacketID: 1, Dup: dup,
	}
	pub.Transmission = telemetry.Transmission{Connection: pub.Received, Sequence: 1}
	messages, err := pub.Messages(telemetry.NewScanner(), nil)
	if err != nil {
		t.Fatal(err)
	}
	stamper := stamp.Stamper{Agent: level < feature.PacketReuse}
	stamper.Stamp(&pub, messages)
	return messages
}

func TestResendsAreJudgedAcrossUpgradeRestartAndResize(t *testing.T) {
	w := &world{t: t, rnd: rand.New(rand.NewPCG(1, 1)), count: 2, shards: []*pair{newPair(t, 0), newPair(t, 1)}}
	for i, step := range []struct {
		level          uint32
		value          int
		dup, duplicate bool
	}{
		{feature.Version11, 1, false, false},
		{feature.PacketReuse, 1, true, true},
		{feature.PacketReuse, 0, false, false},
		{feature.PacketReuse, 1, true, false},
		{feature.PacketReuse, 1, true, true},
		{feature.PacketReuse, 1, false, false},
		{feature.PacketReuse, 0, true, false},
	} {
		for d := range 12 {
			id := fmt.Sprint("sensor", d)
			result := w.of(id).send(wakeUp(t, step.level, id, int64(i), step.value, step.dup)...).(readings.Result)
			if slices.Contains(result.Outcomes, telemetry.Duplicate) != step.duplicate {
				t.Fatalf("step %d (%+v), %s: %+v", i, step, id, result)
			}
		}
		w.store()
		w.resize(uint32(3-i%2), false)
		for _, s := range w.shards {
			s.restart()
		}
	}
}

func TestKeysFromBeforeTheUpgradeDiscardNoChange(t *testing.T) {
	r := newRig(t)
	r.block(wakeUp(t, feature.Version11, "d", 0, 1, false)...)
	r.block(wakeUp(t, feature.Version11, "d", 1, 0, false)...)
	if result := r.block(wakeUp(t, feature.PacketReuse, "d", 2, 1, true)...); result.Outcomes != nil {
		t.Errorf("the second leak has the outcome %v, want it applied", result.Outcomes)
	}
}
