package session

import (
	"testing"

	"github.com/sluice-iot/sluice/shard/device"
)

func TestAResumedSessionHasOnlyTheLatestNoticeOfItsJobs(t *testing.T) {
	r := newRig(t)
	r.subscriber("lamp", "$aws/things/lamp/#")
	for _, n := range [][2]string{{"jobs/notify-next", "begin"}, {"shadow/update/delta", "a"}, {"jobs/notify", "list"}, {"shadow/update/delta", "b"}, {"jobs/notify-next", "none"}} {
		r.st.Notify(device.At{Index: 7, Now: r.now}, device.Notice{Topic: "$aws/things/lamp/" + n[0], Payload: []byte(n[1])})
	}
	if got := r.queued(Ref{"lamp", r.connect(durable("lamp")).Epoch}); got != "2:a 3:list 4:b 5:none" {
		t.Errorf("the device has %q", got)
	}
}
