package mapping

import (
	"slices"
	"testing"

	"github.com/sluice-iot/sluice/telemetry"
)

func TestSearchFindsTheMessagesOfOneDevice(t *testing.T) {
	m := New(nil)
	err := m.Set(map[string]string{"site": `rules:
  - topic: "{site}/dev-{device}/state"
  - {topic: "joined/{room}/{n}", device: "{room} {n}"}
  - {topic: "payload/#", device: "{.id}"}
  - {topic: byclient, device: "{client}"}
`})
	if err != nil {
		t.Fatal(err)
	}
	s := m.Search("hall~201")
	if want := []string{"+/dev-hall 1/state", "byclient", "gateways/+/telemetry", "joined/+/+", "payload/#"}; !slices.Equal(s.Filters, want) {
		t.Errorf("filters %q, want %q", s.Filters, want)
	}
	for _, c := range []struct {
		topic, payload string
		want           bool
	}{
		{"a/dev-hall 1/state", `{"t":1}`, true},
		{"a/dev-hall 1/state", `{"t":`, true},
		{"joined/hall/1", `{"t":1}`, true},
		{"joined/hall/10", `{"t":1}`, false},
		{"payload/x", `{"id":"hall 1","t":1}`, true},
		{"payload/x", `{"id":"other","t":1}`, false},
		{"byclient", `{"t":1}`, true},
		{"gateways/g/telemetry", `[{"device_id":"hall~201","sensors":{"t":1}}]`, true},
		{"unmapped", `{"device_id":"hall~201","sensors":{"t":1}}`, false},
	} {
		if got := s.Matches(telemetry.Publish{Client: "hall 1", Topic: c.topic, Payload: []byte(c.payload)}); got != c.want {
			t.Errorf("%s on %s: %v, want %v", c.payload, c.topic, got, c.want)
		}
	}
}
