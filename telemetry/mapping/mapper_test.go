package mapping

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/sluice-iot/sluice/telemetry"
)

// What a gateway's payload could not say comes out of the quarantine as if it had been sent alone, and by the
// same connection.
func TestPartsAreReadAgain(t *testing.T) {
	m := New(nil)
	set := func(words string) {
		t.Helper()
		if err := m.Set(map[string]string{"x": `rules:
  - topic: gw
    device: "{part}"
    each: "list.{part}"
    values: {door: {path: door, words: ` + words + `}}
  - topic: me
    device: "{user}"
    values: {door: {path: door, words: ` + words + `}}`}); err != nil {
			t.Fatal(err)
		}
	}
	for topic, payload := range map[string]string{
		"gw": `{"list":{"Room 1":{"door":"open"},"Room 2":{"door":"ajar"}}}`,
		"me": `[{"door":"open"},{"door":"ajar"}]`,
	} {
		set("{open: 1}")
		p := telemetry.Publish{Topic: topic, Payload: []byte(payload)}
		if !m.Map(&p, "Room 2") {
			t.Fatalf("%s is not mapped", topic)
		}
		messages, err := p.Messages(telemetry.NewScanner(), nil)
		if err != nil || len(messages) != 2 || messages[0].Reason != "" || messages[1].Reason == "" || messages[1].Device != "Room~202" {
			t.Fatalf("%s: got %+v, %v", topic, messages, err)
		}
		set("{open: 1, ajar: 0.5}")
		again := telemetry.Publish{Topic: topic, Device: messages[1].Device, Payload: messages[1].Payload}
		if !m.Replay(&again) || string(again.Payload) != `[{"device_id":"Room~202","sensors":{"door":0.5}}]` {
			t.Errorf("%s: %s gives %s, %s", topic, messages[1].Payload, again.Payload, again.Quarantine)
		}
	}
}

// A value of the whole payload is looked for once, not once for each of many objects: that took minutes.
func TestLargePayload(t *testing.T) {
	m := New(nil)
	if err := m.Set(map[string]string{"x": "rules:\n  - topic: gw\n    device: \"{$.gateway}-{.id}\"\n    each: list\n"}); err != nil {
		t.Fatal(err)
	}
	var b strings.Builder
	for i := range 16_000 {
		fmt.Fprintf(&b, `{"id":"d%d","v":%d,"text":"%0200d"},`, i, i, i)
	}
	p := telemetry.Publish{Topic: "gw", Payload: []byte(`{"list":[` + strings.TrimSuffix(b.String(), ",") + `],"gateway":"g"}`)}
	begin := time.Now()
	if !m.Map(&p, "") || p.Quarantine != "" {
		t.Fatalf("not mapped: %s", p.Quarantine)
	}
	if took := time.Since(begin); took > 20*time.Second {
		t.Errorf("took %v", took)
	}
}
