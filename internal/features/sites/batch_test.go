package sites

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"reflect"
	"strings"
	"testing"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/sluice-iot/sluice/internal/auth"
	"github.com/sluice-iot/sluice/internal/auth/policy"
	"github.com/sluice-iot/sluice/internal/protocol/edgeproto"
	"github.com/sluice-iot/sluice/internal/protocol/mqttingest"
	"github.com/sluice-iot/sluice/telemetry"
)

// testConn is a connection of the site p1, which owns p1*. Another site is named p10.
func testConn(t testing.TB, policies map[string]string) *Conn {
	t.Helper()
	s, authorizer := New(slog.New(slog.DiscardHandler), prometheus.NewRegistry()), policy.New(slog.New(slog.DiscardHandler), nil)
	s.all.Store(&directory{"p1": {Devices: edgeproto.Devices{"p1*"}}, "p10": {}})
	who := auth.Client{ID: "p1", Identity: "p1", Device: "p1"}
	rights, err := authorizer.Open(t.Context(), who)
	if err = errors.Join(err, authorizer.Use(policies)); err != nil {
		t.Fatal(err)
	}
	return s.Rights(&who, rights).(*Conn)
}

const testNow = 1_800_000_000_000_000

func encode(messages ...telemetry.Message) []byte {
	var e edgeproto.Encoder
	for _, m := range messages {
		e.Add(&edgeproto.Message{Message: m})
	}
	return e.Finish(nil)
}

func convert(t *testing.T, messages ...telemetry.Message) []telemetry.Message {
	t.Helper()
	b := newBatch(testConn(t, nil), testNow)
	if err := new(edgeproto.Decoder).Decode(encode(messages...), b.add); err != nil {
		t.Fatal(err)
	}
	return b.messages
}

func withSensors(names ...string) telemetry.Message {
	m := telemetry.Message{Device: "p1-a", Time: testNow - 5}
	for _, name := range names {
		m.Readings = append(m.Readings, telemetry.Reading{Sensor: name, Value: telemetry.FloatValue(2)})
	}
	return m
}

func TestInvalidMessagesAreQuarantinedOnceAmongValidOnes(t *testing.T) {
	attributes := func(list ...telemetry.Attribute) telemetry.Message {
		return telemetry.Message{Device: "p1-a", Attributes: list}
	}
	for _, tc := range []struct {
		m    telemetry.Message
		want string
	}{
		{telemetry.Message{Device: "p2-a"}, "does not belong"},
		{telemetry.Message{Device: "p10"}, "does not belong"},
		{telemetry.Message{Device: "p2-a", Reason: "syntax"}, "does not belong"},
		{telemetry.Message{Device: "p1/x"}, "invalid device"},
		{telemetry.Message{}, "invalid device"},
		{telemetry.Message{Reason: "syntax\x00\xff", Payload: []byte("{")}, "syntax??"},
		{telemetry.Message{Device: "p1-a", Time: -1}, "timestamp"},
		{telemetry.Message{Device: "p1-a", Time: timeMax + 1}, "timestamp"},
		{withSensors(""), "invalid sensor"},
		{withSensors("a\n"), "invalid sensor"},
		{withSensors("a\x1e"), "invalid sensor"},
		{withSensors("a\x1eBad"), "invalid sensor"},
		{withSensors("a\x1f\x00"), "invalid sensor"},
		{withSensors("a\x1f" + strings.Repeat("x", 129)), "invalid sensor"},
		{withSensors("a\x1fopen"), "both a text and a number"},
		{withSensors("a", "b", "a\x1ebad"), "duplicate sensor"},
		{attributes(telemetry.Attribute{Key: "fleet.group"}), "only operators"},
		{attributes(telemetry.Attribute{Key: "a"}, telemetry.Attribute{Key: "b"}, telemetry.Attribute{Key: "a"}), "duplicate attribute"},
		{attributes(telemetry.Attribute{Key: "a", Value: "\xff"}), "UTF-8"},
	} {
		got := convert(t, withSensors("t"), tc.m, tc.m, withSensors("u"))
		if !strings.Contains(got[1].Reason, tc.want) || !got[1].Retry || !reflect.DeepEqual(got[1], got[2]) {
			t.Errorf("%+v: got %+v and %+v, want equal entries with the reason %q", tc.m, got[1], got[2], tc.want)
		}
		if got[0].Readings[0].Sensor != "t" || got[3].Readings[0].Sensor != "u" {
			t.Errorf("%+v: its neighbours became %+v and %+v", tc.m, got[0], got[3])
		}
	}
}

func TestStampAndContentIdentifyAMessageWithoutATime(t *testing.T) {
	first := withSensors("t")
	first.Received, first.NoTime = 7, true
	repaired, later, rest := first, first, first
	repaired.Time++
	later.Received++
	rest.Readings = withSensors("u").Readings
	got := convert(t, first, repaired, later, rest, withSensors("t"))
	if m := got[0]; !m.Relayed || !m.Retry || m.NoTime || m.Received != testNow || m.Time != first.Time {
		t.Errorf("got %+v", m)
	}
	if k := got[0].Dup; got[1].Dup != k || got[2].Dup == k || got[3].Dup == k || got[4].Dup != (telemetry.DupKey{}) {
		t.Errorf("want equal keys only for the first two, and none for the last: %+v", got)
	}
}

func scan(payload []byte) []telemetry.Message {
	messages, _ := (&telemetry.Publish{Device: "p1-a", Payload: payload, Received: testNow}).Messages(telemetry.NewScanner(), nil)
	for i := range messages {
		messages[i].Readings = append(messages[i].Readings, messages[i].Marked...)
	}
	return messages
}

var testPayloads = []string{
	`{"timestamp":1769181886.000001,"sensors":{"t":21.5,"n":-3,"on":true,"big":1e300,"tiny":0.000000001,"a":{"b":[1,2]}}}`,
	`{"sensors":{"door":"a \"jar\"\u001f\n","flow":0,"volt":"230V","empty":""},"quality":{"flow":"bad","empty":"stale"},"metadata":{"fw":"1.2","z":[1]}}`,
	`{"timestamp":5,"backfill":true,"sensors":{"ü":1}}`,
	`{"metadata":{"only":"attributes"}}`,
}

func TestQuarantinedPayloadReplaysAsTheOriginal(t *testing.T) {
	content := func(m telemetry.Message) string {
		values := map[string]float64{}
		for _, r := range m.Readings {
			values[r.Sensor] = r.Value.Float64()
		}
		return fmt.Sprint(m.Reason, m.Time, m.Backfill, values, m.Attributes)
	}
	for _, payload := range testPayloads {
		want := scan([]byte(payload))[0]
		if got := scan(mqttingest.Payload(&want))[0]; want.Reason != "" || content(got) != content(want) {
			t.Errorf("%s: got %q, want %q", mqttingest.Payload(&want), content(got), content(want))
		}
	}
}

func FuzzValidatorAcceptsAllThatTheScannerProduces(f *testing.F) {
	for _, payload := range testPayloads {
		f.Add([]byte(payload))
	}
	f.Add([]byte(`{"timestamp":9223372036854775807,"sensors":{"a.b":1,"a":{"b":"x"},"l":[[1]]}}`))
	f.Add([]byte(`{"timestamp":"2262-12-31T23:59:59.999999Z","sensors":{"a":1}}`))
	f.Add([]byte(`{"sensors":{"` + strings.Repeat("n", 128) + `":"5 V","s":"` + strings.Repeat("x", 200) + `","z":"\u0000"}}`))
	f.Fuzz(func(t *testing.T, payload []byte) {
		for _, m := range scan(payload) {
			if err := new(validator).check(&m); err != nil {
				t.Errorf("%s: %v", payload, err)
			}
		}
	})
}

func TestRightsEndAtTheSitesDevices(t *testing.T) {
	open := testConn(t, nil)
	strict := testConn(t, map[string]string{"p": "rules:\n- {deny: publish, topics: devices/p1-secret/#}\n- {allow: publish, topics: [news, 'devices/#']}\n"})
	for _, tc := range []struct {
		action       auth.Action
		name         string
		open, strict bool
	}{
		{auth.Connect, "p1", true, true},
		{auth.Connect, "p1-a", false, false},
		{auth.Publish, edgeproto.TopicBatch, true, true},
		{auth.Publish, "$aws/certificates/create-from-csr/json", true, true},
		{auth.Publish, "$aws/things/p1-a/jobs/get", true, true},
		{auth.Subscribe, "$aws/commands/things/p1-a/executions/#", true, true},
		{auth.Subscribe, "$aws/things/+/shadow/#", true, true},
		{auth.Receive, "$aws/things/p2-a/shadow/update/delta", false, false},
		{auth.Publish, "$aws/things/p10/shadow/update", false, false},
		{auth.Publish, "$aws/things/p1/shadow/name/edge-status/update", false, false},
		{auth.Publish, "devices/p2-a/telemetry", false, false},
		{auth.Publish, "devices/p1-secret/telemetry", true, false},
		{auth.Publish, "news", true, true},
		{auth.Publish, "other", true, false},
	} {
		if a, b := open.Allow(tc.action, tc.name), strict.Allow(tc.action, tc.name); a != tc.open || b != tc.strict {
			t.Errorf("%v %s: got %v without and %v with policies, want %v and %v", tc.action, tc.name, a, b, tc.open, tc.strict)
		}
	}
}

func TestRefillIsStoredButNotPublished(t *testing.T) {
	for refill, want := range map[bool]int{false: 1, true: 0} {
		var e edgeproto.Encoder
		e.Add(&edgeproto.Message{Message: withSensors("t"), Refill: refill})
		b := newBatch(testConn(t, nil), testNow)
		if err := new(edgeproto.Decoder).Decode(e.Finish(nil), b.add); err != nil {
			t.Fatal(err)
		}
		if got := len(b.forSubscribers()); got != want || len(b.messages) != 1 {
			t.Errorf("refill %v: %d stored and %d published, want 1 and %d", refill, len(b.messages), got, want)
		}
	}
}

func TestOnlyARefillOmitsDeletedReadings(t *testing.T) {
	for refill, want := range map[bool]string{false: "[[t] [t h]]", true: "[[h]]"} {
		var e edgeproto.Encoder
		e.Add(&edgeproto.Message{Message: withSensors("t"), Refill: refill})
		e.Add(&edgeproto.Message{Message: withSensors("t", "h"), Refill: refill})
		c := testConn(t, nil)
		c.service.deps.RangeDeletions = func(context.Context, []string) (map[string]telemetry.RangeDeletions, error) {
			return map[string]telemetry.RangeDeletions{"p1-a": {{Device: "p1-a", Sensor: "t", To: testNow, Received: testNow - 1}}}, nil
		}
		b := newBatch(c, testNow)
		if err := errors.Join(new(edgeproto.Decoder).Decode(e.Finish(nil), b.add), c.service.omitDeleted(t.Context(), b)); err != nil {
			t.Fatal(err)
		}
		sensors := make([][]string, len(b.messages))
		for i := range b.messages {
			for _, r := range b.messages[i].Readings {
				sensors[i] = append(sensors[i], r.Sensor)
			}
		}
		if got := fmt.Sprint(sensors); got != want {
			t.Errorf("refill %v: the messages have %s, want %s", refill, got, want)
		}
	}
}
