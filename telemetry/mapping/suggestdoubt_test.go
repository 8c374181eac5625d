package mapping

import (
	"strings"
	"testing"
)

func TestASuggestionCoversOnlyTheSensorsOfItsSender(t *testing.T) {
	own := []string{"farm/north/flow-1/litres", "farm/north/flow-1/bar", "farm/north/flow-1/set"}
	all := append([]string{"farm/south/flow-2/litres", "farm/north/flow-1/target"}, own...)
	s := SuggestForSender(Message{Topic: own[0], Payload: []byte("100"), Client: "flow-1"}, all, own)
	if s == nil || s.Name != "farm-litres" {
		t.Fatalf("got %+v, want the mapping farm-litres", s)
	}
	m := mapperWith(t, s.Rules)
	for topic, want := range map[string]string{
		"farm/north/flow-1/litres": "litres",
		"farm/east/flow-9/bar":     "bar",
		"farm/north/flow-1/set":    "",
		"farm/north/flow-1/target": "",
		"farm/north/flow-1/reboot": "",
	} {
		got := ""
		if e := m.Explain(Message{Topic: topic, Payload: []byte("1")}); len(e.Messages) > 0 {
			got = e.Messages[0].Readings[0].Sensor
		}
		if got != want {
			t.Errorf("%s gives the sensor %q, want %q, with\n%s", topic, got, want, s.Rules)
		}
	}
}

func TestNoRuleIsSuggestedInDoubt(t *testing.T) {
	for _, c := range []struct{ topic, payload, doubt string }{
		{"farm/north/flow-1/set", `1`, "commands"},
		{"farm/flow-1/CMD", `{"valve":1}`, "commands"},
		{"radio/events", `{"id":"cellar","temp":9}`, "{.id}"},
		{"radio/events", `{"sensor_id":7,"temp":9}`, "{.sensor_id}"},
		{"radio/events", `{"id":"bridge","temp":9}`, ""},
		{"radio/events", `{"id":"a7","serial":"x","temp":9}`, ""},
		{"radio/m1/events", `{"id":"a7","temp":9}`, ""},
	} {
		msg := Message{Topic: c.topic, Payload: []byte(c.payload), Client: "bridge"}
		doubt := Doubt(msg, nil)
		certain := c.doubt == ""
		if !strings.Contains(doubt, c.doubt) || (doubt == "") != certain || (Suggest(msg) != nil) != certain {
			t.Errorf("%s %s: got the doubt %q and %+v, want %q", c.topic, c.payload, doubt, Suggest(msg), c.doubt)
		}
	}
}
