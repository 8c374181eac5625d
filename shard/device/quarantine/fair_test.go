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

func TestNestedTopicWaitsForAMapping(t *testing.T) {
	reason := mqttingest.CodeBadDevice.Reason
	nested := Message{Topic: "devices/oslo/pump/telemetry", Reason: reason}
	for want, messages := range map[bool][]Message{
		true:  {nested, {Topic: "gateways/oslo/gw/telemetry", Reason: reason}},
		false: {{Topic: "devices/a b/telemetry", Reason: reason}, {Topic: nested.Topic, Reason: "invalid JSON"}, {Reason: reason}},
	} {
		for _, m := range messages {
			var q State
			q.push(feature.Version12, m)
			if count, _ := q.Waiting(); (count == 1) != want {
				t.Errorf("topic %q, reason %q: %d are waiting, want waiting: %t", m.Topic, m.Reason, count, want)
			}
		}
	}
	// A flood of invalid messages from its own topic displaces it only below level 22, as on a replica of version 1.2.
	for level, want := range map[uint32]int{feature.Version12: 0, feature.Version13: 1} {
		var q State
		nested.ID = 1
		q.push(level, nested)
		for id := range uint64(most) {
			q.push(level, Message{ID: id + 2, Topic: nested.Topic, Reason: "invalid JSON"})
		}
		if count, _ := q.Waiting(); count != want {
			t.Errorf("level %d: %d are waiting after a flood, want %d", level, count, want)
		}
	}
}
