package telemetry

import (
	"strings"
	"testing"
)

func TestReplacedAndDroppedValuesAreReported(t *testing.T) {
	for _, c := range []struct{ payload, loss, ignored string }{
		{payload: `{"timestamp":1769180400,"ts":5,"quality":"good","backfill":false,"other":null,"sensors":{"a":1}}`},
		{payload: `{"sensors":{"a":9007199254740992,"b":9007199254740994,"c":1152921504606846976,"d":1e300,"e":0.12345678901234567890}}`},
		{payload: `{"sensors":{"javascript":123456789012345670000,"quoted":"9007199254740993"}}`},
		{payload: `{"sensors":{"a":1,"a":1,"b":null,"b":2}}`},
		{payload: `{"sensors":{"eui":9007199254740993}}`, loss: `"9007199254740993" is rounded`},
		{payload: `{"sensors":{"a":[1,-18446744073709551615]}}`, loss: `sensor "a.1": the integer`},
		{payload: `{"sensors":{"log":"` + strings.Repeat("x", StateBytesMax+1) + `"}}`, loss: "stored as (other)"},
		{payload: `{"sensors":{"a":1,"b":1e999}}`, loss: "out of range"},
		{payload: `{"sensors":{"a":1,"b":[[1]]}}`, loss: "array contains"},
		{payload: `{"sensors":{"a":1,"a":2}}`, loss: `sensor "a" occurs twice`},
		{payload: `{"sensors":{"a":{"b":1},"a.b":2}}`, loss: `sensor "a.b" occurs twice`},
		{payload: `{"sensors":{"a":1},"sensors":{"b":2}}`, loss: "sensors occurs twice"},
		{payload: `{"sensors":{"a":1},"metadata":{"fleet.group":"x"}}`, loss: "only operators"},
		{payload: `{"temp":1,"metadata":{"firmware":"2.1"}}`, loss: `key "temp" is not stored`, ignored: `"temp"`},
		{payload: `{"seq":1,"sensors":{"a":1}}`, ignored: `key "seq" is not stored`},
	} {
		for path, prefix := range map[string]string{"fast": "{", "slow": `{"\u0074ime":null,`} {
			p := Publish{Device: "d", Payload: []byte(prefix + c.payload[1:])}
			msgs, err := p.Messages(NewScanner(), nil)
			if err != nil || msgs[0].Reason != "" {
				t.Fatalf("%s: %+v, %v", p.Payload, msgs, err)
			}
			matches := func(got, want string) bool { return strings.Contains(got, want) && (got == "") == (want == "") }
			if m := msgs[0]; !matches(m.Loss, c.loss) || !matches(m.Ignored, c.ignored) {
				t.Errorf("%s path, %s: loss %q and ignored %q, want %q and %q", path, c.payload, m.Loss, m.Ignored, c.loss, c.ignored)
			}
		}
	}
}

func TestEnvelopeCostsNoAllocation(t *testing.T) {
	s, payload := NewScanner(), []byte(`{"seq":1,"type":"report","sensors":{"a":1.5}}`)
	var msgs []Message
	if n := testing.AllocsPerRun(10, func() { msgs, _ = s.Parse("d", payload, 1, msgs[:0]) }); n > 0 || msgs[0].Ignored == "" {
		t.Errorf("%v allocations for %+v", n, msgs)
	}
}
