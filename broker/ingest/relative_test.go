package ingest

import (
	"testing"

	"github.com/sluice-iot/sluice/telemetry"
)

// TestRepeatWithRelativeTimesCountsOnce sends a publish again whose times count from its receipt.
func TestRepeatWithRelativeTimesCountsOnce(t *testing.T) {
	n := newNetwork(3, func() fate { return pass })
	p := open(t, n, nil)
	defer p.Close()
	l := newLedger()
	for i, payload := range []string{`[{"device_id":"d","timestamp":1769181895,"sensors":{"t":21}}]`, `[{"device_id":"d","timestamp":1769181896,"sensors":{"t":21}}]`} {
		p.Publish(&telemetry.Publish{Client: "c", Topic: "senml/d", QoS: 1, PacketID: 7, Received: 1_769_181_900_000_000 + int64(i)*1_000_000, Dup: i > 0,
			Payload: []byte(payload), Source: []byte(`[{"n":"t","t":-5,"v":21}]`)}, l.done(i))
		drainOpen(t, p)
	}
	if l.results[0].Applied != 1 || l.results[1].Duplicate != 1 {
		t.Errorf("got %+v", l.results)
	}
}
