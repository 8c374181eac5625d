package sparkplug

import (
	"fmt"
	"testing"

	"github.com/sluice-iot/sluice/telemetry"
)

func TestInventedNamesStayWithinTheLimit(t *testing.T) {
	for _, topic := range []string{"spBv1.0/g/NBIRTH/e%d", "spBv1.0/g/NDATA/e%d", "spBv1.0/g/DBIRTH/e/d%d"} {
		h := NewHost(nil)
		h.LimitMemory(64 << 10)
		for i := range 2000 {
			m := &Message{Client: "c", Topic: fmt.Sprintf(topic, i), Payload: []byte{0x18, 0}, Received: second} // only seq
			if err := h.Decode(m, &telemetry.Builder{}); err != nil {
				t.Fatal(err)
			}
		}
		entries := len(h.edges)
		for _, e := range h.edges {
			entries += len(e.devices)
		}
		if entries > 200 {
			t.Errorf("%s: %d entries, want at most 200", topic, entries)
		}
	}
}
