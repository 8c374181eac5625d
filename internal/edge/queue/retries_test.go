package queue

import (
	"fmt"
	"testing"

	"github.com/sluice-iot/sluice/telemetry"
)

func TestResendWithAReusedPacketIDIsStored(t *testing.T) {
	for _, powerCuts := range []bool{false, true} {
		withSite(t, func(t *testing.T, s *site) {
			for i, step := range []struct {
				device  string
				value   int
				dup     bool
				applied int
			}{{"a", 1, false, 1}, {"a", 0, false, 1}, {"a", 1, true, 1}, {"a", 1, true, 0}, {"b", 1, true, 1}} {
				p := telemetry.Publish{
					Client: "bridge", Device: step.device, Topic: "devices/" + step.device + "/telemetry", QoS: 1, PacketID: 1, Dup: step.dup,
					Payload: fmt.Appendf(nil, `{"sensors":{"leak":%d}}`, step.value), Transmission: telemetry.Transmission{Connection: int64(i + 1), Sequence: 1},
				}
				result := make(chan telemetry.Result, 1)
				s.Publish(t.Context(), &p, func(r telemetry.Result) { result <- r })
				if got := <-result; got.Applied != step.applied {
					t.Errorf("power cuts %v, step %d (%+v): %+v", powerCuts, i, step, got)
				}
				if powerCuts {
					s.cutPower()
					s.boot()
				}
			}
		})
	}
}
