package model

import (
	"context"
	"fmt"
	"net"
	"slices"
	"time"

	"github.com/sluice-iot/sluice/api/client"
	"github.com/sluice-iot/sluice/bench/mqtt"
)

// bridgeKind is the latest texts of two sensors, which a bridge replays in one retained message that never changes.
const (
	bridgeKind = "bridge"
	// supersededSensor then gets directText. It returns to retainedText if a shard forgets the bridged topic.
	supersededSensor = "gate"
	// bridgedSensor has no other source. It stays absent if a shard remembers the topic of a deleted device.
	bridgedSensor = "latch"

	retainedText = "retained"
	directText   = "direct"
)

func (w *writer) writeThroughBridge(ctx context.Context) error {
	if !w.hasMarks() {
		return nil
	}
	online := w.online()
	superseded := w.model.keys(bridgeKind, directText)
	var bridged, pending []key
	for _, device := range online {
		bridged = append(bridged, key{bridgeKind, device, bridgedSensor})
		if k := (key{bridgeKind, device, supersededSensor}); !slices.Contains(superseded, k) {
			w.model.begin(k, retainedText)
			pending = append(pending, k)
		}
	}
	replay := func(ctx context.Context, _ *client.Client) error {
		return w.withMQTT(ctx, "bridge", func(conn net.Conn) error { return replayRetained(conn, online) })
	}
	if err := w.setAll(ctx, bridged, retainedText, replay); err != nil {
		return err
	}
	for _, k := range pending {
		w.model.begin(k, directText)
		direct := message{textKey(k.device, time.Now().UnixMicro(), supersededSensor, directText)}
		if err := w.publish(ctx, w.publisher, []message{direct}, false); err != nil {
			return err
		}
		w.model.acknowledge(k, directText)
	}
	return nil
}

// replayRetained acts as a Mosquitto bridge that has reconnected. It writes once, because a pause would end the replay.
func replayRetained(conn net.Conn, ids []string) error {
	const (
		firstID    = 10 // 1 would mean that the bridge has restarted
		retainFlag = 1
	)
	payload := fmt.Appendf(nil, `{"sensors":{%q:%q,%q:%q}}`, supersededSensor, retainedText, bridgedSensor, retainedText)
	burst := mqtt.V311.AppendPublish(nil, firstID, "$SYS/broker/connection/model/state", []byte("1"), false)
	for i, device := range ids {
		header := len(burst)
		burst = mqtt.V311.AppendPublish(burst, uint16(firstID+1+i), "devices/"+device+"/telemetry", payload, false)
		burst[header] |= retainFlag
	}
	if _, err := mqtt.V311.Request(conn, burst, mqtt.Puback); err != nil {
		return err
	}
	for range ids {
		if _, err := mqtt.V311.Read(conn); err != nil { // without a subscription, only a PUBACK can arrive
			return err
		}
	}
	return nil
}

func (r *run) readBridged(ctx context.Context, cl *client.Client, into observed) error {
	return readTexts(ctx, cl, into, bridgeKind, supersededSensor, bridgedSensor)
}
