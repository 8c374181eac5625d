package e2e

import (
	"bufio"
	"bytes"
	"fmt"
	"io"
	"net"
	"os"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/eclipse/paho.golang/packets"

	"github.com/sluice-iot/sluice/internal/lib/tcp"
	"github.com/sluice-iot/sluice/internal/testing/testcluster"
)

// A burst is more than a subscriber can take while it is published: pictures, pieces of firmware.
// SLUICE_BURST_BROKERS=HOST:PORT,... sends all of them, also those that take long, to brokers that
// run already.
type burst struct {
	name       string
	messages   int
	bytes      int
	publishers int
	pubQoS     byte
	topic      string // before the number of the message; "burst/" by default

	subQoS  byte
	durable bool
	away    bool          // the subscriber is on another node
	delay   time.Duration // of its line, each way
	rate    int           // of its line, bytes per second
	dead    bool          // beside it is one that reads nothing
	long    bool          // left out by default
}

var bursts = []burst{
	{name: "80 of 100 KB", messages: 80, bytes: 100_000, publishers: 1, pubQoS: 1, subQoS: 1, long: true},
	{name: "80 of 100 KB, durable", messages: 80, bytes: 100_000, publishers: 1, pubQoS: 1, subQoS: 1, durable: true},
	{name: "100 of 400 KB to another node", messages: 100, bytes: 400_000, publishers: 1, pubQoS: 1, subQoS: 1, away: true},
	{name: "100 of 400 KB to another node, durable", messages: 100, bytes: 400_000, publishers: 1, pubQoS: 1, subQoS: 1, away: true, durable: true, long: true},
	{name: "40 pictures of 400 KB, QoS 0", messages: 40, bytes: 400_000, publishers: 1, long: true},
	{name: "40 pictures of 400 KB to another node, QoS 0", messages: 40, bytes: 400_000, publishers: 1, away: true},
	{name: "firmware, 400 blocks of 64 KB, 100 ms", messages: 400, bytes: 64 << 10, publishers: 1, pubQoS: 1, subQoS: 1, delay: 50 * time.Millisecond, rate: 5 << 20, long: true},
	{name: "firmware, 400 blocks of 64 KB, 100 ms, durable", messages: 400, bytes: 64 << 10, publishers: 1, pubQoS: 1, subQoS: 1, away: true, durable: true, delay: 50 * time.Millisecond, rate: 5 << 20, long: true},
	{name: "firmware as commands, 100 ms, durable", messages: 400, bytes: 64 << 10, publishers: 1, pubQoS: 1, topic: "devices/d1/commands/", subQoS: 1, durable: true, delay: 50 * time.Millisecond, rate: 5 << 20, long: true},
	{name: "pictures of 20 cameras, QoS 0, 5 MB/s", messages: 60, bytes: 200_000, publishers: 20, away: true, rate: 5 << 20, long: true},
	{name: "pictures of 20 cameras, 5 MB/s", messages: 100, bytes: 200_000, publishers: 20, pubQoS: 1, subQoS: 1, away: true, rate: 5 << 20, long: true},
	{name: "pictures of 20 cameras, 5 MB/s, durable", messages: 40, bytes: 150_000, publishers: 20, pubQoS: 1, subQoS: 1, away: true, durable: true, rate: 5 << 20},
	{name: "50,000 of 100 B, 100 ms", messages: 50_000, bytes: 100, publishers: 1, pubQoS: 1, subQoS: 1, delay: 50 * time.Millisecond, away: true, long: true},
	{name: "50,000 of 100 B, 100 ms, durable", messages: 50_000, bytes: 100, publishers: 1, pubQoS: 1, subQoS: 1, delay: 50 * time.Millisecond, durable: true, long: true},
	{name: "100 of 400 KB beside a dead one", messages: 100, bytes: 400_000, publishers: 1, pubQoS: 1, subQoS: 1, dead: true, long: true},
	{name: "telemetry, batches, 100 of 300 KB", messages: 100, bytes: 300_000, publishers: 1, pubQoS: 1, topic: "devices/d1/telemetry", subQoS: 1},
}

func TestASubscriberThatReadsGetsEveryMessageOfABurst(t *testing.T) {
	testcluster.Simulate(t, testASubscriberThatReadsGetsEveryMessageOfABurst)
}

func testASubscriberThatReadsGetsEveryMessageOfABurst(t *testing.T) {
	var addrs []string
	if text := os.Getenv("SLUICE_BURST_BROKERS"); text != "" {
		addrs = strings.Split(text, ",")
	} else {
		addrs = mqttAddrs(testcluster.Start(t))
	}
	for _, x := range bursts {
		if x.long && os.Getenv("SLUICE_BURST_BROKERS") == "" {
			continue
		}
		t.Run(x.name, func(t *testing.T) { x.run(t, addrs) })
	}
}

func (x burst) run(t *testing.T, addrs []string) {
	if x.topic == "" {
		x.topic = "burst/"
	}
	filter, at := x.topic+"#", addrs[0]
	if !strings.HasSuffix(x.topic, "/") {
		filter = x.topic
	}
	if x.away {
		at = addrs[1%len(addrs)]
	}
	if x.dead {
		nc, in, _ := hello(t, at, "dead", false)
		subscribeTo(t, nc, in, filter, x.subQoS) // and reads nothing more
	}
	if x.delay > 0 || x.rate > 0 {
		at = line(t, at, x.delay, x.rate)
	}
	nc, in, _ := hello(t, at, "reader", x.durable)
	subscribeTo(t, nc, in, filter, x.subQoS)
	began := time.Now()
	var publishers sync.WaitGroup
	defer publishers.Wait()
	for i := range x.publishers {
		publishers.Go(func() { x.publish(t, addrs[0], i) })
	}
	seen, repeats := map[int]bool{}, 0
	for len(seen) < x.messages {
		if err := nc.SetReadDeadline(time.Now().Add(20 * time.Second)); err != nil {
			t.Fatal(err)
		}
		p, err := packets.ReadPacket(in)
		if err != nil {
			t.Errorf("%d of %d messages, then: %v", len(seen), x.messages, err)
			break
		}
		switch m := p.Content.(type) {
		case *packets.Publish:
			n, err := strconv.Atoi(string(m.Payload[16:24]))
			if err != nil {
				t.Fatal(err)
			}
			if seen[n] {
				repeats++
			}
			seen[n] = true
			if m.QoS == 1 {
				_, _ = (&packets.Puback{PacketID: m.PacketID}).WriteTo(nc)
			}
		case *packets.Disconnect:
			t.Errorf("%d of %d messages, then disconnected: %#x", len(seen), x.messages, m.ReasonCode)
			return
		}
	}
	took := time.Since(began)
	publishers.Wait()
	t.Logf("%d of %d in %.2f s, %d twice", len(seen), x.messages, took.Seconds(), repeats)
	_, _ = (&packets.Disconnect{Properties: &packets.Properties{SessionExpiryInterval: new(uint32)}}).WriteTo(nc)
}

// publish sends a publisher's part of the messages without waiting for answers in between.
func (x burst) publish(t *testing.T, addr string, i int) {
	nc, in, most := hello(t, addr, fmt.Sprint("publisher", i), false)
	defer func() { _ = nc.Close() }()
	if err := nc.SetDeadline(time.Now().Add(time.Minute)); err != nil {
		t.Error(err)
		return
	}
	n, window := 0, make(chan struct{}, most)
	var writer sync.WaitGroup
	defer writer.Wait()
	writer.Go(func() {
		for k := i; k < x.messages; k += x.publishers {
			topic := x.topic
			if strings.HasSuffix(topic, "/") {
				topic += fmt.Sprint(k)
			}
			m := packets.Publish{Topic: topic, QoS: x.pubQoS, PacketID: uint16(k%60_000 + 1), Payload: fmt.Appendf(nil, `{"sensors":{"n":1%07d}}`, k)}
			m.Payload = append(m.Payload, bytes.Repeat([]byte(" "), x.bytes-len(m.Payload))...)
			if x.pubQoS == 0 {
				m.PacketID = 0
			}
			if x.pubQoS > 0 {
				select {
				case window <- struct{}{}:
				case <-time.After(time.Minute):
				}
			}
			if _, err := m.WriteTo(nc); err != nil {
				t.Errorf("publish %d: %v", k, err)
				return
			}
		}
		_, _ = packets.NewControlPacket(packets.PINGREQ).WriteTo(nc)
	})
	for k := i; k < x.messages; k += x.publishers {
		n++
	}
	if x.pubQoS == 0 {
		n = 1 // PINGRESP
	}
	for range n {
		if _, err := packets.ReadPacket(in); err != nil {
			t.Errorf("publisher %d: %v", i, err)
			return
		}
		select {
		case <-window:
		default: // PINGRESP
		}
	}
}

// hello connects, and returns how many publishes the broker takes without having answered.
func hello(t *testing.T, addr, id string, durable bool) (net.Conn, *bufio.Reader, int) {
	t.Helper()
	nc, err := tcp.Dial(t.Context(), nil, addr)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = nc.Close() })
	c := packets.Connect{ProtocolName: "MQTT", ProtocolVersion: 5, ClientID: id, CleanStart: true, Properties: &packets.Properties{}}
	if durable {
		expiry := uint32(300)
		c.Properties.SessionExpiryInterval = &expiry
	}
	if _, err := c.WriteTo(nc); err != nil {
		t.Fatal(err)
	}
	in := bufio.NewReader(nc)
	p, err := packets.ReadPacket(in)
	if err != nil {
		t.Fatalf("CONNECT of %s: %v", id, err)
	}
	ack, ok := p.Content.(*packets.Connack)
	if !ok || ack.ReasonCode != 0 {
		t.Fatalf("%s is answered %v", id, p)
	}
	if most := ack.Properties.ReceiveMaximum; most != nil {
		return nc, in, int(*most)
	}
	return nc, in, 1000
}

func subscribeTo(t *testing.T, nc net.Conn, in *bufio.Reader, filter string, qos byte) {
	t.Helper()
	s := packets.Subscribe{PacketID: 1, Properties: &packets.Properties{}, Subscriptions: []packets.SubOptions{{Topic: filter, QoS: qos}}}
	if _, err := s.WriteTo(nc); err != nil {
		t.Fatal(err)
	}
	if p, err := packets.ReadPacket(in); err != nil || p.Type != packets.SUBACK {
		t.Fatalf("SUBSCRIBE is answered %v (%v)", p, err)
	}
}

// line is a slow way to addr, one connection long: what comes from there takes a while, and no
// more than rate bytes per second.
func line(t *testing.T, addr string, delay time.Duration, rate int) string {
	t.Helper()
	l, err := tcp.Listen("127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = l.Close() })
	go func() {
		near, err := l.Accept()
		if err != nil {
			return
		}
		far, err := tcp.Dial(t.Context(), nil, addr)
		if err != nil {
			t.Error(err)
			return
		}
		go carry(far, near, delay, 0)
		carry(near, far, delay, rate)
	}()
	return l.Addr().String()
}

// carry copies with a delay. The line holds 1 MiB.
func carry(to, from net.Conn, delay time.Duration, rate int) {
	type part struct {
		b   []byte
		due time.Time
	}
	parts := make(chan part, 64)
	go func() {
		defer close(parts)
		free := time.Now()
		for {
			b := make([]byte, 16<<10)
			n, err := from.Read(b)
			if now := time.Now(); free.Before(now) {
				free = now
			}
			if rate > 0 {
				free = free.Add(time.Duration(n) * time.Second / time.Duration(rate))
			}
			parts <- part{b[:n], free.Add(delay)}
			if err != nil {
				return
			}
		}
	}()
	for p := range parts {
		time.Sleep(time.Until(p.due))
		if _, err := to.Write(p.b); err != nil {
			_ = from.Close()
			_, _ = io.Copy(io.Discard, from)
		}
	}
	_ = to.Close()
}
