package e2e

import (
	"errors"
	"fmt"
	"net"
	"slices"
	"testing"
	"time"

	"github.com/eclipse/paho.golang/packets"
	"github.com/eclipse/paho.golang/paho"

	"github.com/sluice-iot/sluice/api"
	"github.com/sluice-iot/sluice/api/client"
	"github.com/sluice-iot/sluice/bench/devcluster"
	"github.com/sluice-iot/sluice/device/targets"
)

// obey connects a gateway whose devices report success at once; got is told of each command.
func obey(b *testing.B, n *devcluster.Node, devices []string, got func()) {
	nc, err := net.Dial("tcp", n.MQTT)
	if err != nil {
		b.Fatal(err)
	}
	b.Cleanup(func() { _ = nc.Close() })
	c := paho.NewClient(paho.ClientConfig{Conn: packets.NewThreadSafeConn(nc), OnClientError: func(error) {}})
	c.AddOnPublishReceived(func(p paho.PublishReceived) (bool, error) {
		if topic := p.Packet.Properties.ResponseTopic; topic != "" {
			got()
			go c.Publish(b.Context(), &paho.Publish{Topic: topic, QoS: 1, Payload: []byte(`{"status":"SUCCEEDED"}`)}) //nolint:errcheck // the status tells
		}
		return true, nil
	})
	var all paho.Subscribe
	for _, id := range devices {
		all.Subscriptions = append(all.Subscriptions, paho.SubscribeOptions{Topic: executionsOf(id) + "+/request/#", QoS: 1})
	}
	if _, err = c.Connect(b.Context(), &paho.Connect{ClientID: devices[0], CleanStart: true, KeepAlive: 600}); err == nil {
		_, err = c.Subscribe(b.Context(), &all)
	}
	if err != nil {
		b.Fatal(err)
	}
}

// BenchmarkCommands measures one command at a time, and one to a fleet: go test -run x -bench '^BenchmarkCommands$' -benchtime 1x ./e2e
func BenchmarkCommands(b *testing.B) {
	c := start(b)
	cl, err := c.Nodes()[0].Client()
	if err != nil {
		b.Fatal(err)
	}
	defer cl.Close()
	for _, err := cl.FleetCommand(b.Context(), "none", 0); !errors.Is(err, api.ErrNotFound); _, err = cl.FleetCommand(b.Context(), "none", 0) {
		time.Sleep(100 * time.Millisecond)
	}
	b.Run("one", func(b *testing.B) { oneCommand(b, c, cl) })
	b.Run("fleet", func(b *testing.B) { fleetCommand(b, c, cl, 20_000, true) })
	b.Run("away", func(b *testing.B) { fleetCommand(b, c, cl, 100_000, false) })
}

var blink = api.CommandRequest{Name: "blink"}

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
	sent, err := cl.SendFleetCommand(b.Context(), api.FleetCommandRequest{CommandRequest: blink, Targets: targets.Set{IDs: devices}})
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
