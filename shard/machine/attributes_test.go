package machine

import (
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"testing"

	"github.com/sluice-iot/sluice/shard/device"
	"github.com/sluice-iot/sluice/shard/device/attributes"
	"github.com/sluice-iot/sluice/telemetry"
)

// aPut is a put with what makes it one request, however often it is proposed.
type aPut struct {
	attributes.Put
	id   device.ID
	base uint64
}

func putOf(n byte, device string, values ...string) *aPut {
	p := &aPut{id: [16]byte{n, 1}, Put: attributes.Put{Received: epoch2026, Device: device}}
	for i, v := range values {
		p.Attributes = append(p.Attributes, telemetry.Attribute{Key: fmt.Sprintf("k%d", i), Value: v})
	}
	return p
}

func (r *rig) put(p *aPut) attributes.Result {
	r.tb.Helper()
	body, ok := r.request(device.Once(p.Request(), p.id, p.base)).([]byte)
	if !ok {
		r.tb.Fatalf("a put was not answered")
	}
	res, err := attributes.ReadResult(body)
	if err != nil {
		r.tb.Fatal(err)
	}
	return res
}

func (r *rig) revision(id string) uint64 {
	b, err := r.Query(attributes.Kind, []byte(id))
	if err != nil {
		return 0
	}
	var a attributes.Attributes
	if err := json.Unmarshal(b, &a); err != nil {
		r.tb.Fatal(err)
	}
	return a.Revision
}

func TestPutHappensOnlyUnderItsPreconditions(t *testing.T) {
	r := newRig(t)
	match := func(revisions ...uint64) attributes.Tags { return attributes.Tags{Given: true, Revisions: revisions} }
	anything := attributes.Tags{Given: true, Any: true}
	for i, c := range []struct {
		what        string
		match, none attributes.Tags
		status      attributes.Status
		revision    uint64
	}{
		{"if-match of an unknown device", match(0), attributes.Tags{}, attributes.Mismatch, 0},
		{"if-match * of an unknown device", anything, attributes.Tags{}, attributes.Mismatch, 0},
		{"if-none-match *", attributes.Tags{}, anything, attributes.Created, 3},
		{"if-none-match * again", attributes.Tags{}, anything, attributes.Mismatch, 3},
		{"if-match of an old revision", match(2), attributes.Tags{}, attributes.Mismatch, 3},
		{"if-match of one of two", match(1, 3), attributes.Tags{}, attributes.Stored, 6},
		{"both hold", match(6), match(3), attributes.Stored, 7},
		{"if-none-match of the present one", attributes.Tags{}, match(7), attributes.Mismatch, 7},
		{"if-match *", anything, attributes.Tags{}, attributes.Stored, 9},
		{"no precondition", attributes.Tags{}, attributes.Tags{}, attributes.Stored, 10},
		{"a precondition without tags", match(), attributes.Tags{}, attributes.Mismatch, 10},
	} {
		p := putOf(byte(i), "d1", c.what)
		p.Match, p.NoneMatch = c.match, c.none
		if res := r.put(p); res != (attributes.Result{Status: c.status, Revision: c.revision}) {
			t.Errorf("%s: got %+v, want %+v", c.what, res, attributes.Result{Status: c.status, Revision: c.revision})
		}
	}
	if d := r.device("d1"); len(d.Attributes) != 1 || d.Attributes[0].Value != "no precondition" || d.FirstSeen != epoch2026 {
		t.Fatalf("device %+v, want the attributes of the last put that succeeded", d)
	}
}

func TestPutProposedAgainHasOneEffectAndItsFirstAnswer(t *testing.T) {
	r := newRig(t)
	first := r.put(putOf(1, "d1", "a"))
	cas := putOf(2, "d1", "b")
	cas.Match = attributes.Tags{Given: true, Revisions: []uint64{first.Revision}}
	want := r.put(cas)
	if want.Status != attributes.Stored {
		t.Fatalf("compare-and-set: %+v", want)
	}
	last := r.put(putOf(3, "d1", "c"))
	r.Machine = restoreMachine(t, r.snapshotBytes())
	if got := r.put(cas); got != want {
		t.Fatalf("proposed again: %+v, want its first answer %+v and not a mismatch", got, want)
	}
	if got := r.put(putOf(1, "d1", "a")); got != first || r.revision("d1") != last.Revision {
		t.Fatalf("an unconditional put proposed again: %+v and revision %d, want %+v and %d", got, r.revision("d1"), first, last.Revision)
	}
}

func TestForgottenPutIsUnknownAndNeverAppliedTwice(t *testing.T) {
	r := newRig(t)
	early := putOf(1, "d1", "early")
	early.base = r.next
	r.put(early)
	for i := range onceMax {
		p := putOf(2, "d1", "x")
		p.id[2], p.id[3] = byte(i), byte(i>>8)
		p.base = r.next
		if res := r.put(p); res.Status != attributes.Stored {
			t.Fatalf("put %d: %+v", i, res)
		}
	}
	before := r.revision("d1")
	for range 2 {
		err, _ := r.request(device.Once(early.Request(), early.id, early.base)).(error)
		if !errors.Is(err, device.ErrForgotten) || r.revision("d1") != before {
			t.Fatalf("a forgotten put: %v, revision %d, want it unknown and %d", err, r.revision("d1"), before)
		}
		r.Machine = restoreMachine(t, r.snapshotBytes())
	}
	late := putOf(4, "d1", "late")
	late.base = r.next
	if res := r.put(late); res.Status != attributes.Stored {
		t.Fatalf("a new put behind it: %+v", res)
	}
}

func TestRevisionMovesWithEveryChangeByTelemetryAndOnlyThen(t *testing.T) {
	r := newRig(t)
	r.put(putOf(1, "d1", "a", "b"))
	with := func(at int64, value string) telemetry.Message {
		m := message("d1", epoch2026+at, float64(at))
		m.Attributes = []telemetry.Attribute{{Key: "k0", Value: value}}
		return m
	}
	for i, c := range []struct {
		value string
		moves bool
	}{{"a", false}, {"c", true}, {"c", false}, {"a", true}} {
		before := r.revision("d1")
		r.block(with(int64(i), c.value))
		if after := r.revision("d1"); (after != before) != c.moves || c.moves && after != r.next {
			t.Errorf("metadata %q: revision %d after %d at entry %d, want a move: %v", c.value, after, before, r.next, c.moves)
		}
	}
	res := r.put(putOf(2, "d1", "z"))
	if a := r.device("d1").Attributes; len(a) != 1 || a[0].Value != "z" || res.Revision != r.next {
		t.Fatalf("attributes %v, result %+v: a put replaces all", a, res)
	}
}

func TestPutIsFlushedWithItsDeviceThoughNoMessageCame(t *testing.T) {
	r := newRig(t)
	r.put(putOf(1, "d1", "a"))
	if err := r.entry(FlushEntry{From: 0, To: r.pending.last()}.Encode()); err != nil || r.pending.watermarks.To[0] != 1 {
		t.Fatalf("flush: %v, watermark %d", err, r.pending.watermarks.To[0])
	}
	u := r.decidedUpdates(0)
	if len(u) != 1 || u[0].Device != "d1" || !slices.Equal(u[0].Attributes, []telemetry.Attribute{{Key: "k0", Value: "a"}}) {
		t.Fatalf("updates %+v, want d1 with its attribute", u)
	}
}
