package e2e

import (
	"context"
	"errors"
	"fmt"
	"net"
	"slices"
	"testing"
	"time"

	"github.com/eclipse/paho.golang/packets"
	"github.com/eclipse/paho.golang/paho"

	"github.com/sluice-iot/sluice/api/client"
	v1 "github.com/sluice-iot/sluice/api/v1"
	"github.com/sluice-iot/sluice/api/v1/targetspec"
	"github.com/sluice-iot/sluice/internal/dev/devcluster"
	"github.com/sluice-iot/sluice/internal/testing/testcluster"
)

// dialGateway connects with a clean session.
func dialGateway(b *testing.B, n *devcluster.Node) (*paho.Client, error) {
	nc, err := net.Dial("tcp", n.MQTT)
	if err != nil {
		return nil, err
	}
	b.Cleanup(func() { _ = nc.Close() })
	c := paho.NewClient(paho.ClientConfig{Conn: packets.NewThreadSafeConn(nc), PacketTimeout: time.Minute, OnClientError: func(error) {},
		OnServerDisconnect: func(d *paho.Disconnect) { b.Logf("a gateway is disconnected with %#x", d.ReasonCode) }})
	_, err = c.Connect(b.Context(), &paho.Connect{CleanStart: true, KeepAlive: 600})
	return c, err
}

// reportSuccess repeats a report that is not acknowledged on another connection, as clients do.
func reportSuccess(b *testing.B, n *devcluster.Node, c *paho.Client, topic string) {
	for ctx := b.Context(); c != nil && ctx.Err() == nil; c, _ = dialGateway(b, n) { // the status tells what has failed
		waiting, cancel := context.WithTimeout(ctx, 15*time.Second)
		_, err := c.Publish(waiting, &paho.Publish{Topic: topic, QoS: 1, Payload: []byte(`{"status":"SUCCEEDED"}`)})
		if cancel(); err == nil || ctx.Err() != nil {
			return
		}
		b.Logf("a report is repeated: %v", err)
	}
}

// obey connects a gateway whose devices report success at once; got is told of each command.
func obey(b *testing.B, n *devcluster.Node, devices []string, got func()) {
	c, err := dialGateway(b, n)
	if err != nil {
		b.Fatal(err)
	}
	c.AddOnPublishReceived(func(p paho.PublishReceived) (bool, error) {
		if topic := p.Packet.Properties.ResponseTopic; topic != "" {
			got()
			go reportSuccess(b, n, c, topic)
		}
		return true, nil
	})
	var all paho.Subscribe
	for _, id := range devices {
		all.Subscriptions = append(all.Subscriptions, paho.SubscribeOptions{Topic: executionsOf(id) + "+/request/#", QoS: 1})
	}
	if _, err = c.Subscribe(b.Context(), &all); err != nil {
		b.Fatal(err)
	}
}

// BenchmarkCommands measures one command at a time, and one to a fleet: go test -run x -bench '^BenchmarkCommands$' -benchtime 1x ./e2e
func BenchmarkCommands(b *testing.B) {
	c := testcluster.Start(b)
	cl, err := c.Nodes()[0].Client()
	if err != nil {
		b.Fatal(err)
	}
	defer cl.Close()
	for _, err := cl.FleetCommand(b.Context(), "none", 0); !errors.Is(err, v1.ErrNotFound); _, err = cl.FleetCommand(b.Context(), "none", 0) {
		time.Sleep(100 * time.Millisecond)
	}
	b.Run("one", func(b *testing.B) { oneCommand(b, c, cl) })
	b.Run("fleet", func(b *testing.B) { fleetCommand(b, c, cl, 20_000, true) })
	b.Run("away", func(b *testing.B) { fleetCommand(b, c, cl, 100_000, false) })
}

var blink = v1.CommandRequest{Name: "blink"}

func oneCommand(b *testing.B, c *devcluster.Cluster, cl *client.Client) {
	const rounds = 500
	devices, arrived := make([]string, 100), make(chan time.Time, 1)
	for i := range devices {
		devices[i] = fmt.Sprint("one-", i)
	}
	obey(b, c.Nodes()[1], devices, func() { arrived <- time.Now() })
	var there, back []time.Duration
	for i := range rounds {
		began := time.Now()
		sent, err := cl.SendCommand(b.Context(), devices[i%len(devices)], blink)
		if err == nil {
			sent, err = cl.Command(b.Context(), sent.Device, sent.ID, time.Minute)
		}
		if err != nil || sent.Status != "SUCCEEDED" {
			b.Fatal(sent, err)
		}
		back, there = append(back, time.Since(began)), append(there, (<-arrived).Sub(began))
	}
	for name, all := range map[string][]time.Duration{"device": there, "result": back} {
		slices.Sort(all)
		b.ReportMetric(all[rounds/2].Seconds()*1000, name+"-p50-ms")
		b.ReportMetric(all[rounds*99/100].Seconds()*1000, name+"-p99-ms")
	}
}

func fleetCommand(b *testing.B, c *devcluster.Cluster, cl *client.Client, n int, here bool) {
	devices := make([]string, n)
	for i := range devices {
		devices[i] = fmt.Sprintf("fleet%d-%d", n, i)
	}
	for i := 0; here && i < n; i += 10 {
		obey(b, c.Nodes()[i/10%3], devices[i:i+10], func() {})
	}
	began := time.Now()
	sent, err := cl.SendFleetCommand(b.Context(), v1.FleetCommandRequest{CommandRequest: blink, Targets: targetspec.Set{IDs: devices}})
	if err != nil {
		b.Fatal(err)
	}
	b.ReportMetric(time.Since(began).Seconds(), "sent-s")
	want, f := "SUCCEEDED", sent.FleetCommand
	if here {
		f, err = cl.FleetCommand(b.Context(), sent.ID, time.Minute)
	} else {
		want = "CANCELED"
		f, err = cl.CancelFleetCommand(b.Context(), sent.ID, false)
	}
	if err != nil || f.Statuses[want] != n {
		b.Fatal(f, err)
	}
	b.ReportMetric(time.Since(began).Seconds(), "ended-s")
}
