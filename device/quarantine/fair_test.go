package quarantine

import (
	"fmt"
	"testing"

	"github.com/sluice-iot/sluice/internal/lib/feature"
	"github.com/sluice-iot/sluice/internal/protocol/mqttingest"
	"github.com/sluice-iot/sluice/telemetry"
)

func TestFaultyDeviceDisplacesOnlyItsOwnMessages(t *testing.T) {
	denied := (&telemetry.DeniedError{Device: "meter"}).Error()
	large := make([]byte, 100<<10)
	floods := map[string]func(i int) Message{
		"truncated":       func(int) Message { return Message{Device: "faulty", Reason: "invalid JSON"} },
		"large":           func(int) Message { return Message{Device: "faulty", Reason: "invalid JSON", Payload: large} },
		"denied":          func(int) Message { return Message{Device: "faulty", Reason: denied} },
		"invented IDs":    func(i int) Message { return Message{Device: fmt.Sprint(i), Reason: denied} },
		"invented topics": func(i int) Message { return Message{Topic: fmt.Sprint(i), Reason: "invalid JSON"} },
		"another's ID":    func(int) Message { return Message{Device: "meter", Reason: "invalid JSON"} },
	}
	const others = 41
	for name, flood := range floods {
		for level, want := range map[uint32]int{feature.Version11: 0, feature.FairQuarantine: others} {
			var q State
			add := func(m Message) {
				q.next++
				m.ID = q.next
				q.push(level, m)
			}
			for range 20 {
				add(Message{Device: "meter", Reason: denied})
				add(Message{Device: "pump", Reason: "invalid JSON"})
			}
			add(Message{Device: "daily", Reason: "not a number"})
			for i := 0; int(q.next)-len(q.items) < 300; i++ {
				add(flood(i))
			}
			if kept, _ := q.find(others + 1); kept != want {
				t.Errorf("%s, level %d: %d messages of other devices are kept, want %d", name, level, kept, want)
			}
			bytes := 0
			for i := range q.items {
				bytes += q.items[i].size()
			}
			if _, latest := q.find(q.next); !latest || len(q.items) > most || bytes > bytesMax || bytes != q.bytes || !q.NearlyFull() {
				t.Errorf("%s, level %d: %d messages of %d bytes (%d counted), latest kept: %v", name, level, len(q.items), bytes, q.bytes, latest)
			}
		}
	}
}

func TestWaitingOmitsInvalidMessages(t *testing.T) {
	var q State
	for i, reason := range []string{"invalid JSON", mqttingest.NoMapping + "a", telemetry.ReasonNoMemory, `device "a" does not belong to site b`} {
		q.push(feature.Latest, Message{ID: uint64(i + 1), Reason: reason})
	}
	if count, first := q.Waiting(); count != 2 || first.ID != 2 {
		t.Errorf("got %d waiting messages from ID %d, want 2 from 2", count, first.ID)
	}
}
