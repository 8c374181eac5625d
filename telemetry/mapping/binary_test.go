package mapping

import (
	"encoding/hex"
	"fmt"
	"strings"
	"testing"

	"google.golang.org/protobuf/encoding/prototext"
	"google.golang.org/protobuf/encoding/protowire"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protodesc"
	"google.golang.org/protobuf/types/descriptorpb"
	"google.golang.org/protobuf/types/known/timestamppb"

	"github.com/sluice-iot/sluice/telemetry"
)

const reportProto = `file {
  name: "report.proto" package: "acme" syntax: "proto3" dependency: "google/protobuf/timestamp.proto"
  message_type {
    name: "Report"
    field {name: "temp" number: 1 type: TYPE_FLOAT}
    field {name: "wh" number: 2 type: TYPE_UINT64}
    field {name: "battery" number: 3 type: TYPE_INT32 oneof_index: 0 proto3_optional: true}
    field {name: "at" number: 4 type: TYPE_MESSAGE type_name: ".google.protobuf.Timestamp"}
    field {name: "parts" number: 5 type: TYPE_MESSAGE type_name: ".acme.Report" label: LABEL_REPEATED}
    oneof_decl {name: "_battery"}
  }
}`

func binaryRules(t testing.TB) string {
	var set descriptorpb.FileDescriptorSet
	if err := prototext.Unmarshal([]byte(reportProto), &set); err != nil {
		t.Fatal(err)
	}
	set.File = append(set.File, protodesc.ToFileDescriptorProto(timestamppb.File_google_protobuf_timestamp_proto))
	data, _ := proto.Marshal(&set)
	return WithDescriptorSet(`descriptor_set: replaced
rules:
  - {topic: "pb/{device}", payload: protobuf, message: acme.Report, time: at}
  - {topic: "cbor/{device}", payload: cbor}`, data)
}

func mapperFor(t testing.TB, rules string) *Mapper {
	t.Helper()
	m := New(nil)
	if err := m.Set(map[string]string{"x": rules}); err != nil {
		t.Fatal(err)
	}
	return m
}

// explainedLine returns the dry run in one line, with a full stop at its end.
func explainedLine(m *Mapper, msg Message) string {
	var text strings.Builder
	e := m.Explain(msg)
	e.Write(&text)
	return strings.Join(strings.Fields(text.String()), " ") + "."
}

func TestBinaryPayloads(t *testing.T) {
	m := mapperFor(t, binaryRules(t))
	var deep []byte
	for range 40 {
		deep = protowire.AppendBytes([]byte{0x2a}, deep)
	}
	for _, c := range []struct{ name, topic, hex, want string }{
		{"omitted zero", "pb/d", "0dcdcca841", "receipt temp = 21.1 wh = 0."},
		{"only zeros", "pb/d", "", "receipt temp = 0 wh = 0."},
		{"optional zero", "pb/d", "1800", "battery = 0 temp"},
		{"timestamp", "pb/d", "10072206088094ebdc03", "2001-09-09T01:46:40Z temp = 0 wh = 7."},
		{"NaN", "pb/d", "0d0000c07f", "receipt wh = 0"},
		{"newer firmware", "pb/d", "10074801", "wh = 7."},
		{"another message", "pb/d", "4801", "none of its fields"},
		{"another field type", "pb/d", "08011007", "field temp is not encoded as float"},
		{"truncated", "pb/d", "0dcd", "quarantine: invalid Protobuf message acme.Report"},
		{"deep", "pb/d", hex.EncodeToString(deep), "recursion depth"},
		{"large", "pb/d", strings.Repeat("1001", 70_000), "exceed the limit"},
		{"expanding", "pb/d", strings.Repeat("2a00", 40_000), "too many values"},
		{"CBOR", "cbor/d", "a26174f94d600107", "1 = 7 t = 21.5."},
		{"CBOR key twice", "cbor/d", "a20101613102", "same key"},
		{"deep CBOR", "cbor/d", strings.Repeat("81", 40) + "00", "nested level"},
		{"CBOR that claims a huge list", "cbor/d", "9affffffff", "quarantine: invalid CBOR"},
	} {
		payload, _ := hex.DecodeString(c.hex)
		if got := explainedLine(m, Message{Topic: c.topic, Payload: payload}); !strings.Contains(got, c.want) {
			t.Errorf("%s: got %.300s, want %s", c.name, got, c.want)
		}
	}
	corrected := telemetry.Publish{Topic: "pb/d", Device: "d", Payload: []byte(`{"temp":1}`)}
	if !m.Replay(&corrected) || corrected.Quarantine != "" {
		t.Errorf("a correction in JSON is refused: %s", corrected.Quarantine)
	}
}

func TestProtobufRulesNameWhatTheyNeed(t *testing.T) {
	for rules, want := range map[string]string{
		strings.Replace(binaryRules(t), "acme.", "", 1):   "it has acme.Report",
		WithDescriptorSet("rules: []", []byte("syntax")):  "--include_imports",
		`rules: {topic: "a/{device}", payload: protobuf}`: "--descriptor-set",
	} {
		if err := CheckOne(map[string]string{"x": rules}, "x"); !strings.Contains(fmt.Sprint(err), want) {
			t.Errorf("%.90s: got %v, want %s", rules, err, want)
		}
	}
}

func FuzzBinaryPayloads(f *testing.F) {
	m := mapperFor(f, binaryRules(f))
	f.Add([]byte("\x10\x07\x2a\x02\x18\x00"))
	f.Add([]byte("\xa2\x61t\xf9\x4d\x60\x01\x07"))
	f.Fuzz(func(t *testing.T, payload []byte) {
		for _, topic := range []string{"pb/d", "cbor/d"} {
			msg := Message{Topic: topic, Payload: payload}
			if first, second := m.Explain(msg).Payload, m.Explain(msg).Payload; string(first) != string(second) {
				t.Errorf("%s gives %s, then %s", topic, first, second)
			}
		}
	})
}
