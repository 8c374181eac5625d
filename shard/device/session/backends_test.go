package session

import (
	"bytes"
	"fmt"
	"slices"
	"testing"

	"github.com/sluice-iot/sluice/internal/lib/feature"
	"github.com/sluice-iot/sluice/internal/lib/wire"
)

// away leaves a durable session with one subscription, a queue of 10 messages and an overflow of 100 small ones.
func (r *rig) away(client, filter string, qos byte) Ref {
	c := durable(client)
	c.QueueMax, c.QueueBytes, c.OverflowBytes = 10, 1<<20, 100*message("devices/d/telemetry", "000").Bytes()
	ref := Ref{client, r.connect(c).Epoch}
	r.ok(AppendSubscribe(nil, ref, []Subscription{{Filter: filter, QoS: qos}}, nil), AppendDisconnect(nil, ref, false, 0, 60*second, 0))
	return ref
}

func (r *rig) publish(n int, qos byte, groups ...string) {
	for i := range n {
		m := message("devices/d/telemetry", fmt.Sprintf("%03d", i))
		m.QoS = qos
		r.ok(AppendMessage(nil, m, groups, Key{}, false))
	}
}

// reload replaces the state by its snapshot.
func (r *rig) reload() {
	r.t.Helper()
	snapshot := r.st.Append(nil)
	st, err := Decode(wire.NewReader(snapshot))
	if err != nil || !bytes.Equal(st.Append(nil), snapshot) {
		r.t.Fatalf("the snapshot does not decode to the same state: %v", err)
	}
	r.st = st
}

func TestOnlyFleetWideSubscribersOverflow(t *testing.T) {
	for _, tt := range []struct {
		filter string
		level  uint32
		want   int
	}{
		{"devices/+/telemetry", feature.Analytics, 100}, {"#", feature.Analytics, 100},
		{"devices/d/#", feature.Analytics, 10}, {"devices/+/telemetry", feature.Analytics - 1, 10},
	} {
		r := newRig(t)
		r.st.level = tt.level
		r.away("backend", tt.filter, 1)
		r.publish(60, 1)
		r.reload()
		r.publish(60, 1)
		if c := r.st.Counts(); c.Queued != tt.want || c.Drops.Full != uint64(120-tt.want) {
			t.Errorf("%s at level %d: %d queued and %d dropped, want %d queued", tt.filter, tt.level, c.Queued, c.Drops.Full, tt.want)
		}
		if version := r.st.Append(nil)[0]; (version == overflowVersion) != (tt.level >= feature.Analytics) {
			t.Errorf("level %d writes version %d", tt.level, version)
		}
		if r.st.Drop("backend"); r.st.queued != 0 {
			t.Errorf("%s: %d bytes are counted without a session", tt.filter, r.st.queued)
		}
	}
}

func TestASubscriberIsReportedBeforeItLosesMessages(t *testing.T) {
	r := newRig(t)
	r.st.level = feature.Analytics
	r.away("backend", "devices/+/telemetry", 1)
	r.publish(10, 1)
	if got := r.st.Laggards(); len(got) > 0 {
		t.Errorf("a queue within its limits is reported: %+v", got)
	}
	r.publish(10, 1)
	if got, want := r.st.Laggards(), []Laggard{{"backend", false, 20, 0.2}}; !slices.Equal(got, want) {
		t.Errorf("got %+v, want %+v", got, want)
	}
}

func TestSharedMessagesReturnWhenTheirSessionEnds(t *testing.T) {
	const group = "$share/g/devices/+/telemetry"
	for name, tt := range map[string]struct {
		qos  byte
		end  func(r *rig, ref Ref)
		want int
	}{
		"clean start": {1, func(r *rig, _ Ref) { r.connect(Connect{Client: "w", Clean: true}) }, 5},
		"expiry":      {1, func(r *rig, _ Ref) { r.now += 61 * second; r.ok([]byte{byte(opTick)}) }, 5},
		"deletion":    {1, func(r *rig, _ Ref) { r.st.Drop("w") }, 5},
		"acknowledged": {1, func(r *rig, ref Ref) {
			r.ok(AppendAck(nil, ref, 1), AppendAck(nil, ref, 4))
			r.st.Drop("w")
		}, 3},
		"QoS 2, partly sent": {2, func(r *rig, _ Ref) {
			r.ok(AppendDisconnect(nil, Ref{"w", r.connect(durable("w")).Epoch}, false, 0, 0, 2))
		}, 3},
		"on its way": {1, func(r *rig, _ Ref) { r.st.Drop("w"); r.publish(1, 1, group) }, 6},
	} {
		r := newRig(t)
		r.st.level = feature.Analytics
		ref := r.away("w", group, tt.qos)
		r.publish(5, tt.qos, group)
		r.reload()
		tt.end(r, ref)
		r.reload()
		got := r.st.NextReturned()
		if len(got) != tt.want || got[0].Group != group {
			t.Errorf("%s: returned %+v, want %d messages", name, got, tt.want)
			continue
		}
		if r.ok(AppendWillSent(nil, got[0].ID)); len(r.st.NextReturned()) != tt.want-1 {
			t.Errorf("%s: a message that was sent is still offered", name)
		}
	}
}
