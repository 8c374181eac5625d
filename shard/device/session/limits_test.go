package session

import (
	"bytes"
	"fmt"
	"math/rand/v2"
	"strings"
	"testing"

	"github.com/sluice-iot/sluice/internal/lib/feature"
	"github.com/sluice-iot/sluice/internal/lib/wire"
	"github.com/sluice-iot/sluice/shard/device"
)

func newRigAtLevel(t testing.TB, level uint32) *rig {
	r := newRig(t)
	r.st.level = level
	return r
}

// A replica that is restored before every message builds its index anew, and must still drop the same messages.
func TestFullQueuesDropExpiredMessagesAlikeOnAllReplicas(t *testing.T) {
	for _, level := range []uint32{feature.Version12, feature.Version13} {
		r, rng := newRigAtLevel(t, level), rand.New(rand.NewPCG(1, 2))
		r.away("fleet", "devices/+/telemetry", 1)
		r.away("one", "devices/d/telemetry", 1)
		for i := range 2000 {
			replica, err := Decode(wire.NewReader(r.st.Append(nil)))
			if err != nil {
				t.Fatal(err)
			}
			replica.level = level
			m := message("devices/d/telemetry", fmt.Sprintf("%03d", i%1000))
			m.Expires = r.now + rng.Int64N(5*second)
			r.now += second / 100
			r.ok(AppendMessage(nil, m, nil, Key{}, false))
			replica.Apply(r.now, AppendBatch(nil, "n0", 1, r.seq, [][]byte{AppendMessage(nil, m, nil, Key{}, false)}))
			if !bytes.Equal(replica.Append(nil), r.st.Append(nil)) {
				t.Fatalf("level %d: the replicas differ after message %d", level, i)
			}
		}
		if drops := r.st.drops; drops.Expired < 100 || drops.Full < 100 {
			t.Errorf("level %d: drops %+v, want many of both kinds", level, drops)
		}
	}
}

func BenchmarkMessageFor168Queues(b *testing.B) {
	for _, full := range []bool{false, true} {
		b.Run(map[bool]string{false: "queued", true: "dropped"}[full], func(b *testing.B) {
			const length = 10_000
			var r *rig
			op := AppendMessage(nil, message("devices/d/telemetry", "1"), nil, Key{}, false)
			for i := 0; b.Loop(); i++ {
				if i == 0 || !full && i%length == 0 {
					b.StopTimer()
					r = newRigAtLevel(b, feature.Latest)
					for client := range 168 {
						c := durable(fmt.Sprint("viewer-", client))
						c.QueueMax, c.QueueBytes = length, 8<<20
						ref := Ref{c.Client, r.connect(c).Epoch}
						r.ok(AppendSubscribe(nil, ref, []Subscription{{Filter: "devices/+/telemetry", QoS: 1}}, nil), AppendDisconnect(nil, ref, false, 0, c.Expiry, 0))
					}
					for j := 0; full && j < length; j++ {
						r.ok(op)
					}
					b.StartTimer()
				}
				r.ok(op)
				r.st.TakeEffects()
			}
		})
	}
}

func retainedBy(sender, topic string, told bool) []byte {
	m := message(topic, "1")
	m.Origin = sender
	m.Refusable = true
	m.AlwaysAcknowledged = !told
	return AppendMessage(nil, m, nil, Key{}, true)
}

// fillRetained takes a shard to its limit with the messages of one owner.
func (r *rig) fillRetained(numbered func(i int) *Message) {
	for i := range retainedMax {
		if !r.st.retain(numbered(i)) {
			r.t.Fatalf("message %d was not retained", i)
		}
	}
}

func TestOneOwnerCannotUseUpRetainedMessages(t *testing.T) {
	for name, owner := range map[string]func(i int) (sender, topic string){
		`device "tester"`: func(i int) (string, string) {
			return fmt.Sprint("random-", i), fmt.Sprint("devices/tester/results/", i)
		},
		`client "tester"`: func(i int) (string, string) { return "tester", fmt.Sprintf("devices/invented-%d/result", i) },
	} {
		r := newRigAtLevel(t, feature.Version13)
		r.fillRetained(func(i int) *Message {
			sender, topic := owner(i)
			return &Message{Topic: topic, Origin: sender, Payload: []byte("1")}
		})
		viewer := r.away("viewer", "devices/#", 1)
		sender, first := owner(0)
		_, further := owner(retainedMax)
		for _, step := range []struct {
			name             string
			op               []byte
			topic            string
			want             Status
			retained, queued bool
		}{
			{"another device", retainedBy("plug", "devices/plug/status", true), "devices/plug/status", StatusOK, true, true},
			{"the owner with MQTT 5", retainedBy(sender, further, true), further, StatusFull, false, false},
			{"the owner with MQTT 3.1.1", retainedBy(sender, further, false), further, StatusOK, false, true},
			{"a replacement", retainedBy(sender, first, true), first, StatusOK, true, true},
		} {
			before := r.queued(viewer)
			status := r.do(step.op)[0].Status
			if retained, queued := r.st.HasRetained(step.topic), r.queued(viewer) != before; status != step.want || retained != step.retained || queued != step.queued {
				t.Errorf("%s, %s: status %d, retained %v, queued %v; want %+v", name, step.name, status, retained, queued, step)
			}
		}
		if text := r.st.Kept().Describe(); !r.st.RetainedFull() || !strings.Contains(text, name+" has 131072") {
			t.Errorf("the alarm says %q, want the %s", text, name)
		}
	}
}

func TestExpiredRetainedMessagesMakeRoomOnlyFromLevel22(t *testing.T) {
	for level, want := range map[uint32]Status{feature.Version12: StatusFull, feature.Version13: StatusOK} {
		r := newRigAtLevel(t, level)
		r.fillRetained(func(i int) *Message {
			return &Message{Topic: fmt.Sprint("results/", i), Origin: "tester", Payload: []byte("1"), Expires: r.now + int64(i)}
		})
		if got := r.do(retainedBy("tester", "results/next", true))[0].Status; got != want || r.st.retained.len() != retainedMax {
			t.Errorf("level %d: status %d with %d messages, want %d with %d", level, got, r.st.retained.len(), want, retainedMax)
		}
	}
}

func TestClosedQuotaStopsOnlyAbandonedSessions(t *testing.T) {
	r := newRigAtLevel(t, feature.Version13)
	devices := device.NewRegistry()
	devices.Add("viewer-device", 0)
	r.st.Budget = &devices.Budget
	abandoned, backend, known := r.away("viewer-1", "a", 1), r.away("backend", "a", 1), r.away("viewer-device", "a", 1)
	r.st.Budget.Quotas[device.OfflineSessions] = device.Quota{Limited: true, Closed: true, Prefix: "viewer-"}
	r.ok(refusable("a", "1", false))
	if got, want := fmt.Sprintf("%q %q %q %d", r.queued(abandoned), r.queued(backend), r.queued(known), r.st.drops.Full), `"" "1:1" "1:1" 1`; got != want {
		t.Errorf("queues and drops %s, want %s", got, want)
	}
	for client, want := range map[string]Status{"viewer-2": StatusNoMemory, "viewer-1": StatusOK, "new-device": StatusOK} {
		c := durable(client)
		if got := r.do(c.Append(nil))[0].Status; got != want {
			t.Errorf("session of %s: %v, want %v", client, got.Err(), want.Err())
		}
	}
}

func TestEndOfflineSparesAClientThatHasReturned(t *testing.T) {
	r := newRigAtLevel(t, feature.Version13)
	gone, returned := r.away("gone", "a", 1), r.away("returned", "a", 1)
	r.away("returned", "a", 1)
	entry, err := device.ReadEntry(device.Stamp(EndOffline([]Ref{gone, returned}), r.now))
	if err != nil {
		t.Fatal(err)
	}
	left, err := ReadEnded(r.st.Apply(r.now, entry.Body))
	if sessions := r.st.Clients(&Selection{}); err != nil || fmt.Sprint(left, sessions) != "[returned] [returned]" {
		t.Errorf("left %q with the sessions %q, want only the returned client: %v", left, sessions, err)
	}
}
