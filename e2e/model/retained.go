package model

import (
	"context"
	"fmt"
	"net"
	"strings"

	"github.com/eclipse/paho.golang/paho"

	"github.com/sluice-iot/sluice/api/client"
	v1 "github.com/sluice-iot/sluice/api/v1"
)

const retainedKind = "retained"

// retainedKey gives a topic below devices/ID to that device.
func retainedKey(topic string) key {
	k := key{kind: retainedKind, name: topic}
	if levels := strings.Split(topic, "/"); levels[0] == "devices" {
		k.device = levels[1]
	}
	return k
}

func (w *writer) writeRetained(ctx context.Context) error {
	topic := []string{"devices/", "sites/"}[w.rng.IntN(2)] + w.device() + "/note"
	value := fmt.Sprint(w.unique())
	return w.set(ctx, retainedKey(topic), value, func(ctx context.Context, _ *client.Client) error {
		conn, err := new(net.Dialer).DialContext(ctx, "tcp", w.anyNode().MQTT)
		if err != nil {
			return err
		}
		defer conn.Close()
		c := paho.NewClient(paho.ClientConfig{Conn: conn})
		// With one client ID for each topic, every write must pass the fence of the previous connection, on any node.
		id := "retainer-" + strings.ReplaceAll(topic, "/", "-")
		if _, err := c.Connect(ctx, &paho.Connect{ClientID: id, CleanStart: true}); err != nil {
			return err
		}
		if _, err := c.Publish(ctx, &paho.Publish{Topic: topic, QoS: 1, Retain: true, Payload: []byte(value)}); err != nil {
			return err
		}
		_ = c.Disconnect(&paho.Disconnect{}) // the message is acknowledged
		return nil
	})
}

func (r *run) readRetained(ctx context.Context, cl *client.Client, into observed) error {
	return each(cl.Retained(ctx, "+/+/note", true), func(m v1.RetainedMessage) { into.add(retainedKey(m.Topic), m.Payload) })
}
