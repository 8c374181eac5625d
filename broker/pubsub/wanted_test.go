package pubsub

import (
	"testing"

	"github.com/sluice-iot/sluice/shard/device/session"
)

// TestAPublisherHearsWhetherAnybodyWantsItsMessage, also where only the shard of a device
// knows that it has subscribed.
func TestAPublisherHearsWhetherAnybodyWantsItsMessage(t *testing.T) {
	f := newFleet(t, 2)
	one := f.nodes[1].connect("pump")
	f.nodes[1].change(session.Ref{Client: "pump", Epoch: one.Epoch}, "devices/pump/commands")
	f.nodes[1].subscribe("home/lamp")
	for topic, unwanted := range map[string]bool{
		"devices/pump/commands":  false,
		"devices/pump/telemetri": true,
		"devices/other/commands": true,
		"home/lamp":              false,
		"home/lamb":              true,
	} {
		m := &session.Message{Topic: topic, QoS: 1, Tell: true}
		done := make(chan error, 1)
		f.nodes[0].hub.Publish(m, session.Key{}, func(err error) { done <- err })
		if err := <-done; err != nil || m.Unwanted != unwanted {
			t.Errorf("%s: unwanted %v, %v; want %v", topic, m.Unwanted, err, unwanted)
		}
	}
}
