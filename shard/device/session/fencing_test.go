package session

import (
	"bytes"
	"fmt"
	"slices"
	"testing"

	"github.com/sluice-iot/sluice/internal/lib/feature"
	"github.com/sluice-iot/sluice/internal/lib/wire"
	"github.com/sluice-iot/sluice/internal/protocol/fence"
	"github.com/sluice-iot/sluice/shard/device"
)

// fencingRig applies batches at the latest level, and continues from a snapshot after each.
type fencingRig struct {
	t   *testing.T
	c   *Component
	now int64
	seq uint64
}

func newFencingRig(t *testing.T) *fencingRig {
	return &fencingRig{t: t, c: &Component{New()}, now: 1e12}
}

// apply sends operations in a term of a node, and returns their answers.
func (r *fencingRig) apply(head Head, ops ...[]byte) []Answer {
	r.t.Helper()
	r.seq++
	r.now += 1000
	batch := AppendBatch(nil, head.Term.Node, head.Term.Epoch, r.seq, append([][]byte{head.Append(nil)}, ops...))
	response, _ := r.c.Apply(device.At{Now: r.now, Level: feature.Latest}, batch)
	answers, err := DecodeAnswers(response)
	if err != nil {
		r.t.Fatal(err)
	}
	snapshot := r.c.Append(nil)
	if r.c.State, err = Decode(wire.NewReader(snapshot)); err != nil || !bytes.Equal(r.c.Append(nil), snapshot) {
		r.t.Fatalf("the state does not survive a snapshot: %v", err)
	}
	return answers[1:]
}

func inTerm(node string, number uint64) Head {
	return Head{Stamp: fence.Stamp{Term: fence.Term{Node: node, Epoch: 1, Number: number}}}
}

func (r *fencingRig) connect(head Head, c Connect) (Connected, Status) {
	r.t.Helper()
	c.Node = head.Term.Node
	c.NodeEpoch = 1
	answer := r.apply(head, c.Append(nil))[0]
	got, _ := DecodeConnected(answer.Body)
	return got, answer.Status
}

func (r *fencingRig) expect(want Status, node string, op []byte) {
	r.t.Helper()
	if got := r.apply(inTerm(node, 1), op)[0].Status; got != want {
		r.t.Errorf("operation %x has the status %d, want %d", op, got, want)
	}
}

func TestRevokedBatchChangesNothing(t *testing.T) {
	r := newFencingRig(t)
	revoking := inTerm("b", 1)
	revoking.Revoked = fence.Table{}.With(inTerm("a", 2).Term)
	r.apply(revoking)
	retain := AppendMessage(nil, &Message{Topic: "t", Payload: []byte("x"), Retain: true}, nil, Key{}, true)
	for number, want := range []Status{1: StatusRevoked, 2: StatusRevoked, 3: StatusOK}[1:] {
		head := inTerm("a", uint64(number+1))
		head.Fenced = true
		if got := r.apply(head, retain)[0].Status; got != want || r.c.HasRetained("t") != (want == StatusOK) {
			t.Errorf("term %d: status %d, retained %v, want status %d", number+1, got, r.c.HasRetained("t"), want)
		}
	}
}

func TestEveryUnsettledPredecessorIsNamed(t *testing.T) {
	r := newFencingRig(t)
	clean := Connect{Client: "c", Clean: true}
	first, _ := r.connect(inTerm("a", 3), clean)
	r.apply(inTerm("b", 1), AppendGone(nil, "a", 1))
	r.expect(StatusOK, "a", AppendConfirm(nil, Ref{"c", first.Epoch}))
	second, _ := r.connect(inTerm("b", 1), clean)
	r.expect(StatusFenced, "a", AppendConfirm(nil, Ref{"c", first.Epoch}))
	r.expect(StatusOK, "b", MarkUnsettled(AppendDisconnect(nil, Ref{"c", second.Epoch}, false, 0, 0, 0)))
	third, _ := r.connect(inTerm("d", 1), clean)
	want := []Predecessor{{first.Epoch, inTerm("a", 3).Term}, {second.Epoch, inTerm("b", 1).Term}}
	if !slices.Equal(third.Predecessors, want) {
		t.Errorf("predecessors %v, want %v", third.Predecessors, want)
	}
	r.expect(StatusOK, "b", AppendSettled(nil, Ref{"c", second.Epoch}))
	r.expect(StatusOK, "d", AppendDisconnect(nil, Ref{"c", third.Epoch}, false, 0, 0, 0))
	r.now += unsettledFor
	if fourth, _ := r.connect(inTerm("d", 1), clean); len(fourth.Predecessors) > 0 || r.c.CheckStamp(inTerm("a", 3).Stamp) == nil {
		t.Errorf("after the expiry, the predecessors are %v, and the revocations %v", fourth.Predecessors, r.c.revoked)
	}
	if err := r.c.CheckStamp(inTerm("b", 1).Stamp); err != nil {
		t.Errorf("the node that has settled its connection: %v", err)
	}
}

func TestOnlyAPublishedWillPreventsAnAttach(t *testing.T) {
	will := &Message{Topic: "status", Payload: []byte("offline")}
	for _, test := range []struct {
		will  *Message
		delay int64
		want  Status
	}{{nil, 0, StatusOK}, {will, 60e6, StatusOK}, {will, 1, StatusGivenUp}, {will, 0, StatusGivenUp}} {
		r := newFencingRig(t)
		got, _ := r.connect(inTerm("a", 1), Connect{Client: "c", Durable: true, Expiry: 3600e6, Will: test.will, WillDelay: test.delay})
		r.apply(inTerm("b", 1), AppendGone(nil, "a", 1))
		r.expect(test.want, "a", AppendAttach(nil, Ref{"c", got.Epoch}))
	}
}

func TestOvertakenConnectIsRefusedAfterItsSuccessorHasEnded(t *testing.T) {
	for _, durable := range []bool{true, false} {
		r := newFencingRig(t)
		got, _ := r.connect(inTerm("a", 1), Connect{Client: "c", Durable: durable, Expiry: 3600e6})
		r.expect(StatusOK, "a", AppendDisconnect(nil, Ref{"c", got.Epoch}, false, 0, 3600e6, 0))
		r.now += 1e6
		delayed := inTerm("b", 1)
		delayed.Sent = r.now - 2e6
		_, waited := r.connect(inTerm("b", 1), Connect{Client: "c", Clean: true, Waited: 2e6})
		_, inTransit := r.connect(delayed, Connect{Client: "c", Clean: true})
		_, later := r.connect(inTerm("b", 1), Connect{Client: "c", Clean: true, Waited: 5e5})
		if waited != StatusFenced || inTransit != StatusFenced || later != StatusOK {
			t.Errorf("durable %v: statuses %d, %d and %d, want two refusals and a success", durable, waited, inTransit, later)
		}
	}
}

func TestEndedSessionsAreBounded(t *testing.T) {
	var e endedSessions
	for i := range 3 * endedMax {
		e.add(endedSession{uint64(i / 2), int64(i)})
	}
	if len(e.order) != endedMax || len(e.latest) != endedMax/2 {
		t.Errorf("%d places for %d clients, want %d for %d", len(e.order), len(e.latest), endedMax, endedMax/2)
	}
}

func TestUnsettledConnectionsMoveWithTheirClients(t *testing.T) {
	r := newFencingRig(t)
	for _, client := range []string{"moves", "stays"} {
		r.connect(inTerm("a", 2), Connect{Client: client, Clean: true})
	}
	r.apply(inTerm("b", 1), AppendGone(nil, "a", 1))
	next := newFencingRig(t)
	next.c.takeFencing(r.c.State, func(client string) bool { return client == "moves" })
	moved, _ := next.connect(inTerm("b", 1), Connect{Client: "moves", Clean: true})
	other, _ := next.connect(inTerm("b", 1), Connect{Client: "stays", Clean: true})
	if got := fmt.Sprint(moved.Predecessors, other.Predecessors); got != "[{1 {a 1 2}}] []" {
		t.Errorf("the predecessors in the new shard are %s", got)
	}
}

func TestMatchesTelemetry(t *testing.T) {
	for filter, want := range map[string]bool{
		"#": true, "+/+/+": true, "devices/a/#": true, "gateways/+/telemetry": true, "$share/g/devices/+/telemetry": true,
		"devices/+/commands": false, "devices/a": false, "cmnd/a/#": false, "$aws/#": false,
	} {
		if got := MatchesTelemetry(filter); got != want {
			t.Errorf("%s: %v, want %v", filter, got, want)
		}
	}
}
