package mapping

import (
	"strings"
	"testing"

	"github.com/sluice-iot/sluice/telemetry"
)

// TestRulesMakeReadings says for each key of a rule what it does, in the words of the dry run.
func TestRulesMakeReadings(t *testing.T) {
	for _, c := range []struct{ name, rule, topic, payload, want string }{
		{"scale keeps decimals", `values: {t: {path: t, scale: 0.1}}`, "a/d", `{"t":3}`, "device d, time of receipt\n t = 0.3"},
		{"offset", `values: {f: {path: c, scale: 1.8, offset: 32, unit: °F}}`, "a/d", `{"c":"21.5"}`, "device d, time of receipt\n f = 70.7\n f.unit: °F (attribute)"},
		{"words in any case", `values: {door: {path: s, words: {Open: 1, closed: 0}}}`, "a/d", `{"s":"OPEN"}`, "device d, time of receipt\n door = 1"},
		{"unknown word alone", `values: {door: {path: s, words: {open: 1}}}`, "a/d", `{"s":"ajar"}`, `quarantine: door: "ajar" is not listed under words`},
		{"unknown word beside a reading", `values: {door: {path: s, words: {open: 1}}, t: t}`, "a/d", `{"s":"ajar","t":1}`, "device d, time of receipt\n t = 1\nskipped: door: \"ajar\" is not listed under words"},
		{"unknown word beside a constant attribute", "values: {door: {path: s, words: {open: 1}}}\n    attributes: {site: here}", "a/d", `{"s":"ajar"}`, `quarantine: door: "ajar" is not listed under words`},
		{"nothing to read", `values: {t: t}`, "a/d", `{"x":1}`, ""},
		{"first path that is there", `values: {t: [temp, t]}`, "a/d", `{"t":2}`, "device d, time of receipt\n t = 2"},
		{"a name with a dot", `values: {t: 'a\.b.c'}`, "a/d", `{"a.b":{"c":1}}`, "device d, time of receipt\n t = 1"},
		{"all but some", `leave_out: [secret, "*.id"]`, "a/d", `{"secret":{"x":1},"s":{"id":1,"v":2},"on":true,"ts":1769181886}`,
			"device d, time of receipt\n s.v = 2\n on = true\nskipped: ts: looks like a time: list it under time or values"},
		{"all and one under another name", "all: .\n    values: {power: p}", "a/d", `{"p":1,"q":2}`, "device d, time of receipt\n power = 1\n q = 2"},
		{"time with a zone", "time: at\n    time_zone: Europe/Berlin", "a/d", `{"at":"2026-01-23T15:24:46","v":1}`, "device d, 2026-01-23T14:24:46Z\n v = 1"},
		{"a time that is none", "time: at", "a/d", `{"at":"soon","v":1}`, `quarantine: "soon" is not a valid time`},
		{"device of the payload", `device: "{.id}-{device}"`, "a/d", `{"id":7,"v":1}`, "device 7-d, time of receipt\n id = 7\n v = 1"},
		{"name with blanks", ``, "a/living room", `{"v":1}`, "device living~20room, time of receipt\n v = 1"},
		{"no name", ``, "a/", `{"v":1}`, "quarantine: the device is missing"},
		{"gateway with one element that has no device", `{each: devices, device: "{.id}", all: data}`, "a/gw", `{"devices":[{"id":"x","data":{"v":1}},{"data":{"v":2}}]}`,
			"device x, time of receipt\n v = 1\nquarantine: the device is missing: {\"devices\":{\"data\":{\"v\":2}}}"},
		{"element like a message of ours", `{device: "{.device_id}", values: {v: {path: sensors.v, words: {high: 1}}}}`, "a/gw", `[{"device_id":"x","sensors":{"v":"high"}},{"device_id":"y","sensors":{"v":"odd","w":215}}]`,
			"device x, time of receipt\n v = 1\nquarantine: v: \"odd\" is not listed under words: {\"device_id\":\"y\",\"sensors\":{\"v\":\"odd\",\"w\":215}}\nskipped: v: \"odd\" is not listed under words"},
		{"keys that name devices", `{each: "d.{device_of}", device: "{device_of}"}`, "a/gw", `{"d":{"x":{"v":1},"y":{"v":2}}}`, "device x, time of receipt\n v = 1\ndevice y, time of receipt\n v = 2"},
		{"list of names and values", `{each: list, values: {"{.n}": v}}`, "a/d", `{"list":[{"n":"t","v":1},{"n":"h","v":2},{"n":"t","v":3}]}`,
			"device d, time of receipt\n t = 1\n h = 2\ndevice d, time of receipt\n t = 3"},
		{"value of the whole payload", `{each: list, time: $.ts}`, "a/d", `{"ts":1769181886,"list":[{"v":1}]}`, "device d, 2026-01-23T15:24:46Z\n v = 1"},
		{"NaN of Python", ``, "a/d", `{"v":NaN,"w":1}`, "device d, time of receipt\n w = 1\nskipped: v: null"},
		{"a key twice", `values: {v: v}`, "a/d", `{"v":1,"v":2}`, "device d, time of receipt\n v = 2"},
		{"a single value without a name", ``, "a/d", `21`, "quarantine: payload is a single value without a sensor name: add sensor: to the rule"},
		{"number with a unit", "payload: number\n    sensor: p", "a/d", " 230 V\n", "device d, time of receipt\n p = 230\n p.unit: V (attribute)"},
		{"nothing but a name that none can have", `all_attributes: .`, "a/d", `{"":1}`, `quarantine: metadata: empty name under "": {"":1}`},
		{"too many values", ``, "a/d", `[` + strings.Repeat("0,", telemetry.SensorsMax+1) + `0]`, "quarantine: "},
	} {
		t.Run(c.name, func(t *testing.T) {
			rule := "rules:\n  - topic: a/{device}\n    " + c.rule
			if strings.HasPrefix(c.rule, "{") {
				rule = "rules:\n  - " + strings.Replace(c.rule, "{", `{topic: "a/{device}", `, 1)
			}
			m := New(nil)
			if err := m.Set(map[string]string{"x": rule}); err != nil {
				t.Fatal(err)
			}
			e := m.Explain(Message{Topic: c.topic, Payload: []byte(c.payload), Received: 1_769_181_887_000_000})
			var b strings.Builder
			if err := e.Write(&b); err != nil {
				t.Fatal(err)
			}
			_, got, _ := strings.Cut(b.String(), "\n")
			got = strings.TrimSpace(strings.ReplaceAll(strings.ReplaceAll(got, "    ", " "), "  ", ""))
			if got != c.want && (c.name != "too many values" || !strings.HasPrefix(got, c.want)) {
				t.Errorf("got\n%s\nwant\n%s", got, c.want)
			}
		})
	}
}

func TestPublishOutsideOfTheRulesIsLeftAlone(t *testing.T) {
	m := New(nil)
	p := telemetry.Publish{Topic: "a/d", Payload: []byte(`{"v":1}`)}
	if m.Map(&p, "") {
		t.Error("mapped without rules")
	}
	if err := m.Set(map[string]string{"x": "rules:\n  - topic: a/{device}\n  - topic: a/cmd\n    ignore: true\n", "bad": "rules: 7\n"}); err == nil {
		t.Error("a mapping that cannot be read is not reported")
	}
	for _, c := range []struct {
		topic, payload string
		want           bool
	}{{"b/d", `{"v":1}`, false}, {"a/cmd", `{"v":1}`, false}, {"a/d", "", false}, {"a/d", `{}`, false}, {"a/d", `{"s":null}`, true}, {"a/d", `{"s":"x"}`, true}, {"a/d", `{"v":1}`, true}, {"a/d", "?", true}} {
		p := telemetry.Publish{Topic: c.topic, Payload: []byte(c.payload)}
		if got := m.Map(&p, ""); got != c.want {
			t.Errorf("%s %s: mapped %v", c.topic, c.payload, got)
		} else if !got && (string(p.Payload) != c.payload || p.Source != nil || p.Quarantine != "") {
			t.Errorf("%s %s: changed to %+v", c.topic, c.payload, p)
		}
	}
}

func BenchmarkMap(b *testing.B) {
	m := New(nil)
	if err := m.Set(map[string]string{"x": "rules:\n  - topic: tele/{device}/SENSOR\n"}); err != nil {
		b.Fatal(err)
	}
	payload := []byte(`{"Time":"2023-01-05T12:10:01","ENERGY":{"Total":12.345,"Yesterday":0.201,"Today":0.087,"Power":12,"Factor":0.61,"Voltage":231,"Current":0.085}}`)
	b.ReportAllocs()
	for b.Loop() {
		p := telemetry.Publish{Topic: "tele/plug/SENSOR", Payload: payload}
		if !m.Map(&p, "") || p.Quarantine != "" {
			b.Fatal(p.Quarantine)
		}
	}
}
