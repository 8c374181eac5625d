package mapping

import (
	"fmt"
	"strings"
	"testing"

	"github.com/sluice-iot/sluice/telemetry"
)

func TestMergedSourcesAreNamed(t *testing.T) {
	const inverters = `[{"serial":71,"w":5.5},{"serial":72,"w":6.5}]`
	for _, c := range []struct{ keys, messages, want string }{
		{``, "a/x/d " + inverters, "the field serial"},
		{`, values: {w: w}`, "a/x/d " + inverters, "the field serial"},
		{`, series_by: serial`, "a/x/d " + inverters, "<nil>"},
		{`, device: "{.serial}"`, "a/x/d " + inverters, "<nil>"},
		{`, values: {w: w, serial: serial}`, "a/x/d " + inverters, "<nil>"},
		{`, each: "*"`, `a/x/d {"left":{"w":1.5},"right":{"w":2.5}}`, "the key under each"},
		{``, `a/x/d [{"seq":1,"w":5},{"seq":2,"w":6},{"seq":3,"w":7}]`, "<nil>"},
		{``, `a/x/d [{"t":20,"h":5},{"t":21,"h":6},{"t":22,"h":7}]`, "<nil>"},
		{`, time: ts`, `a/x/d {"ts":1769180400,"w":1}` + "\n" + `a/y/d {"ts":1769180400,"w":2}`, "the topic"},
		{``, `a/x/d {"id":1,"w":1}` + "\n" + `a/x/d {"id":2,"w":2}`, "<nil>"},
	} {
		m := mapperFor(t, `rules: {topic: "a/+/{device}"`+c.keys+`}`)
		var merges Merges
		for line := range strings.Lines(c.messages) {
			topic, payload, _ := strings.Cut(line, " ")
			merges.Explain(m, Message{Topic: topic, Payload: []byte(payload)})
		}
		if err := merges.Err(); !strings.Contains(fmt.Sprint(err), c.want) {
			t.Errorf("%s with %s: got %v, want %s", c.messages, c.keys, err, c.want)
		}
	}
}

func TestOnlyAnExplicitRuleMapsTheTopicOfADevice(t *testing.T) {
	for _, c := range []struct {
		topic, payload string
		mapped         bool
	}{
		{"devices/{device}/telemetry", `{"temp":1}`, true},
		{"devices/{device}/telemetry", `[{"sensors":{"temp":1}}]`, false},
		{"devices/{device}/#", `{"temp":1}`, false},
	} {
		p := telemetry.Publish{Topic: "devices/d/telemetry", Device: "d", Payload: []byte(c.payload)}
		if got := mapperFor(t, `rules: {topic: "`+c.topic+`"}`).Map(&p, ""); got != c.mapped {
			t.Errorf("%+v: got %v", c, got)
		}
	}
}

func TestSuggestionsReadTheirMessage(t *testing.T) {
	for _, c := range []struct{ topic, payload, want string }{
		{"tele/plug/SENSOR", `{"ENERGY":{"Total":1.5}}`, "tasmota plug [ENERGY.Total]"},
		{"attic/sensor/temp/state", `21.5`, "esphome attic [temp]"},
		{"device/d1/telemetry", `{"sensors":{"t":1}}`, "device-telemetry d1 [t]"},
		{"devices/tank/telemetry", `{"temp":1}`, "devices-telemetry tank [temp]"},
		{"acme/m7/v2/data", `{"ts":1769180400,"kwh":1}`, "acme-v2-data m7 [kwh]"},
		{"home/kitchen/co2", `600`, "home kitchen [co2]"},
		{"up", "\xa1\x61t\x01", "up client [t]"},
		{"chat/room1", `hello`, ""},
		{"solar/gw1", `[{"serial":71,"w":5},{"serial":72,"w":6}]`, ""},
	} {
		got := ""
		if s := Suggest(Message{Topic: c.topic, Payload: []byte(c.payload), Client: "client"}); s != nil {
			got = fmt.Sprintf("%s %s %v", s.Name, s.Device, s.Sensors)
		}
		if got != c.want {
			t.Errorf("%s %s: got %q, want %q", c.topic, c.payload, got, c.want)
		}
	}
}
