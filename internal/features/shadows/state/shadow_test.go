package state

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"math/rand/v2"
	"reflect"
	"runtime"
	"slices"
	"strings"
	"sync"
	"testing"

	"github.com/sluice-iot/sluice/shard/device"
	"github.com/sluice-iot/sluice/telemetry"
)

// rig is a service on one replica, whose clock stands still unless it is moved.
type rig struct {
	*Service
	t        testing.TB
	state    *State
	at       device.At
	log      [][]byte
	notices  []device.Notice
	readings []string
	noRoom   string
}

var lamp = ID{Thing: "lamp"}

func newRig(t testing.TB, dir string) *rig {
	r := &rig{t: t, at: device.At{Now: 1700000000 * second}}
	r.state = New(dir, func(_ device.At, n device.Notice) { r.notices = append(r.notices, n) })
	r.Service = NewService(nil, Config{BytesMax: 64 << 10}, Deps{Shards: r, Count: func() uint32 { return 1 }, NoRoom: func() string { return r.noRoom },
		Ingest: func(p *telemetry.Publish, done func(telemetry.Result)) {
			r.readings = append(r.readings, string(p.Payload))
			done(telemetry.Result{})
		}})
	return r
}

func (r *rig) Once(_ context.Context, _ telemetry.ShardID, _ device.ID, request []byte) ([]byte, error) {
	r.at.Index++
	if len(r.log) < 1000 {
		r.log = append(r.log, request[3:])
	}
	return r.state.Apply(r.at, request[3:])
}

func (r *rig) Query(_ context.Context, _ telemetry.ShardID, _ device.Kind, request []byte) ([]byte, error) {
	return r.state.Query(new(sync.Mutex), request)
}

// call returns what is published, a line each, with the topics behind those of the shadow.
func (r *rig) call(c Call) string {
	r.t.Helper()
	c.Published, r.notices = true, nil
	if _, err := r.Do(context.Background(), &c); err != nil && !errors.As(err, new(*Error)) {
		r.t.Fatal(err)
	}
	var lines []string
	for _, n := range r.notices {
		if !json.Valid(n.Payload) {
			r.t.Fatalf("%s on %s is no JSON", n.Payload, n.Topic)
		}
		lines = append(lines, strings.TrimPrefix(n.Topic, c.ID.Topic()+"/")+" "+string(n.Payload))
	}
	return strings.Join(lines, "\n")
}

func (r *rig) ask(op Operation, payload string) string {
	r.t.Helper()
	return r.call(Call{Operation: op, ID: lamp, Payload: []byte(payload)})
}

func (r *rig) read(id ID) (state string, version uint64) {
	r.t.Helper()
	a, err := r.Read(context.Background(), id, false)
	var doc struct{ State json.RawMessage }
	if err == nil {
		err = json.Unmarshal(a.Document, &doc)
	}
	if err != nil {
		return err.Error(), 0
	}
	return string(doc.State), a.Version
}

func (r *rig) snapshot() []byte {
	var b bytes.Buffer
	v, _ := r.state.View(nil, 0)
	defer v.Release()
	if err := v.Write(device.Writer{W: &b}); err != nil {
		r.t.Fatal(err)
	}
	return b.Bytes()
}

func TestTheDocumentsAreThoseOfAWS(t *testing.T) {
	r := newRig(t, "")
	for _, step := range []struct {
		op            Operation
		payload, want string
	}{
		{Get, ``, `get/rejected {"code":404,"message":"No shadow exists with name: 'lamp'","timestamp":@1}`},
		{Update, `{"state":{"reported":{"color":{"r":1,"g":2},"ports":[1,{"a":2}]},"other":1},"thingName":"lamp"}`,
			`update/accepted {"state":{"reported":{"color":{"g":2,"r":1},"ports":[1,{"a":2}]}},"metadata":{"reported":{"color":{"g":#2,"r":#2},"ports":[#2,{"a":#2}]}},"version":1,"timestamp":@2}
update/documents {"current":{"state":{"reported":{"color":{"g":2,"r":1},"ports":[1,{"a":2}]}},"metadata":{"reported":{"color":{"g":#2,"r":#2},"ports":[#2,{"a":#2}]}},"version":1},"timestamp":@2}`},
		{Update, `{"state":{"desired":{"color":{"r":9,"g":2}},"reported":{"ports":null}},"version":"1","clientToken":"a1"}`,
			`update/delta {"state":{"color":{"r":9}},"metadata":{"color":{"r":#3}},"version":2,"timestamp":@3,"clientToken":"a1"}
update/accepted {"state":{"desired":{"color":{"g":2,"r":9}},"reported":{"ports":null}},"metadata":{"desired":{"color":{"g":#3,"r":#3}},"reported":{"ports":#3}},"version":2,"timestamp":@3,"clientToken":"a1"}
update/documents {"previous":{"state":{"reported":{"color":{"g":2,"r":1},"ports":[1,{"a":2}]}},"metadata":{"reported":{"color":{"g":#2,"r":#2},"ports":[#2,{"a":#2}]}},"version":1},` +
				`"current":{"state":{"desired":{"color":{"g":2,"r":9}},"reported":{"color":{"g":2,"r":1}}},"metadata":{"desired":{"color":{"g":#3,"r":#3}},"reported":{"color":{"g":#2,"r":#2}}},"version":2},"timestamp":@3,"clientToken":"a1"}`},
		{Get, "{\"clientToken\":\"a2\",\"version\":11}\x00",
			`get/accepted {"state":{"desired":{"color":{"g":2,"r":9}},"reported":{"color":{"g":2,"r":1}},"delta":{"color":{"r":9}}},` +
				`"metadata":{"desired":{"color":{"g":#3,"r":#3}},"reported":{"color":{"g":#2,"r":#2}},"delta":{"color":{"r":#3}}},"version":2,"timestamp":@4,"clientToken":"a2"}`},
		{Update, `{"state":{},"version":1,"clientToken":"a3"}`, `update/rejected {"code":409,"message":"Version conflict","timestamp":@5,"clientToken":"a3"}`},
		{Delete, `{"clientToken":"a4"}`, `delete/accepted {"version":2,"timestamp":@6,"clientToken":"a4"}`},
		{Delete, ``, `delete/rejected {"code":404,"message":"No shadow exists with name: 'lamp'","timestamp":@7}`},
		{Update, `{"state":{},"version":2}`, `update/accepted {"state":{},"metadata":{},"version":3,"timestamp":@8}
update/documents {"current":{"state":{},"metadata":{},"version":3},"timestamp":@8}`},
	} {
		r.at.Now += second
		want := strings.NewReplacer("@", "170000000", "#2", `{"timestamp":1700000002}`, "#3", `{"timestamp":1700000003}`).Replace(step.want)
		if got := r.ask(step.op, step.payload); got != want {
			t.Errorf("%s %s:\n%s\nwant\n%s", step.op, step.payload, got, want)
		}
	}
}

func TestMergeAndDelta(t *testing.T) {
	for _, c := range [][]string{ // updates, and the state after them
		{`{"desired":{"a":21,"b":0.50,"c":-0,"d":1e400}}`, `{"reported":{"a":2.10E1,"b":5e-1,"c":0.0,"d":10e399}}`, `{"desired":{"a":21,"b":0.50,"c":-0,"d":1e400},"reported":{"a":2.10E1,"b":5e-1,"c":0.0,"d":10e399}}`},
		{`{"desired":{"a":9007199254740993},"reported":{"a":9007199254740992}}`, `{"desired":{"a":9007199254740993},"reported":{"a":9007199254740992},"delta":{"a":9007199254740993}}`},
		{`{"desired":{"a":"1"},"reported":{"a":1}}`, `{"desired":{"a":"1"},"reported":{"a":1},"delta":{"a":"1"}}`},
		{`{"desired":{"\u00e4":"\u003c\/\n\u0001"},"reported":{"ä":"</\u000a\u0001"}}`, `{"desired":{"ä":"</\n\u0001"},"reported":{"ä":"</\n\u0001"}}`},
		{`{"desired":{"a":[{"x":1,"y":null}]},"reported":{"a":[{"y":null,"x":1}]}}`, `{"desired":{"a":[{"x":1,"y":null}]},"reported":{"a":[{"x":1,"y":null}]}}`},
		{`{"desired":{"a":[1,2,3]},"reported":{"a":[1,2]}}`, `{"desired":{"a":[1,3]}}`, `{"desired":{"a":[1,3]},"reported":{"a":[1,2]},"delta":{"a":[1,3]}}`},
		{`{"desired":{"a":{"b":{"c":1}}}}`, `{"desired":{"a":{"b":{"c":null}}}}`, `{}`},
		{`{"reported":{"a":1,"b":{"c":1}}}`, `{"reported":{"a":{"x":1,"y":null},"b":2,"c":{}}}`, `{"reported":{"a":{"x":1},"b":2,"c":{}}}`},
		{`{"desired":{"a":1},"reported":{"b":1}}`, `{"desired":null}`, `{"reported":{}}`, `{"reported":{"b":1}}`},
		{`{"desired":{"a":1},"reported":{"b":1}}`, `null`, `{}`},
	} {
		r := newRig(t, "")
		for _, state := range c[:len(c)-1] {
			r.ask(Update, `{"state":`+state+`}`)
		}
		if got, version := r.read(lamp); got != c[len(c)-1] || version != uint64(len(c)-1) {
			t.Errorf("%q give %s at version %d", c, got, version)
		}
	}
}

func TestBadInputIsRejectedAsAWSDoes(t *testing.T) {
	nested := func(n int) string {
		return `{"state":{"desired":` + strings.Repeat(`{"a":`, n) + "1" + strings.Repeat("}", n+2)
	}
	r := newRig(t, "")
	for payload, want := range map[string]string{
		`{"state":`: `400,"message":"Invalid JSON"`, `[]`: `400,"message":"Invalid JSON"`, `null`: `400,"message":"Invalid JSON"`, `{"state":{}} 1`: `400,"message":"Invalid JSON"`,
		``:                                   `400,"message":"Missing required node: state"`,
		`{"desired":{},"clientToken":"t"}`:   `400,"message":"Missing required node: state","timestamp":1700000000,"clientToken":"t"}`,
		`{"state":1}`:                        `400,"message":"State node must be an object"`,
		`{"state":{"desired":[]}}`:           `400,"message":"Desired node must be an object"`,
		`{"state":{"reported":"x"}}`:         `400,"message":"Reported node must be an object"`,
		`{"state":{},"version":-1}`:          `400,"message":"Invalid version"`,
		`{"state":{},"version":1.5}`:         `400,"message":"Invalid version"`,
		`{"state":{},"clientToken":7}`:       `400,"message":"Invalid clientToken"`,
		`{"state":{"desired":{"a":[null]}}}`: `400,"message":"State contains an invalid node"`,
		`{"state":{},"clientToken":"` + strings.Repeat("t", 65) + `"}`:                            `400,"message":"Invalid clientToken"`,
		`{"state":{"desired":{"a":` + strings.Repeat("[", 500) + strings.Repeat("]", 500) + `}}}`: `400,"message":"State contains an invalid node"`,
		nested(9):                            `400,"message":"JSON contains too many levels of nesting; maximum is 8"`,
		"{\"state\":{\"desired\":\"\xe4\"}}": `415,"message":"Unsupported documented encoding; supported encoding is UTF-8"`,
	} {
		if got := r.ask(Update, payload); !strings.HasPrefix(got, `update/rejected {"code":`+want) {
			t.Errorf("%.80s: %s, want %s", payload, got, want)
		}
	}
	for id, want := range map[ID]string{{"a b", ""}: "Invalid thing name", {"lamp", "a.b"}: "Invalid shadow name", {"lamp", strings.Repeat("n", 65)}: "Invalid shadow name"} {
		if got := r.call(Call{Operation: Get, ID: id}); !strings.Contains(got, want) {
			t.Errorf("%v: %s", id, got)
		}
	}
	r.noRoom = "the disk is full"
	if got := r.ask(Update, nested(8)); !strings.Contains(got, `503,"message":"Service unavailable: the disk is full"`) || !r.state.Empty() {
		t.Errorf("without room: %s; nothing stored: %v", got, r.state.Empty())
	}
	if r.noRoom = ""; strings.Contains(r.ask(Update, nested(8)), "rejected") {
		t.Error("eight levels are rejected")
	}
}

func TestTheLimitIsOnTheWholeShadowAndTheErrorSaysIt(t *testing.T) {
	r := newRig(t, "")
	fill := func(key string, n int) string {
		return r.ask(Update, fmt.Sprintf(`{"state": {"reported": {%q: %q}}}`, key, strings.Repeat("x", n)))
	}
	const frame = len(`{"reported":{"a":""}}`)
	if got := fill("a", 65537-frame); !strings.Contains(got, `"code":413,"message":"The payload exceeds the maximum size allowed. Size is 65537, max allowed: 65536"`) {
		t.Errorf("one byte too many: %.200s", got)
	}
	fill("a", 65536-frame)
	if got := fill("b", 1); !strings.Contains(got, "Size is 65544, max allowed: 65536") {
		t.Errorf("a small update of a full shadow: %.200s", got)
	}
	fill("a", 30000)
	fill("b", 30000)
	r.cfg.BytesMax = 1024
	if got := fill("a", 1); strings.Contains(got, "rejected") {
		t.Errorf("a shadow cannot shrink after the limit was lowered: %.200s", got)
	}
}

func TestARepeatIsAppliedOnceAndANewRequestAlways(t *testing.T) {
	set := func(on int, token string) []byte {
		if token != "" {
			token = `,"clientToken":"` + token + `"`
		}
		return fmt.Appendf(nil, `{"state":{"desired":{"on":%d}}%s}`, on, token)
	}
	long := strings.Repeat("a", uniqueMin)
	later := Call{} // lets time pass
	for name, c := range map[string]struct {
		calls   []Call
		version uint64
	}{
		"long token":                   {[]Call{{Payload: set(1, long)}, {Payload: set(0, "b")}, {Payload: set(1, long)}}, 2},
		"short token, overwritten":     {[]Call{{Payload: set(1, long[1:])}, {Payload: set(0, "b")}, {Payload: set(1, long[1:])}}, 3},
		"short token, still fulfilled": {[]Call{{Payload: set(1, "a")}, {Payload: []byte(`{"state":{"reported":{"on":1}}}`)}, {Payload: set(1, "a")}}, 2},
		"token, much later":            {[]Call{{Payload: set(1, "a")}, later, {Payload: set(1, "a")}}, 2},
		"token, much later, with DUP":  {[]Call{{Payload: set(1, "a")}, later, {Payload: set(1, "a"), Again: true}}, 1},
		"one token for all":            {[]Call{{Payload: set(1, "a")}, {Payload: set(0, "a")}, {Payload: set(1, "a")}, {Payload: set(0, "b")}, {Payload: set(1, "a")}}, 5},
		"tokens counted after a start": {[]Call{{Payload: set(1, "c-0")}, {Payload: set(1, "c-0")}, {Payload: set(0, "c-1")}, {Payload: set(1, "c-0")}}, 3},
		"packet":                       {[]Call{{Payload: set(1, ""), Packet: 1}, {Payload: set(0, ""), Packet: 2}, {Payload: set(1, ""), Packet: 1, Again: true}}, 2},
		"packet id used again":         {[]Call{{Payload: set(1, ""), Packet: 1}, {Payload: set(1, ""), Packet: 1}, {Payload: set(0, ""), Packet: 1, Again: true}}, 3},
		"key":                          {[]Call{{Payload: set(1, ""), Key: "k"}, later, {Payload: set(1, ""), Key: "k"}}, 1},
		"no name":                      {[]Call{{Payload: set(1, "")}, {Payload: set(1, "")}}, 2},
	} {
		r := newRig(t, "")
		for _, call := range c.calls {
			if call.Operation, call.ID, call.Client = Update, lamp, "c"; call.Payload == nil {
				r.at.Now += 3600 * second
			} else if got := r.call(call); !strings.Contains(got, "update/accepted") {
				t.Errorf("%s: %s", name, got)
			}
		}
		if _, version := r.read(lamp); version != c.version {
			t.Errorf("%s: version %d, want %d", name, version, c.version)
		}
	}
	r := newRig(t, "")
	const swap = `{"state":{"reported":{"a":1}},"version":0,"clientToken":"t"}`
	first, _, _ := strings.Cut(r.ask(Update, swap), "\n")
	remove := `{"clientToken":"` + long + `"}`
	deleted := r.ask(Delete, remove)
	r.at.Now += 5 * second
	r.ask(Update, `{"state":{}}`)
	if a, b := r.ask(Update, swap), r.ask(Delete, remove); a != first || b != deleted {
		t.Errorf("repeats are answered with\n%s\n%s\nthe first ones with\n%s\n%s", a, b, first, deleted)
	}
}

func TestAScriptWithFixedTokensMakesAndDeletesAShadowAgain(t *testing.T) {
	for _, token := range []string{"t1", "c-0"} {
		r := newRig(t, "")
		for round := range uint64(3) {
			r.call(Call{Operation: Update, ID: lamp, Client: "c", Payload: []byte(`{"state":{"desired":{"on":true}},"clientToken":"` + token + `"}`)})
			if state, version := r.read(lamp); version != round+1 {
				t.Errorf("token %s, after update %d: %s at version %d", token, round+1, state, version)
			}
			r.ask(Delete, `{"clientToken":"d"}`)
			if state, version := r.read(lamp); version != 0 {
				t.Errorf("token %s, after deletion %d: %s", token, round+1, state)
			}
		}
	}
}

func TestNamedShadowsAreListedRemindedBoundedAndForgotten(t *testing.T) {
	r := newRig(t, "")
	update := func(id ID, section string) string {
		return r.call(Call{Operation: Update, ID: id, Payload: []byte(`{"state":{"` + section + `":{"a":1}}}`), Writer: "user ada"})
	}
	for _, id := range []ID{lamp, {"lamp", "a"}, {"lamp", "b"}, {"lamp", "c"}, {"lamp-2", "a"}} {
		update(id, "desired")
	}
	update(ID{"lamp", "b"}, "reported")
	r.call(Call{Operation: Delete, ID: ID{"lamp", "c"}})
	if names, err := r.Names(t.Context(), "lamp", "", 10); err != nil || !slices.Equal(names, []string{"a", "b"}) {
		t.Errorf("names are %v, %v", names, err)
	}
	r.notices = nil
	entries := r.at.Index
	err := errors.Join(r.Remind(t.Context(), ID{"lamp", "b"}, false, "me"), r.Remind(t.Context(), lamp, true, "me"))
	if err != nil || r.at.Index != entries+1 || len(r.notices) != 1 || r.notices[0].To != "me" || r.notices[0].Topic != "$aws/things/lamp/shadow/name/a/update/delta" {
		t.Errorf("reminded of %+v in %d entries, %v", r.notices, r.at.Index-entries, err)
	}
	if a, err := r.Read(t.Context(), lamp, true); err != nil || !bytes.Contains(a.Document, []byte(`"a":{"timestamp":1700000000,"writer":"user ada"}`)) {
		t.Errorf("with writers: %s, %v", a.Document, err)
	}
	for i := range NamedMax - 2 { // the deleted one makes room
		if got := update(ID{"lamp", fmt.Sprint("n", i)}, "reported"); strings.Contains(got, "rejected") {
			t.Fatal(got)
		}
	}
	if got := update(ID{"lamp", "more"}, "reported"); !strings.Contains(got, "Too many named shadows: a thing may have 1000") {
		t.Error(got)
	}
	if r.state.Forget(r.at, "lamp", false); r.state.records.index.Len() != 1 {
		t.Errorf("%d shadows are left, want that of the other device", r.state.records.index.Len())
	}
}

func TestAReminderIsBoundedAndSaysWhereItStops(t *testing.T) {
	text := strings.Repeat("x", 60_000)
	for state, want := range map[string]int{
		`{"desired":{"a":"` + text + `"}}`:                    remindSendMax / len(text),
		`{"desired":{"a":1},"reported":{"b":"` + text + `"}}`: remindReadMax / len(text),
	} {
		r := newRig(t, "")
		name := func(i int) ID { return ID{"lamp", fmt.Sprintf("n%02d", i)} }
		for i := range 80 {
			r.call(Call{Operation: Update, ID: name(i), Payload: []byte(`{"state":` + state + `}`)})
		}
		r.notices = nil
		if err := r.Remind(t.Context(), lamp, true, "me"); err != nil || len(r.notices) != want+1 {
			t.Fatalf("%d notices, want %d deltas and a rejection; %v", len(r.notices), want, err)
		}
		if n := r.notices[want]; n.Topic != name(want).Topic()+"/update/rejected" || n.To != "me" ||
			!strings.Contains(string(n.Payload), fmt.Sprintf("the %d shadows from 'n%d' on", 80-want, want)) {
			t.Errorf("the last one is %.200s on %s", n.Payload, n.Topic)
		}
		r.notices = nil
		if err := r.Remind(t.Context(), name(79), false, "me"); err != nil || len(r.notices) != 1 || r.notices[0].Topic != name(79).Topic()+"/update/delta" {
			t.Errorf("%d notices for one that is named, %v", len(r.notices), err)
		}
	}
}

func TestHistoryIsReadings(t *testing.T) {
	r := newRig(t, "")
	r.cfg.History = true
	r.ask(Update, `{"state":{"desired":{"name":"x"}}}`)
	r.call(Call{Operation: Update, ID: ID{"lamp", "n"}, Payload: []byte(`{"state":{"desired":{"on":true,"gone":null},"reported":{"c":{"r":1.5},"l":[1],"e":1e999}}}`)})
	if want := []string{`{"timestamp":1700000000000000,"sensors":{"shadow:n.desired.on":true,"shadow:n.reported.c.r":1.5}}`}; !slices.Equal(r.readings, want) {
		t.Errorf("readings are %q", r.readings)
	}
}

// TestFilesStayBoundedAndDecideNothing: a replica with files and one without have the same state, as has one that is restored,
// and a view stays as it was while segments are compacted.
func TestFilesStayBoundedAndDecideNothing(t *testing.T) {
	disk, memory, rng := newRig(t, t.TempDir()), newRig(t, t.TempDir()+"/missing"), rand.New(rand.NewPCG(1, 1))
	var view device.View
	var then []byte
	want := map[ID]string{}
	for i := range 3000 {
		id := ID{Thing: fmt.Sprint("d", min(rng.IntN(300), rng.IntN(3000)%(i%7*50+1)))}
		want[id] = fmt.Sprintf(`{"reported":{"a":"%d%s"}}`, i, strings.Repeat("x", rng.IntN(8000)))
		for _, r := range []*rig{disk, memory} {
			if _, err := r.Do(t.Context(), &Call{Operation: Update, ID: id, Payload: []byte(`{"state":` + want[id] + `}`)}); err != nil {
				t.Fatal(err)
			}
			r.notices = nil
		}
		if i == 1000 {
			view, _ = disk.state.View(nil, 0)
			then = memory.snapshot()
		}
		if s := disk.state.records; s.total > 3*s.live+4*segmentBytesMin {
			t.Fatalf("%d bytes on disk for %d", s.total, s.live)
		}
	}
	var b bytes.Buffer
	if err := view.Write(device.Writer{W: &b}); err != nil || !bytes.Equal(b.Bytes(), then) {
		t.Errorf("a view has changed: %v", err)
	}
	restored := newRig(t, t.TempDir())
	if err := restored.state.Restore(1, device.Reader{R: bytes.NewReader(disk.snapshot())}); err != nil || !bytes.Equal(restored.snapshot(), memory.snapshot()) {
		t.Errorf("replicas differ: %v", err)
	}
	for id, state := range want {
		if got, _ := restored.read(id); got != state {
			t.Fatalf("%v is %.40s, want %.40s", id, got, state)
		}
	}
}

func TestADamagedFileIsNoticed(t *testing.T) {
	r := newRig(t, t.TempDir())
	r.ask(Update, `{"state":{"reported":{"a":"`+strings.Repeat("x", 40_000)+`"}}}`)
	r.ask(Update, `{"state":{"reported":{"b":1}}}`)
	if _, err := r.state.records.segments[0].file.WriteAt([]byte("y"), 60_000); err != nil {
		t.Fatal(err)
	}
	if got, _ := r.read(lamp); !strings.Contains(got, errFrame.Error()) {
		t.Errorf("read %.80s", got)
	}
}

// patchOf and applyPatch are RFC 7386 on what package json reads, with the one difference that an object goes with its last member.
func patchOf(rng *rand.Rand, depth int) any {
	if depth > 0 && rng.IntN(depth+1) > 0 {
		return []any{nil, nil, 1.0, "x", true, []any{1.0, 2.0}}[rng.IntN(6)]
	}
	out := map[string]any{}
	for range 1 + rng.IntN(3) {
		if depth < 5 {
			out[string(rune('a'+rng.IntN(3)))] = patchOf(rng, depth+1)
		}
	}
	return out
}

func applyPatch(old, patch any) any {
	members, ok := patch.(map[string]any)
	if !ok {
		return patch
	}
	out, ok := old.(map[string]any)
	if !ok {
		out = map[string]any{}
	}
	for key, p := range members {
		if out[key] = applyPatch(out[key], p); out[key] == nil {
			delete(out, key)
		}
	}
	if len(out) == 0 && len(members) > 0 {
		return nil
	}
	return out
}

func TestMergingAgreesWithAModelAndReportingTheDeltaEndsIt(t *testing.T) {
	r, rng := newRig(t, ""), rand.New(rand.NewPCG(2, 2))
	var model any
	for range 1000 {
		patch := patchOf(rng, 0)
		text, _ := json.Marshal(patch)
		r.ask(Update, `{"state":{"desired":`+string(text)+`}}`)
		model = applyPatch(model, patch)
		var got struct {
			Desired any
			Delta   json.RawMessage
		}
		state, _ := r.read(lamp)
		if err := json.Unmarshal([]byte(state), &got); err != nil || !reflect.DeepEqual(got.Desired, model) {
			t.Fatalf("after %s: %s, want %v (%v)", text, state, model, err)
		}
		if got.Delta != nil && strings.Contains(r.ask(Update, `{"state":{"reported":`+string(got.Delta)+`}}`), "update/delta") {
			t.Fatalf("a delta is left after it was reported: %s", state)
		}
	}
}

func TestDamagedEntriesAndSnapshotsAreRefusedWithoutAPanic(t *testing.T) {
	r, rng := newRig(t, ""), rand.New(rand.NewPCG(3, 3))
	r.ask(Update, `{"state":{"desired":{"a":[1,{"b":"c"}],"d":{"e":2}},"reported":{"d":{"e":2.0}}},"clientToken":"t"}`)
	r.ask(Get, ``)
	r.ask(Update, `{`)
	if err := r.Remind(t.Context(), lamp, false, "me"); err != nil {
		t.Fatal(err)
	}
	damage := func(b []byte) []byte {
		b = slices.Clone(b)
		b[rng.IntN(len(b))] = byte(rng.IntN(256) >> rng.IntN(8))
		return b[:len(b)-rng.IntN(2)*rng.IntN(len(b))]
	}
	whole, refused := r.snapshot(), 0
	for range 20_000 {
		s := New("", func(device.At, device.Notice) {})
		if s.Restore(1, device.Reader{R: bytes.NewReader(damage(whole))}) != nil {
			refused++
		}
		entry := r.log[rng.IntN(len(r.log))]
		_, _ = s.Apply(r.at, entry)
		if _, err := s.Apply(r.at, damage(entry)); err != nil {
			refused++
		}
	}
	if refused < 20_000 {
		t.Errorf("%d of 40,000 are refused", refused)
	}
}

// BenchmarkMemoryOfShadow gives each device a shadow of 1 KiB: -benchtime 1000000x.
func BenchmarkMemoryOfShadow(b *testing.B) {
	heap := func() float64 {
		var m runtime.MemStats
		runtime.GC()
		runtime.ReadMemStats(&m)
		return float64(m.HeapInuse)
	}
	r, payload := newRig(b, b.TempDir()), `{"state":{"reported":{"on":true`
	for i := range 32 {
		payload += fmt.Sprintf(`,"setting_%02d":"%016x"`, i, rand.Uint64())
	}
	before := heap()
	for i := range b.N {
		if _, err := r.Do(b.Context(), &Call{Operation: Update, ID: ID{Thing: fmt.Sprintf("meter-%07d", i*7919%b.N)}, Payload: []byte(payload + "}}}")}); err != nil {
			b.Fatal(err)
		}
		r.notices = nil
	}
	r.log = nil
	b.ReportMetric((heap()-before)/float64(b.N), "B/shadow")
	b.ReportMetric(float64(r.state.records.total)/float64(b.N), "disk-B/shadow")
}

func TestAByteOrderMarkIsIgnored(t *testing.T) {
	const update = `{"state":{"desired":{"on":true}}}`
	want := newRig(t, "").call(Call{Operation: Update, ID: lamp, Payload: []byte(update)})
	got := newRig(t, "").call(Call{Operation: Update, ID: lamp, Payload: []byte("\ufeff" + update + "\r\n")})
	if got != want || !strings.Contains(got, "accepted") {
		t.Errorf("with the mark:\n%s\nwithout:\n%s", got, want)
	}
}
