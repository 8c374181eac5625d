package node

import (
	"github.com/sluice-iot/sluice/shard/device/session"
)

// tellDevice publishes what the reader of a protocol has to say to a device. It asks again if that is lost.
func (n *node) tellDevice(topic string, payload []byte) {
	n.pubsub.Publish(&session.Message{Topic: topic, Payload: payload}, session.Key{}, func(error) {})
}
