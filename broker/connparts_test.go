package broker

import (
	"slices"
	"testing"
	"time"

	"github.com/mochi-mqtt/server/v2/packets"
)

func TestLifeCycleOnlyAdvances(t *testing.T) {
	var l lifeCycle
	if !l.close(codeSlow) || l.close(packets.ErrSessionTakenOver) || l.cause != codeSlow || l.isFinishing() {
		t.Fatalf("after two causes: %+v, want the first one", l)
	}
	if l.finish() || !l.isClosing() || !l.canSend() {
		t.Fatalf("after the end of the reader: %+v", l)
	}
	l.breakOutput()
	l.mute()
	l.end()
	l.finish()
	if !l.isEnded() || !l.isBroken() || l.canSend() {
		t.Errorf("an ended connection has gone back to %+v", l)
	}
	var closedByClient lifeCycle
	if !closedByClient.finish() || closedByClient.close(codeSlow) || closedByClient.cause.Code != 0 {
		t.Errorf("a connection that its client has closed is %+v, want no cause", closedByClient)
	}
}

func TestPacketIDsFollowAnExchange(t *testing.T) {
	var ids packetIDs
	admit := func(qos byte, id uint16, want idStatus) {
		t.Helper()
		if got := ids.admit(qos, id, 2); got != want {
			t.Fatalf("QoS %d with ID %d has the status %d, want %d", qos, id, got, want)
		}
	}
	admit(2, 7, idNew)
	admit(2, 7, idInProgress)
	if ids.release(7) {
		t.Fatal("an exchange without a PUBREC is released")
	}
	ids.answer()
	ids.record(7)
	admit(1, 8, idNew)
	admit(1, 9, idOverLimit)
	admit(2, 7, idRepeated) // whatever the limit
	ids.answer()
	ids.answer()
	if !ids.release(7) || ids.release(7) || ids.unanswered != 0 || ids.received != 0 {
		t.Fatalf("after PUBREL: %+v", ids)
	}
	admit(2, 7, idNew)
	ids.answer()
	ids.reject(7)
	admit(2, 7, idNew)
}

func TestInboundRoutesInTheOrderOfReceipt(t *testing.T) {
	var in inbound
	c := &conn{}
	first, second := &publish{conn: c, bytes: 3, answerOnly: true}, &publish{conn: c, bytes: 5, answerOnly: true}
	in.pushWaiting(first)
	in.pushWaiting(second)
	in.pushActive(in.popWaiting())
	if in.waitingBytes != 5 || in.len() != 2 || in.oldest() != first {
		t.Fatalf("with one active and one waiting publish: %+v", in)
	}
	in.pushActive(in.popWaiting())
	second.state = publishCommitted
	in.takeRoutable(nil)
	if second.state != publishCommitted {
		t.Fatal("a publish has overtaken an uncommitted one")
	}
	first.state = publishCommitted
	in.takeRoutable(nil)
	if first.state != publishRouted || second.state != publishRouted || in.unrouted != nil {
		t.Fatalf("the states are %d and %d, want both routed", first.state, second.state)
	}
	if in.popActive() != first || in.popActive() != second || in.oldest() != nil {
		t.Error("the publishes leave in another order")
	}
}

func TestOutboundCountsBytesUntilTheyAreWritten(t *testing.T) {
	var o outbound
	large := make([]byte, sharedBytesMin)
	o.insert([]byte("head"))
	o.insert(large)
	buffer, inserts := o.beginWrite(time.Second)
	o.insert([]byte("next"))
	if string(buffer) != "head" || len(inserts) != 1 || inserts[0].at != 4 || &inserts[0].body[0] != &large[0] {
		t.Fatalf("the write has %q and %d inserts, want the large payload without a copy", buffer, len(inserts))
	}
	if o.pending() != 4 || o.unwritten() != 8+len(large) {
		t.Fatalf("%d bytes are pending and %d unwritten during the write", o.pending(), o.unwritten())
	}
	o.endWrite(buffer, 3*time.Second)
	if o.unwritten() != 4 || o.writing || o.lastWrite != 2*time.Second || !slices.Equal(o.buffer, []byte("next")) {
		t.Errorf("after the write: %+v", o)
	}
}
