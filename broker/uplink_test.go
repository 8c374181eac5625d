package broker

import (
	"context"
	"slices"
	"testing"
	"time"

	"github.com/mochi-mqtt/server/v2/packets"

	"github.com/sluice-iot/sluice/internal/auth"
	"github.com/sluice-iot/sluice/internal/protocol/edgeproto/edgeprop"
)

// siteRights makes each client an Uplink that may use any topic except tele/denied.
type siteRights struct{ everything }

func (r siteRights) Open(context.Context, auth.Client) (Rights, error) { return r, nil }
func (siteRights) Allow(_ auth.Action, topic string) bool              { return topic != "tele/denied" }
func (siteRights) Heard()                                              {}
func (siteRights) Refused(string)                                      {}

func TestPublishThatAnAgentHasMappedIsOnlyDelivered(t *testing.T) {
	t.Parallel()
	mark := appendString(appendString([]byte{packets.PropUser}, edgeprop.Mapped), "")
	m := newMemory()
	b := start(t, Config{Authorizer: siteRights{}, Mapper: tele{}}, m)
	site, ack := dial(t, b, 5, "site", connectOptions{})
	if !slices.Contains(ack.Properties.User, packets.UserProperty{Key: edgeprop.Mapped}) {
		t.Errorf("the CONNACK has the user properties %v", ack.Properties.User)
	}
	for topic, want := range map[string]byte{"tele/denied": 0x87, "devices/a/b/telemetry": 0x10} {
		site.publish(pub{topic: topic, payload: "21", qos: 1, id: 1, props: mark})
		if got := site.expect(packets.Puback, 1); got.ReasonCode != want {
			t.Errorf("%s: got %s, want %#x", topic, describe(got), want)
		}
	}
	reader, _ := dial(t, b, 5, "reader", connectOptions{})
	reader.subscribe("#", 0)
	for _, topic := range []string{"tele/a", "devices/a/b/telemetry"} {
		site.publish(pub{topic: topic, payload: "21", qos: 1, id: 1, props: mark})
		site.expect(packets.Puback, 1)
		if got := reader.read(); got.TopicName != topic || string(got.Payload) != "21" || len(got.Properties.User) > 0 {
			t.Errorf("%s: the subscriber got %s with %v", topic, describe(got), got.Properties.User)
		}
	}
	m.none(t, 10*time.Millisecond)

	site.publish(pub{topic: "tele/a", payload: "21", qos: 1, id: 2})
	m.next(t).apply()
	site.publish(pub{topic: "devices/a/telemetry", payload: "{}", qos: 1, id: 3, props: mark})
	m.next(t).apply()

	m = newMemory()
	ordinary, _ := dial(t, start(t, Config{Mapper: tele{}}, m), 5, "ordinary", connectOptions{})
	ordinary.publish(pub{topic: "tele/a", payload: "21", qos: 1, id: 1, props: mark})
	m.next(t).apply()
}
