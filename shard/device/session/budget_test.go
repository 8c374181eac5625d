package session

import (
	"bytes"
	"fmt"
	"strings"
	"testing"

	"github.com/sluice-iot/sluice/shard/device"
)

// limit leaves no room for the fleet and some for queues. The device "known" exists.
func (r *rig) limit(queues int64) {
	devices := device.NewRegistry()
	devices.Add("known", 0)
	r.st.Budget = &devices.Budget
	r.st.Budget.Limited = true
	r.st.Budget.Ceilings[device.QueueGrowth] = queues
}

func refusable(topic, payload string, retain bool) []byte {
	m := message(topic, payload)
	m.Refusable = true
	return AppendMessage(nil, m, nil, Key{}, retain)
}

func TestBudgetRefusesGrowthAndServesKnownClients(t *testing.T) {
	r := newRig(t)
	first, other := r.away("first", "offline", 1), r.away("other", "offline", 1)
	online := Ref{"online", r.connect(durable("online")).Epoch}
	r.ok(AppendSubscribe(nil, online, []Subscription{{Filter: "online", QoS: 1}}, nil), refusable("state", "1", true))
	var many []Subscription
	for i := range EssentialSubscriptions {
		many = append(many, Subscription{Filter: fmt.Sprint(i)})
	}
	connect := func(c Connect) []byte { return c.Append(nil) }
	r.limit(sessionBytes + 1)
	for _, step := range []struct {
		name string
		op   []byte
		want Status
	}{
		{"session of a new client", connect(durable("new")), StatusNoMemory},
		{"new retained topic", refusable("new", "1", true), StatusNoMemory},
		{"session of a known device", connect(durable("known")), StatusOK},
		{"message that exhausts the budget", refusable("offline", "a", false), StatusOK},
		{"message for offline clients", refusable("offline", "b", false), StatusNoMemory},
		{"stored telemetry", AppendMessage(nil, message("offline", "c"), nil, Key{}, false), StatusOK},
		{"message for a connected client", refusable("online", "d", false), StatusOK},
		{"retained replacement", refusable("state", "22", true), StatusOK},
		{"retained removal", refusable("state", "", true), StatusOK},
		{"many subscriptions", AppendSubscribe(nil, online, many, nil), StatusNoMemory},
		{"clean session", connect(Connect{Client: "clean", Clean: true}), StatusOK},
		{"reconnect", connect(durable("known")), StatusOK},
	} {
		if got := r.do(step.op)[0].Status; got != step.want {
			t.Errorf("%s: %v, want %v", step.name, got.Err(), step.want.Err())
		}
	}
	got := fmt.Sprintln(r.queued(first), r.queued(other), r.queued(online), r.st.drops.Full)
	if want := "1:a 1:a 1:d 2\n"; got != want {
		t.Errorf("queues and drops %q, want %q", got, want)
	}
}

func TestStreamedSnapshotHasTheSameBytes(t *testing.T) {
	r := newRig(t)
	for i := range 12 {
		r.ok(refusable(fmt.Sprint(i), strings.Repeat("x", 99<<i), true))
	}
	want := r.st.Append(nil)
	var file bytes.Buffer
	view, _ := (&Component{r.st}).View(unlocked{}, 0)
	if err := view.Write(device.Writer{W: &file}); err != nil || !bytes.Equal(file.Bytes()[8:], want) {
		t.Fatalf("the streamed section differs: %v", err)
	}
	for _, size := range []int{9, file.Len() / 2, file.Len() - 1, file.Len()} {
		restored := &Component{New()}
		err := restored.Restore(1, device.Reader{R: bytes.NewReader(file.Bytes()[:size])})
		if whole := size == file.Len(); whole != (err == nil) || whole && !bytes.Equal(restored.Append(nil), want) {
			t.Errorf("wrong result of restoring %d of %d bytes: %v", size, file.Len(), err)
		}
	}
}
