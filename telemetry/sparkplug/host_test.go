package sparkplug

import (
	"bytes"
	"encoding/hex"
	"errors"
	"flag"
	"os"
	"strings"
	"testing"

	"github.com/sluice-iot/sluice/telemetry"
)

var update = flag.Bool("update", false, "write the golden file anew")

const received = 1_798_113_600_000_000

// session.txt has a topic and a payload per line, as Cirrus Link's sparkplug-client 3.2.4 sent them: births with
// aliases of all kinds of metrics, data, two compressed payloads, historical data and both deaths.
func session(t testing.TB) (messages []Message) {
	t.Helper()
	text, err := os.ReadFile("testdata/session.txt")
	if err != nil {
		t.Fatal(err)
	}
	for line := range strings.Lines(string(text)) {
		i := strings.LastIndexByte(line, ' ')
		payload, err := hex.DecodeString(strings.TrimSpace(line[i:]))
		if err != nil {
			t.Fatal(err)
		}
		messages = append(messages, Message{Client: "edge", Topic: line[:i], Payload: payload, Received: received + int64(len(messages))*second})
	}
	return messages
}

func TestSession(t *testing.T) {
	h := NewHost(func(topic string, _ []byte) { t.Errorf("asks %s for a birth", topic) })
	var got bytes.Buffer
	for _, m := range session(t) {
		var b telemetry.Builder
		if err := h.Decode(&m, &b); err != nil {
			t.Errorf("%s: %v", m.Topic, err)
		}
		got.WriteString(m.Topic + "\n" + strings.ReplaceAll(string(b.Payload()), `},{"device_id"`, "},\n"+`{"device_id"`) + "\n\n")
	}
	const golden = "testdata/session.golden"
	if *update {
		if err := os.WriteFile(golden, got.Bytes(), 0o644); err != nil {
			t.Fatal(err)
		}
	}
	want, err := os.ReadFile(golden)
	if err != nil || got.String() != string(want) {
		t.Errorf("got\n%s\nwant\n%s%v", got.String(), want, err)
	}
}

// asked counts the births that a host asks for.
func asked(t *testing.T) (h *Host, count *int) {
	count = new(int)
	return NewHost(func(topic string, payload []byte) {
		*count++
		p, err := parsePayload(payload)
		if err != nil || topic != "spBv1.0/Plant 1/NCMD/line-1" || len(p.metrics) != 1 || p.metrics[0].name != "Node Control/Rebirth" || p.metrics[0].datatype != typeBoolean || p.metrics[0].number != 1 {
			t.Errorf("sends %x on %s: %v", payload, topic, err)
		}
	}), count
}

func of(messages []Message, kind string) *Message {
	for i := range messages {
		if strings.Contains(messages[i].Topic, "/"+kind+"/") {
			return &messages[i]
		}
	}
	return nil
}

// Without its birth, or with that of another connection, data is for the quarantine until the edge node is born again.
func TestUnknownAliasesAskForABirth(t *testing.T) {
	messages := session(t)
	h, count := asked(t)
	var b telemetry.Builder
	decode := func(kind, client string) error {
		m := *of(messages, kind)
		m.Client = client
		return h.Decode(&m, &b)
	}
	refuse := func(when string, births int) {
		t.Helper()
		if err := decode("DDATA", "edge"); err == nil || !strings.Contains(err.Error(), "alias 10 is unknown") || b.Count() > 0 || *count != births {
			t.Errorf("%s: error %v, %d messages, %d births asked for, want %d", when, err, b.Count(), *count, births)
		}
	}
	refuse("unknown edge node", 1)
	refuse("asked a moment ago", 1)
	if err := errors.Join(decode("NBIRTH", "other"), decode("DBIRTH", "other")); err != nil {
		t.Fatal(err)
	}
	b.Reset()
	refuse("born on another connection", 1)
	if err := errors.Join(decode("NBIRTH", "edge"), decode("DBIRTH", "edge"), decode("DDATA", "edge")); err != nil || b.Count() == 0 {
		t.Errorf("born: %v", err)
	}
	if err := decode("DDEATH", "edge"); err != nil {
		t.Fatal(err)
	}
	b.Reset()
	later := of(messages, "DDATA")
	later.Received += 60 * second
	refuse("dead device", *count+1)
}

// A message out of the quarantine has no connection.
func TestQuarantinedMessageIsReadAgain(t *testing.T) {
	messages := session(t)
	h, count := asked(t)
	var b telemetry.Builder
	again := *of(messages, "DDATA")
	again.Client = ""
	for _, kind := range []string{"NBIRTH", "DBIRTH"} {
		if err := h.Decode(of(messages, kind), &b); err != nil {
			t.Fatal(err)
		}
	}
	b.Reset()
	for _, m := range []*Message{&again, of(messages, "DDATA")} {
		if err := h.Decode(m, &b); err != nil {
			t.Errorf("client %q: %v", m.Client, err)
		}
	}
	if b.Count() != 2 || *count != 0 {
		t.Errorf("%d messages, %d births asked for, want 2 and 0", b.Count(), *count)
	}
}

func TestMissingMessageAsksForABirth(t *testing.T) {
	messages := session(t)
	h, count := asked(t)
	var b telemetry.Builder
	for i, m := range messages {
		if strings.Contains(m.Topic, "/NDATA/") && i < 5 {
			continue
		}
		if err := h.Decode(&m, &b); err != nil {
			t.Errorf("%s: %v", m.Topic, err)
		}
		if err := h.Decode(&m, &b); err != nil { // sent again
			t.Errorf("%s: %v", m.Topic, err)
		}
	}
	if *count != 1 {
		t.Errorf("%d births asked for, want 1", *count)
	}
}

func TestEarlierDeathIsIgnored(t *testing.T) {
	death := func(n byte) []byte { return append([]byte("\x12\x09\x0a\x05bdSeq\x58"), n) }
	h := NewHost(nil)
	var b telemetry.Builder
	for _, c := range []struct {
		kind string
		n    byte
		want string
	}{{"NBIRTH", 7, "true"}, {"NDEATH", 6, ""}, {"NDEATH", 7, "false"}} {
		b.Reset()
		err := h.Decode(&Message{Topic: "spBv1.0/g/" + c.kind + "/e", Payload: death(c.n), Received: received}, &b)
		want := ""
		if c.want != "" {
			want = `[{"device_id":"g:e","sensors":{},"metadata":{"online":"` + c.want + `"}}]`
		}
		if string(b.Payload()) != want || err != nil {
			t.Errorf("%s %d: %s, want %s: %v", c.kind, c.n, b.Payload(), want, err)
		}
	}
}

// Integers of names that were sent without a datatype need that of the birth: -5 is 4294967291 else.
func TestDatatypesOfTheBirth(t *testing.T) {
	typed := []byte("\x12\x0b\x0a\x01a\x20\x03\x50\xfb\xff\xff\xff\x0f")
	bare := []byte("\x12\x09\x0a\x01a\x50\xfb\xff\xff\xff\x0f")
	h := NewHost(nil)
	var b telemetry.Builder
	if err := h.Decode(&Message{Topic: "spBv1.0/g/NDATA/e", Payload: bare, Received: received}, &b); err == nil || !strings.Contains(err.Error(), "datatype of a") {
		t.Errorf("without a birth: %v", err)
	}
	for _, m := range []Message{{Topic: "spBv1.0/g/NBIRTH/e", Payload: typed, Received: received}, {Topic: "spBv1.0/g/NDATA/e", Payload: bare, Received: received}} {
		b.Reset()
		if err := h.Decode(&m, &b); err != nil || !strings.Contains(string(b.Payload()), `{"a":-5}`) {
			t.Errorf("%s: %s %v", m.Topic, b.Payload(), err)
		}
	}
}

func TestTopics(t *testing.T) {
	h := NewHost(nil)
	for topic, want := range map[string]string{
		"spBv1.0/STATE/scada":                         "",
		"spBv1.0/g/NCMD/e":                            "",
		"spBv1.0/g/DCMD/e/d":                          "",
		"spBv1.0/g/NDATA":                             "not of the form",
		"spBv1.0/g/NDATA/e/d":                         "not of the form",
		"spBv1.0/g/DDATA/e":                           "not of the form",
		"spBv1.0/g/NEWS/e":                            "unknown message type NEWS",
		"spBv1.0/g/NDATA/" + strings.Repeat("e", 128): "too long",
		"spBv1.0/g/NDATA/e":                           "invalid Sparkplug B payload",
	} {
		var b telemetry.Builder
		err := h.Decode(&Message{Topic: topic, Payload: []byte("{}"), Received: received}, &b)
		if (err == nil) != (want == "") || err != nil && !strings.Contains(err.Error(), want) || b.Count() > 0 {
			t.Errorf("%s: %v, want %q", topic, err, want)
		}
	}
	m := Message{Topic: "spBv1.0/g/DDEATH/e/d", Device: "press-7", Received: received}
	var b telemetry.Builder
	if err := h.Decode(&m, &b); err != nil || !strings.Contains(string(b.Payload()), `"device_id":"press-7"`) {
		t.Errorf("with a device of the rule: %s %v", b.Payload(), err)
	}
}

// What a Host remembers has a bound; edge nodes that are silent make room.
func TestMemoryIsBounded(t *testing.T) {
	h := NewHost(nil)
	var b telemetry.Builder
	born := func(edge string, at int64) error {
		b.Reset()
		topic := "spBv1.0/g/%s/" + edge
		birth := Message{Topic: strings.Replace(topic, "%s", "NBIRTH", 1), Payload: []byte("\x12\x07\x0a\x01a\x10\x01\x50\x05"), Received: at}
		data := Message{Topic: strings.Replace(topic, "%s", "NDATA", 1), Payload: []byte("\x12\x04\x10\x01\x50\x06"), Received: at}
		return errors.Join(h.Decode(&birth, &b), h.Decode(&data, &b))
	}
	if err := born("first", received); err != nil {
		t.Fatal(err)
	}
	before := h.bytes
	h.bytes = bytesMax // as if there were many
	if err := born("second", received+second); err == nil || !strings.Contains(err.Error(), "reached its limit") {
		t.Errorf("no room: %v", err)
	}
	if err := born("third", received+2*silentMax); err != nil {
		t.Errorf("the others are silent: %v", err)
	}
	if len(h.edges) != 1 || h.bytes != bytesMax {
		t.Errorf("%d edge nodes take %d bytes, want 1 and %d", len(h.edges), h.bytes-bytesMax+before, before)
	}
}

func FuzzDecode(f *testing.F) {
	for _, m := range session(f) {
		f.Add(m.Topic, m.Payload)
	}
	h := NewHost(nil)
	f.Fuzz(func(t *testing.T, topic string, payload []byte) {
		var b telemetry.Builder
		if h.Decode(&Message{Topic: topic, Payload: payload, Received: received}, &b) != nil || b.Count() == 0 {
			return
		}
		messages, err := telemetry.NewScanner().Parse("", b.Payload(), received, nil)
		if err != nil || len(messages) != b.Count() {
			t.Fatalf("%s: %v", b.Payload(), err)
		}
	})
}

func TestDeathOfAnEdgeNodeSetsItsDevicesOffline(t *testing.T) {
	bdSeq := func(n byte) []byte { return append([]byte("\x12\x09\x0a\x05bdSeq\x58"), n) }
	offline := func(ids ...string) string {
		for i, id := range ids {
			ids[i] = `{"device_id":"` + id + `","sensors":{},"metadata":{"online":"false"}}`
		}
		return "[" + strings.Join(ids, ",") + "]"
	}
	h, connected := NewHost(nil), true
	h.Connected = func(string) bool { return connected }
	decode := func(topic string, seq byte, at int64, online ...string) string {
		var b telemetry.Builder
		if err := h.Decode(&Message{Client: "c", Topic: "spBv1.0/g/" + topic, Payload: bdSeq(seq), Received: at, Online: online}, &b); err != nil {
			t.Fatal(err)
		}
		return string(b.Payload())
	}
	born := func() {
		for _, topic := range []string{"NBIRTH/e", "DBIRTH/e/b", "DBIRTH/e/a", "DBIRTH/e/gone", "DDEATH/e/gone", "DBIRTH/other/a"} {
			decode(topic, 7, received)
		}
	}
	check := func(when, got, want string) {
		if got != want {
			t.Errorf("%s: got %s, want %s", when, got, want)
		}
	}
	check("on a node that saw no birth", decode("NDEATH/e", 7, received, "g:e:x"), offline("g:e", "g:e:x"))
	born()
	check("will of an earlier connection", decode("NDEATH/e", 6, received, "g:e:a"), "")
	check("will that is checked at CONNECT", decode("NDEATH/e", 7, 0), offline("g:e"))
	check("will", decode("NDEATH/e", 7, received, "g:e:a", "g:e:x"), offline("g:e", "g:e:a", "g:e:b", "g:e:x"))
	born()
	connected = false
	check("will of a later connection to another node", decode("NDEATH/e", 9, received), offline("g:e", "g:e:a", "g:e:b"))
}
