package session

import (
	"testing"

	"github.com/sluice-iot/sluice/shard/device"
)

func (r *rig) subscriber(client, filter string) Ref {
	r.t.Helper()
	ref := Ref{client, r.connect(durable(client)).Epoch}
	r.ok(AppendSubscribe(nil, ref, []Subscription{{Filter: filter, QoS: 1}}, nil))
	return ref
}

func TestANoticeIsQueuedByItsEntryAndNumberedByIt(t *testing.T) {
	r := newRig(t)
	lamp, app := r.subscriber("lamp", "$aws/things/lamp/#"), r.subscriber("app", "$aws/things/+/a")
	r.st.Notify(device.At{Index: 7, Now: r.now}, device.Notice{Topic: "$aws/things/lamp/a", Payload: []byte("all")})
	r.st.Notify(device.At{Index: 7, Now: r.now}, device.Notice{Topic: "$aws/things/lamp/a", Payload: []byte("one"), To: "lamp"})
	r.st.Notify(device.At{Index: 9, Now: r.now}, device.Notice{Topic: "$aws/things/lamp/b", Payload: []byte("late"), Expires: r.now})
	if a, b := r.queued(lamp), r.queued(app); a != "1:all 2:one" || b != "1:all" {
		t.Errorf("the device has %q, the application %q", a, b)
	}
	got := r.st.TakeEffects().Notices
	if len(got) != 3 || got[0].Number != 7<<noticeBits || got[1].Number != got[0].Number+1 || got[2].Index() != 9 {
		t.Errorf("notices are %+v", got)
	}
}

func TestANoticeThatANewLeaderSendsAgainIsQueuedOnce(t *testing.T) {
	r := newRig(t)
	plain, member := r.subscriber("app", "a"), r.subscriber("worker", "$share/g/a")
	other := AppendNotice(nil, message("a", "other"), false, Key{"$s:1", 5}, nil)
	own := AppendNotice(nil, message("a", "own"), true, Key{"$s:0", 5}, []string{"$share/g/a"})
	r.ok(other, own, other, own)
	if a, b := r.queued(plain), r.queued(member); a != "1:other" || b != "1:own" {
		t.Errorf("the subscriber has %q, the group %q", a, b)
	}
}
