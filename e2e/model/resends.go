package model

import (
	"context"
	"fmt"
	"net"
	"time"

	"github.com/sluice-iot/sluice/api/client"
	"github.com/sluice-iot/sluice/bench/mqtt"
)

// wakeUp is the messages of a device without a clock, which counts its packet IDs from 1 each time.
type wakeUp struct {
	device   string
	payloads []string
}

// publishWithoutClock sets the latest text by two resends whose originals were lost. The second often equals an earlier
// message with its packet ID, and must be stored. The first is sent again before the next write, and must not be.
func (w *writer) publishWithoutClock(ctx context.Context, k key, text string) error {
	earlier := "E" + text // for the rule, both texts are alike
	w.model.begin(k, earlier)
	messages := wakeUp{k.device, []string{
		fmt.Sprintf(`{"sensors":{%q:%q},"metadata":{"wake":"%d"}}`, latestSensor, earlier, w.unique()),
		fmt.Sprintf(`{"sensors":{%q:%q}}`, latestSensor, text),
	}}
	w.unacknowledged = &wakeUp{k.device, messages.payloads[:1]}
	return w.resendWakeUp(ctx, &messages)
}

func (w *writer) resendWakeUp(ctx context.Context, messages *wakeUp) error {
	return w.call(ctx, func(ctx context.Context, _ *client.Client) error {
		return w.withMQTT(ctx, "sleeper-"+messages.device, func(conn net.Conn) error {
			for i, payload := range messages.payloads {
				publish := mqtt.V311.AppendPublish(nil, uint16(i+1), "devices/"+messages.device+"/telemetry", []byte(payload), true)
				if _, err := mqtt.V311.Request(conn, publish, mqtt.Puback); err != nil {
					return err
				}
			}
			return nil
		})
	})
}

// withMQTT calls use with a new MQTT 3.1.1 connection to any node.
func (w *writer) withMQTT(ctx context.Context, clientID string, use func(net.Conn) error) error {
	conn, err := new(net.Dialer).DialContext(ctx, "tcp", w.anyNode().MQTT)
	if err != nil {
		return err
	}
	defer conn.Close()
	stop := context.AfterFunc(ctx, func() { _ = conn.SetDeadline(time.Now()) })
	defer stop()
	connect := mqtt.V311.Connect(mqtt.Options{ClientID: clientID, Clean: true})
	if _, err := mqtt.V311.Request(conn, connect, mqtt.Connack); err != nil {
		return err
	}
	return use(conn)
}
