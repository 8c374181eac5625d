package broker

import (
	"context"
	"errors"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/mochi-mqtt/server/v2/packets"

	"github.com/sluice-iot/sluice/telemetry"
)

// clerk serves $aws/do/..., answers on /done, and takes $aws/rules/r/... as telemetry.
type clerk struct{ free chan struct{} }

func (clerk) Topic(topic string) (as string, known bool) {
	if as, ok := strings.CutPrefix(topic, "$aws/rules/r/"); ok {
		return as, true
	}
	return "", strings.HasPrefix(topic, "$aws/do/")
}

func (clerk) Filter(filter string) (known, answers bool) {
	return strings.HasPrefix(filter, "$aws/"), strings.HasPrefix(filter, "$aws/do/")
}

func (k clerk) Serve(ctx context.Context, r *Request) error {
	switch string(r.Payload) {
	case "slow":
		select {
		case <-k.free:
		case <-ctx.Done():
		}
	case "refuse":
		return &Refusal{Code: 0x87, Reason: "not you"}
	case "lost":
		return errors.New("no leader")
	}
	if !r.Hears() {
		return &Refusal{Code: 0x83}
	}
	r.Send(r.Topic+"/done", []byte(r.Client.ID+" "+string(r.Payload)))
	return nil
}

func (clerk) Finish(_ string, payload []byte) []byte { return payload }

func (clerk) Partition(string) string { return "" }

// TestARequestIsAnsweredToWhoHasAsked, in order, without a subscription, and acknowledged afterwards.
func TestARequestIsAnsweredToWhoHasAsked(t *testing.T) {
	t.Parallel()
	versions(t, func(t *testing.T, v byte) {
		k := clerk{make(chan struct{})}
		b := start(t, Config{Reserved: k}, newMemory())
		other, _ := dial(t, b, v, "other", connectOptions{})
		if ack := other.subscribe("$aws/do/#", 1); ack.ReasonCodes[0] != 1 {
			t.Fatalf("subscribe: %v", ack.ReasonCodes)
		}
		c, _ := dial(t, b, v, "lamp", connectOptions{keep: true})
		c.publish(pub{topic: "$aws/do/a", payload: "slow", qos: 1, id: 1, retain: true})
		c.publish(pub{topic: "$aws/do/b", payload: "next", qos: 1, id: 2})
		c.ping() // a slow request holds up nothing else
		close(k.free)
		var got []string
		for range 4 {
			switch pk := c.read(); pk.FixedHeader.Type {
			case packets.Publish:
				got = append(got, pk.TopicName+" "+string(pk.Payload))
			case packets.Puback:
				got = append(got, "ack")
				if len(got) < 2 || pk.ReasonCode != 0 {
					t.Errorf("after %v: %s", got, describe(pk))
				}
			}
		}
		answers := slices.DeleteFunc(slices.Clone(got), func(s string) bool { return s == "ack" })
		if !slices.Equal(answers, []string{"$aws/do/a/done lamp slow", "$aws/do/b/done lamp next"}) {
			t.Errorf("got %v", got)
		}
		c.publish(pub{topic: "$aws/do/a", payload: "refuse", qos: 1, id: 3})
		if pk, want := c.expect(packets.Puback, 3), map[byte]byte{4: 0, 5: 0x87}[v]; pk.ReasonCode != want {
			t.Errorf("refused: %s, want %#x", describe(pk), want)
		}
		c.publish(pub{topic: "$aws/none", payload: "x", qos: 1, id: 4})
		if pk, want := c.expect(packets.Puback, 4), map[byte]byte{4: 0, 5: 0x90}[v]; pk.ReasonCode != want {
			t.Errorf("a topic that nobody serves: %s, want %#x", describe(pk), want)
		}
		other.quiet(20 * time.Millisecond)
		late, _ := dial(t, b, v, "late", connectOptions{})
		late.subscribe("$aws/do/#", 1)
		late.quiet(20 * time.Millisecond) // nothing is retained there
		c.publish(pub{topic: "$aws/do/a", payload: "lost", qos: 1, id: 5})
		c.quiet(20 * time.Millisecond) // its outcome is not known
	})
}

// TestNoRequestOvertakesOneThatWillBeSentAgain: else the repeat of the older one would have the last word.
func TestNoRequestOvertakesOneThatWillBeSentAgain(t *testing.T) {
	t.Parallel()
	versions(t, func(t *testing.T, v byte) {
		b := start(t, Config{Reserved: clerk{}}, newMemory())
		c, _ := dial(t, b, v, "lamp", connectOptions{})
		c.publish(pub{topic: "$aws/do/a", payload: "lost"}) // of QoS 0: it does not come again
		c.publish(pub{topic: "$aws/do/a", payload: "first", qos: 1, id: 1})
		if pk := c.read(); string(pk.Payload) != "lamp first" {
			t.Fatalf("got %s", describe(pk))
		}
		c.expect(packets.Puback, 1)
		c.publish(pub{topic: "$aws/do/a", payload: "lost", qos: 1, id: 2})
		c.publish(pub{topic: "$aws/do/a", payload: "newer", qos: 1, id: 3})
		c.publish(pub{topic: "$aws/do/a", payload: "last"})
		if pk := c.read(); string(pk.Payload) != "lamp last" {
			t.Errorf("served behind a request without an outcome: %q", pk.Payload)
		}
	})
}

// waiter serves nothing before its context has ended or it is freed, and tells what became of each request.
type waiter struct {
	clerk
	told chan string
}

func (w waiter) Serve(ctx context.Context, r *Request) error {
	w.told <- "waits"
	select {
	case <-w.free:
		w.told <- "served " + string(r.Payload)
	case <-ctx.Done():
		w.told <- ctx.Err().Error()
	}
	return ctx.Err()
}

// TestARequestThatWaitsEndsWithItsConnection: its client sends it again elsewhere, and then newer ones, which it would undo.
func TestARequestThatWaitsEndsWithItsConnection(t *testing.T) {
	t.Parallel()
	for name, goodbye := range map[string]bool{"lost": false, "after a good-bye": true} {
		t.Run(name, func(t *testing.T) {
			w := waiter{clerk{make(chan struct{})}, make(chan string, 8)}
			c, _ := dial(t, start(t, Config{Reserved: w}, newMemory()), 4, "lamp", connectOptions{})
			c.publish(pub{topic: "$aws/do/a", payload: "first", qos: 1, id: 1})
			<-w.told
			want := context.Canceled.Error()
			if goodbye {
				c.send(packet(0xE0, nil))
				time.AfterFunc(2*abandonedMax, func() { close(w.free) })
				want = "served first"
			}
			c.Close()
			if got := <-w.told; got != want {
				t.Errorf("%s, want %s", got, want)
			}
		})
	}
}

// TestAnswersAreNobodyElsesSubscriptions: neither other nodes nor the shard of the session hear of them.
func TestAnswersAreNobodyElsesSubscriptions(t *testing.T) {
	t.Parallel()
	k := clerk{make(chan struct{})}
	close(k.free)
	b := start(t, Config{Reserved: k}, newMemory())
	c, _ := dial(t, b, 5, "lamp", connectOptions{keep: true, props: []byte{0x11, 0, 0, 0, 60}})
	if ack := c.subscribe("$aws/do/+/done", 1); ack.ReasonCodes[0] != 1 {
		t.Fatalf("subscribe: %v", ack.ReasonCodes)
	}
	if b.cluster.Wanted() {
		t.Error("a subscription to answers was announced")
	}
	if ack := c.subscribe("$share/g/$aws/do/+/done", 1); ack.ReasonCodes[0] != 0x8F {
		t.Errorf("a group may wait for answers to one client: %v", ack.ReasonCodes)
	}
	c.publish(pub{topic: "$aws/do/a", payload: "x", qos: 1, id: 1})
	if pk := c.read(); pk.TopicName != "$aws/do/a/done" {
		t.Errorf("got %s", describe(pk))
	}
	c.expect(packets.Puback, 1)
	c.quiet(20 * time.Millisecond) // the answer came once
	for _, want := range []byte{0, 0x11} {
		c.send(packet(0xA2, appendString([]byte{0, 78, 0}, "$aws/do/+/done")))
		if pk := c.expect(packets.Unsuback, 78); pk.ReasonCodes[0] != want {
			t.Errorf("unsubscribe: %v, want %#x", pk.ReasonCodes, want)
		}
	}
}

// TestTelemetryByWayOfARule is stored as on the topic behind it, and no subscriber sees it.
func TestTelemetryByWayOfARule(t *testing.T) {
	t.Parallel()
	m := newMemory()
	b := start(t, Config{Reserved: clerk{}, Mapper: tele{}}, m)
	reader, _ := dial(t, b, 5, "reader", connectOptions{})
	reader.subscribe("#", 0)
	c, _ := dial(t, b, 5, "lamp", connectOptions{})
	for i, want := range []telemetry.Publish{
		{Topic: "devices/lamp/telemetry", Device: "lamp"}, {Topic: "tele/lamp"}, {Topic: "else", Quarantine: "no telemetry mapping matches topic else"},
	} {
		c.publish(pub{topic: "$aws/rules/r/" + want.Topic, payload: "{}", qos: 1, id: uint16(i + 1), retain: true})
		h := m.next(t)
		if h.Topic != want.Topic || h.Device != want.Device || h.Quarantine != want.Quarantine {
			t.Errorf("ingest got %+v, want %+v", h.Publish, want)
		}
		if want.Quarantine != "" {
			h.decide(telemetry.Result{Quarantined: 1, Reason: want.Quarantine})
		} else {
			h.apply()
		}
		if pk := c.expect(packets.Puback, uint16(i+1)); pk.ReasonCode != 0 {
			t.Errorf("%s: %s", want.Topic, describe(pk))
		}
	}
	reader.quiet(50 * time.Millisecond)
}
