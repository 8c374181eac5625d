package pubsub

import (
	"context"
	"testing"
	"time"

	"github.com/sluice-iot/sluice/shard/device/session"
)

func TestARepeatedSubscriptionWaitsForBothAnnouncements(t *testing.T) {
	t.Parallel()
	subs := []session.Subscription{{Filter: "cmnd/lamp/#", QoS: 1}}
	for _, pending := range []string{"node", "shard"} {
		f := newFleet(t, 3)
		leader, home, publisher := f.nodes[0], f.nodes[1], f.nodes[2]
		ref := session.Ref{Client: "lamp", Epoch: home.connect("lamp").Epoch}
		publisher.cut.Store(true)
		leader.hub.Subscribe("wakes/the/last/pull")
		home.hub.Subscribe("wakes/the/last/pull")
		if pending == "node" {
			home.hub.Subscribe(subs[0].Filter)
		} else {
			leader.hub.Effects(0, session.Effects{Filters: []session.FilterChange{{Filter: subs[0].Filter, Here: 1}}})
		}
		ctx, cancel := context.WithTimeout(t.Context(), 50*time.Millisecond)
		if err := home.hub.Confirm(ctx, ref, subs); err == nil {
			t.Errorf("confirmed although a peer with a lease lacks the announcement of the %s", pending)
		}
		cancel()
		publisher.cut.Store(false)
		if err := home.hub.Confirm(t.Context(), ref, subs); err != nil || !publisher.hub.Heard("cmnd/lamp/power") {
			t.Errorf("the peer lacks the announcement of the %s after the confirmation: %v", pending, err)
		}
	}
}
