package mapping

import (
	"slices"
	"strings"
	"testing"
)

func ruleWith(keys string) map[string]string {
	return map[string]string{"x": `rules: [{topic: "a/{device}", ` + keys + `}]`}
}

// explained returns the dry run of a payload on one line, without the heads of messages that have no time.
func explained(t *testing.T, keys, payload string) string {
	t.Helper()
	m := New(nil)
	if err := m.Set(ruleWith(keys)); err != nil {
		t.Fatal(err)
	}
	e := m.Explain(Message{Topic: "a/d", Payload: []byte(payload), Received: 1_769_181_887_000_000})
	var b strings.Builder
	e.Write(&b)
	lines := strings.Split(strings.TrimSpace(b.String()), "\n")[1:]
	for i := range lines {
		lines[i] = strings.TrimPrefix(strings.TrimSpace(lines[i]), "device d, ")
	}
	return strings.Join(slices.DeleteFunc(lines, func(l string) bool { return l == "time of receipt" }), "; ")
}

func TestListsStatesAndQuality(t *testing.T) {
	for _, c := range []struct{ name, rule, payload, want string }{
		{"nested lists", ``, `{"m":[[{"type":"a","value":1}],[{"type":"b","value":-2},{"type":"a","value":3}]]}`, "m.a = 1; m.b = -2; m.a = 3"},
		{"top level", ``, `[{"name":"a","value":1,"unit":"V"},{"name":"b","type":"float","value":2,"max":3}]`, "a = 1; b = 2; b.max = 3; a.unit: V (attribute)"},
		{"each", `each: "m.*"`, `{"m":[{"value_type":"P1","value":"1.5"},{"value_type":"P2","value":"2"}]}`, "P1 = 1.5; P2 = 2"},
		{"tuples", ``, `{"m":[["a",1],[5,6]]}`, "m.a = 1; m.1.0 = 5; m.1.1 = 6"},
		{"channels", ``, `[{"channel":2,"type":"t","value":1}]`, "t.2 = 1"},
		{"equal pairs", ``, `{"m":[{"type":"t","value":20},{"type":"t","value":80}]}`, "m.t = 20; m.t.2 = 80"},
		{"one of several probes", ``, `{"m":[{"name":"t","id":2,"value":80}]}`, "m.t.2 = 80"},
		{"timed probe", ``, `{"m":[{"type":"t","id":2,"ts":1769180400,"value":80}]}`, "2026-01-23T15:00:00Z; m.t.2 = 80"},
		{"SenseCAP IDs", ``, `[{"type":"report_telemetry","measurementId":4097,"measurementValue":1}]`, "4097 = 1"},
		{"one name twice", ``, `[{"n":"b","v":3,"u":"V"},{"n":"b","v":90,"u":"%"}]`, "b.V = 3; b.% = 90; b.%.unit: % (attribute); b.V.unit: V (attribute)"},
		{"ID of the device", `device: "{.id}"`, `[{"id":"d","value":1}]`, "value = 1"},
		{"row number", `time: ts`, `[{"id":7,"ts":1769180400,"value":1}]`, "2026-01-23T15:00:00Z; id = 7; value = 1"},
		{"event beside readings", ``, `[{"name":"x","event":"boot","temp":1}]`, `temp = 1; event = "boot" (state); name: x (attribute)`},
		{"Kepware", `all: values`, `{"values":[{"id":"a","v":1,"q":true,"t":1769180400000},{"id":"a","v":0,"q":false,"t":1769180401000}]}`,
			"2026-01-23T15:00:00Z; a = 1; 2026-01-23T15:00:01Z; a = 0 (quality: bad)"},
		{"OPC Classic list", ``, `[{"id":"a","v":0,"q":0},{"id":"b","v":1,"q":192}]`, "b = 1; a = 0 (quality: bad)"},
		{"ambiguous code", ``, `[{"id":"a","v":1,"q":0}]`, `a = 1; a.q = 0; skipped: quality of a: "0" is ambiguous: add quality_codes to the rule`},
		{"hemisphere as unit", ``, `[{"n":"lon","v":70.5,"u":"W"},{"n":"p","v":5,"u":"W"}]`, "lon = -70.5; p = 5; lon.unit: W (attribute); p.unit: W (attribute)"},
		{"scaled hemisphere", `values: {lon: {path: x, scale: 2}}`, `{"x":"70.5 W"}`, "lon = -141"},
		{"plain hemisphere", `payload: number, sensor: lat`, `33.4 S`, "lat = -33.4"},
		{"quality of a value", `all: ., values: {a: {path: a, quality: q}}`, `{"a":1,"q":500,"b":2}`, "b = 2; a = 1 (quality: stale)"},
		{"quality of a message", `quality: s, quality_codes: opcua`, `[{"a":"RUN","s":"0x80000000"},{"b":2,"s":0}]`, `b = 2; a = "RUN" (state) (quality: bad)`},
		{"good codes", `quality: s, quality_codes: [1, fine]`, `[{"a":1,"s":"FINE"},{"b":2,"s":2}]`, "a = 1; b = 2 (quality: bad)"},
		{"markers", `all: ., no_value: -999, values: {a: {path: a, scale: 2, no_value: [n/a]}}`, `{"a":"N/A","b":-999.0,"c":999}`,
			`c = 999; skipped: a: "N/A" indicates a missing value; skipped: b: "-999.0" indicates a missing value`},
		{"plain text", `payload: text, sensor: s`, `FAULT`, `s = "FAULT" (state)`},
		{"text with a unit", `values: {a: {path: a, unit: V}}`, `{"a":"err"}`, `quarantine: a: "err" is not a number`},
		{"credential", ``, `{"accessToken":"x"}`, "skipped: accessToken: may be a credential: list it under values to store it"},
		{"declared strings", `payload: senml`, `[{"n":"a","vs":"12"},{"n":"b","vs":"OFF"},{"n":"c","vs":"RUN"}]`, `a = "12" (state); b = "OFF" (state); c = "RUN" (state)`},
	} {
		if got := explained(t, c.rule, c.payload); got != c.want {
			t.Errorf("%s: %s\ngot  %s\nwant %s", c.name, c.payload, got, c.want)
		}
	}
}

func TestUnsetClockReachesThePipeline(t *testing.T) {
	for rule, payload := range map[string]string{
		`time: at, time_zone: Europe/Berlin`: `{"at":"1970-01-01T00:00:09","v":1}`,
		`payload: opcua`:                     `{"v":{"Value":1,"SourceTimestamp":"1970-01-01T00:00:09Z"}}`,
	} {
		const want = "time of receipt (clock not set); v = 1"
		if got := explained(t, rule, payload); !strings.HasPrefix(got, want) {
			t.Errorf("%s: got %s, want %s", rule, got, want)
		}
	}
}

func TestAListThatFailsAsAWholeIsUncertainAfterOPCClassic(t *testing.T) {
	m := New(nil)
	if err := m.Set(ruleWith(``)); err != nil {
		t.Fatal(err)
	}
	for _, step := range [][2]string{
		{`[{"id":"a","v":1,"q":0}]`, "a = 1\n"},
		{`[{"id":"a","v":2,"q":192}]`, "a = 2\n"},
		{`[{"id":"a","v":0,"q":0}]`, "a = 0 (quality: uncertain)\n"},
		{`[{"id":"a","v":0,"q":24}]`, "a = 0 (quality: uncertain)\n"},
		{`[{"id":"a","v":3,"q":216}]`, "a = 3\n"},
	} {
		var got strings.Builder
		e := m.Explain(Message{Topic: "a/d", Payload: []byte(step[0]), Received: 1_769_181_887_000_000})
		e.Write(&got)
		if !strings.Contains(got.String(), step[1]) {
			t.Errorf("%s gives\n%swant %q", step[0], &got, step[1])
		}
	}
}
