package pubsub

import (
	"fmt"
	"slices"
	"testing"

	"github.com/sluice-iot/sluice/shard/device/session"
)

// applied is what a replica tells its hub of the entries from..to, each with one notice.
func (n *testNode) applied(from, to int) {
	for i := from; i <= to; i++ {
		m := &session.Message{Topic: fmt.Sprintf("$aws/things/a/%d", i%3), Payload: fmt.Append(nil, i), QoS: 1}
		n.hub.Notices(0, []session.Notice{{Number: uint64(i) << 20, Message: m}})
	}
}

func (n *testNode) keptNotices() int {
	b := n.hub.notices.of(0)
	b.mu.Lock()
	defer b.mu.Unlock()
	return len(b.kept)
}

func counted(from, to int) (out []string) {
	for i := from; i <= to; i++ {
		out = append(out, fmt.Sprint(i))
	}
	return out
}

func TestANewLeaderSendsTheNoticesThatHaveNotArrivedAndNoneComesTwice(t *testing.T) {
	f := newFleet(t, 3)
	old, next, reader := f.nodes[0], f.nodes[1], f.nodes[2]
	reader.subscribe("$aws/things/a/#")
	next.applied(1, 100)
	old.applied(1, 50)
	eventually(t, "the follower lets go of what has arrived", func() bool { return next.keptNotices() == 50 })

	old.far.Store(next) // which hears no more of what arrives
	old.applied(51, 70)
	eventually(t, "the leader's last notices arrive", func() bool { return len(reader.received()) == 70 })
	old.hub.notices.of(0).lead(false)
	next.hub.notices.of(0).lead(true)
	next.applied(101, 110)
	eventually(t, "all have arrived", func() bool { return next.keptNotices() == 0 })
	if got := reader.received(); !slices.Equal(got, counted(1, 110)) {
		t.Errorf("got %v, want 1 to 110", got)
	}
}

func TestANodeThatStartsIsToldWhichNoticesAreOld(t *testing.T) {
	f := newFleet(t, 2)
	f.nodes[0].applied(1, 10)
	eventually(t, "they are sent", func() bool { return f.nodes[0].keptNotices() == 0 })
	f.nodes[1].stop()
	f.nodes[1].start(2)
	f.nodes[1].applied(1, 12)
	eventually(t, "it keeps the two that are new", func() bool { return f.nodes[1].keptNotices() == 2 })
}

func TestAfterAStopOfAllNodesAReplicaThatCatchesUpKeepsNoOldNotices(t *testing.T) {
	f := newFleet(t, 3)
	leader, behind, added := f.nodes[0], f.nodes[1], f.nodes[2]
	behind.applied(1, 12)
	leader.hub.NoticesEnded(0, 10)
	eventually(t, "it keeps the two that are new", func() bool { return behind.keptNotices() == 2 })
	added.stop()
	added.start(2)
	added.applied(1, 11)
	eventually(t, "one that comes later keeps the one that is new", func() bool { return added.keptNotices() == 1 })
}

func TestNoticesThatALeaderStillHasAreNotEnded(t *testing.T) {
	f := newFleet(t, 3)
	next, reader := f.nodes[1], f.nodes[2]
	reader.subscribe("$aws/things/a/#")
	next.applied(5, 8)
	next.hub.NoticesEnded(0, 10)
	eventually(t, "the reader's node is told", func() bool {
		b := reader.hub.notices.of(0)
		b.handing.Lock()
		defer b.handing.Unlock()
		return b.passed > 0
	})
	next.hub.notices.of(0).lead(true)
	next.applied(11, 11)
	eventually(t, "all arrive", func() bool { return slices.Equal(reader.received(), append(counted(5, 8), "11")) })
}

func TestAFollowerKeepsABoundedPartOfTheNotices(t *testing.T) {
	n := newFleet(t, 2).nodes[1]
	m := &session.Message{Topic: "a", Payload: make([]byte, 1<<20)}
	for i := range 100 {
		n.hub.Notices(0, []session.Notice{{Number: uint64(i + 1), Message: m}})
	}
	if kept := n.keptNotices(); kept != noticeBytesMax/m.Bytes() {
		t.Errorf("%d notices of 1 MiB are kept", kept)
	}
}
