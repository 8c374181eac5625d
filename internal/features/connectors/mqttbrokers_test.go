package connectors

import (
	"bufio"
	"bytes"
	"log/slog"
	"strings"
	"testing"
	"time"

	"github.com/eclipse/paho.golang/packets"
	"github.com/prometheus/client_golang/prometheus"

	v1 "github.com/sluice-iot/sluice/api/v1"
	"github.com/sluice-iot/sluice/telemetry"
)

func TestMQTTSourceCompletesQoS2(t *testing.T) {
	b, n := startScriptedBroker(t)
	noError(t, b.send(&packets.Publish{Topic: "site/m1/temp", Payload: []byte("1"), QoS: 2, PacketID: 7, Properties: &packets.Properties{}}))
	if got, ok := b.next().(*packets.Pubrec); !ok || got.PacketID != 7 || len(n.stored()) != 1 {
		t.Fatalf("got %v and %d stored messages, want a PUBREC after the commit", got, len(n.stored()))
	}
	noError(t, b.send(&packets.Pubrel{PacketID: 7, Properties: &packets.Properties{}}))
	if got, ok := b.next().(*packets.Pubcomp); !ok || got.PacketID != 7 {
		t.Fatalf("got %v, want a PUBCOMP", got)
	}
}

func TestMQTTSourceKeepsOnlyTheBeginningOfAHugeMessage(t *testing.T) {
	var wire bytes.Buffer
	for _, size := range []int{3 * mqttPacketBytesMax, telemetry.PayloadBytesMax, 1} {
		p := &packets.Publish{Topic: "t", Payload: make([]byte, size), QoS: 1, PacketID: 9, Properties: &packets.Properties{}}
		try(p.WriteTo(&wire)).must(t)
	}
	c := &mqttConn{in: bufio.NewReader(&wire)}
	next := func() *packets.Publish { return try(c.receive()).must(t).Content.(*packets.Publish) }
	if p := next(); p.PacketID != 9 || len(p.Payload) <= telemetry.PayloadBytesMax || len(p.Payload) > mqttPacketBytesMax {
		t.Errorf("got packet %d with %d bytes, want a truncated one that is still too large", p.PacketID, len(p.Payload))
	}
	for _, want := range []int{telemetry.PayloadBytesMax, 1} {
		if got := len(next().Payload); got != want {
			t.Errorf("got %d bytes, want %d", got, want)
		}
	}
}

func TestOnlyLastingTakeoversRaiseAnAlarm(t *testing.T) {
	for name, c := range map[string]struct {
		closed int
		every  time.Duration
		alarm  bool
	}{
		"another cluster":         {40, 500 * time.Millisecond, true},
		"a slow competitor":       {5, backoffMax, true},
		"a failover":              {10, 300 * time.Millisecond, false},
		"a balancer's idle limit": {100, time.Minute, false},
	} {
		logger := slog.New(slog.DiscardHandler)
		d := &definition{id: id{v1.ConnectorSource, "old"}}
		w := newWorker(logger, NewManager(logger, prometheus.NewRegistry()).metrics, d, &Deps{}, nil)
		now := time.Now()
		for i := range c.closed {
			w.takeovers.note(w, now.Add(time.Duration(i)*c.every))
		}
		alarms := w.alarms(now)
		if got := len(alarms) == 1 && strings.Contains(w.report().Status.LastError, "sluice-old"); got != c.alarm {
			t.Errorf("%s: got the alarms %v", name, alarms)
		}
	}
}
