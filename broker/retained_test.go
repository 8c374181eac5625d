package broker

import (
	"context"
	"fmt"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/mochi-mqtt/server/v2/packets"

	"github.com/sluice-iot/sluice/shard/device/session"
)

// retain puts messages into the shards without a client.
func retain(t testing.TB, b *Broker, n int, topic func(int) string, payload []byte) {
	t.Helper()
	done := make(chan error, n)
	for i := range n {
		b.cluster.Publish(&session.Message{Topic: topic(i), Payload: payload, QoS: 2, Retain: true}, session.Key{}, func(err error) { done <- err })
		if i%10 == 9 || i == n-1 { // less than a lane holds
			for range i%10 + 1 {
				if err := <-done; err != nil {
					t.Fatal(err)
				}
			}
		}
	}
}

// take answers a message as its quality of service wants.
func (c *client) take(pk packets.Packet) {
	c.t.Helper()
	switch pk.FixedHeader.Qos {
	case 1:
		c.ack(packets.Puback, pk.PacketID)
	case 2:
		c.ack(packets.Pubrec, pk.PacketID)
	}
}

// next is the next message; exchanges of QoS 2 end on the way.
func (c *client) next() packets.Packet {
	c.t.Helper()
	for {
		switch pk := c.read(); pk.FixedHeader.Type {
		case packets.Publish:
			return pk
		case packets.Pubrel:
			c.ack(packets.Pubcomp, pk.PacketID)
		default:
			c.t.Fatalf("got %s, want a message", describe(pk))
		}
	}
}

var expires = []byte{packets.PropSessionExpiryInterval, 0, 0, 0, 60}

func TestASubscriptionBringsEveryRetainedMessageOnce(t *testing.T) {
	t.Parallel()
	b := start(t, Config{}, newMemory())
	retain(t, b, 5000, func(i int) string { return fmt.Sprintf("config/%d", i) }, make([]byte, 700))
	retain(t, b, 20, func(i int) string { return fmt.Sprintf("picture/%d", i) }, make([]byte, 400_000))
	for prefix, want := range map[string]int{"config": 5000, "picture": 20} {
		for _, keep := range []bool{false, true} {
			for qos := range byte(3) {
				t.Run(fmt.Sprintf("%s, durable %v, QoS %d", prefix, keep, qos), func(t *testing.T) {
					o := connectOptions{keep: keep}
					if keep {
						o.props = expires
					}
					c, _ := dial(t, b, 5, "reader", o)
					c.subscribe(prefix+"/#", qos)
					seen := map[string]bool{}
					for len(seen) < want {
						pk := c.next()
						if seen[pk.TopicName] || !pk.FixedHeader.Retain || pk.FixedHeader.Qos != qos {
							t.Fatalf("after %d messages: %s, QoS %d", len(seen), describe(pk), pk.FixedHeader.Qos)
						}
						seen[pk.TopicName] = true
						c.take(pk)
					}
					c.send(packet(0xA2, append([]byte{0, 9, 0}, appendString(nil, prefix+"/#")...)))
					for pk := c.read(); pk.FixedHeader.Type != packets.Unsuback; pk = c.read() {
						if pk.FixedHeader.Type != packets.Pubrel {
							t.Fatalf("behind the last message: %s", describe(pk))
						}
						c.ack(packets.Pubcomp, pk.PacketID)
					}
					c.send([]byte{0xE0, 0})
					c.closed(0)
					eventually(t, "no feed is left", func() bool { return b.feeds.Load() == 0 })
				})
			}
		}
	}
}

// TestNoRetainedMessageFollowsANewerOne changes all topics while a slow client reads them.
func TestNoRetainedMessageFollowsANewerOne(t *testing.T) {
	t.Parallel()
	const topics, rounds = 300, 20
	b := start(t, Config{QueueMax: 2 * topics * rounds, QueueBytesMax: 64 << 20, OutBytesMax: 64 << 20}, newMemory())
	topic := func(i int) string { return fmt.Sprintf("lamp/%d", i) }
	for name, o := range map[string]connectOptions{"clean": {}, "durable": {keep: true, props: expires}} {
		for qos := range byte(2) {
			t.Run(fmt.Sprintf("%s, QoS %d", name, qos), func(t *testing.T) {
				retain(t, b, topics, topic, append([]byte("0 "), make([]byte, 4000)...))
				c, _ := dial(t, b, 5, "watcher", o)
				c.subscribe("lamp/#", qos)
				var publisher sync.WaitGroup
				defer publisher.Wait()
				publisher.Go(func() {
					for round := range rounds {
						for i := range topics {
							m := &session.Message{Topic: topic(i), Payload: []byte(strconv.Itoa(round+1) + " "), QoS: 1, Retain: true}
							b.cluster.Publish(m, session.Key{}, func(error) {})
						}
						time.Sleep(5 * time.Millisecond)
					}
				})
				live, last := map[string]int{}, map[string]int{}
				for over := 0; over < topics; {
					pk := c.next()
					c.take(pk)
					number, _, _ := strings.Cut(string(pk.Payload), " ")
					n, err := strconv.Atoi(number)
					if err != nil {
						t.Fatal(err)
					}
					switch before := live[pk.TopicName]; {
					case pk.FixedHeader.Retain && n < before:
						t.Fatalf("%s: retained %d behind live %d", pk.TopicName, n, before)
					case !pk.FixedHeader.Retain && n <= before:
						t.Fatalf("%s: live %d behind %d", pk.TopicName, n, before)
					case !pk.FixedHeader.Retain:
						live[pk.TopicName] = n
					}
					if n == rounds && last[pk.TopicName] < n {
						over++
					}
					last[pk.TopicName] = n
				}
				c.send([]byte{0xE0, 0})
				c.closed(0)
			})
		}
	}
}

// TestWhoReadsNothingHoldsLittle: of 60 MB that are retained, a client that does not read has
// some in its buffers, and live messages still find room there.
func TestWhoReadsNothingHoldsLittle(t *testing.T) {
	t.Parallel()
	b := start(t, Config{}, newMemory())
	retain(t, b, 150, func(i int) string { return fmt.Sprintf("picture/%d", i) }, make([]byte, 400_000))
	for qos := range byte(2) {
		c, _ := dial(t, b, 4, fmt.Sprint("sleeper", qos), connectOptions{})
		c.subscribe("#", qos)
		server := connOf(t, b, fmt.Sprint("sleeper", qos))
		held := func() int {
			server.mu.Lock()
			defer server.mu.Unlock()
			return server.out.pending()
		}
		for range 100 {
			if n := held(); n > 2*aheadBytesMax+400_000 {
				t.Fatalf("%d bytes wait for a client that does not read", n)
			}
			time.Sleep(time.Millisecond)
		}
		b.cluster.Publish(&session.Message{Topic: "alarm", Payload: []byte("fire")}, session.Key{}, func(error) {})
		for pk := c.next(); string(pk.Payload) != "fire"; pk = c.next() {
			c.take(pk)
		}
		if err := c.Close(); err != nil {
			t.Fatal(err)
		}
	}
}

// late is a cluster whose shards take a moment to say what is retained.
type late struct{ Cluster }

func (l late) Retained(ctx context.Context, c *session.Cursor) ([]*session.Message, error) {
	time.Sleep(20 * time.Millisecond)
	return l.Cluster.Retained(ctx, c)
}

// TestAPingIsAnsweredBehindWhatIsRetained: by the answer, a program knows what there is.
func TestAPingIsAnsweredBehindWhatIsRetained(t *testing.T) {
	t.Parallel()
	b := startWith(t, Config{}, newMemory(), func(c Cluster) Cluster { return late{c} })
	retain(t, b, 100, func(i int) string { return fmt.Sprintf("state/%d", i) }, []byte("on"))
	for name, o := range map[string]connectOptions{"clean": {}, "durable": {keep: true, props: expires}} {
		for qos := range byte(3) {
			t.Run(fmt.Sprintf("%s, QoS %d", name, qos), func(t *testing.T) {
				c, _ := dial(t, b, 5, fmt.Sprint(name, qos), o)
				subscribe := packet(0x82, append(appendString([]byte{0, 1, 0}, "state/+"), qos))
				c.send(append(subscribe, 0xC0, 0))
				c.expect(packets.Suback, 1)
				for i := range 100 {
					if pk := c.read(); pk.FixedHeader.Type != packets.Publish {
						t.Fatalf("behind %d of 100 messages: %s", i, describe(pk))
					}
				}
				c.expect(packets.Pingresp, 0)
			})
		}
	}
}
