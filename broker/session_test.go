package broker

import (
	"context"
	"fmt"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/mochi-mqtt/server/v2/packets"

	"github.com/sluice-iot/sluice/broker/pubsub"
	"github.com/sluice-iot/sluice/internal/auth"
	"github.com/sluice-iot/sluice/shard/device/session"
	"github.com/sluice-iot/sluice/telemetry"
)

func TestTakeOverClosesTheOlderConnection(t *testing.T) {
	t.Parallel()
	versions(t, func(t *testing.T, v byte) {
		m := newMemory()
		b := start(t, Config{}, m)
		old, _ := dial(t, b, v, "c1", connectOptions{})
		old.publish(pub{topic: topic1, qos: 1, id: 1})
		h := m.next(t)
		c, _ := dial(t, b, v, "c1", connectOptions{})
		if v == 5 {
			old.closed(0x8E)
		} else {
			old.closed(0)
		}
		h.apply() // of the old connection: nobody is told
		c.ping()
		c.publish(pub{topic: topic1, qos: 1, id: 1, dup: true})
		m.next(t).apply()
		c.expect(packets.Puback, 1)
		eventually(t, "one connection", func() bool { s := b.Stats(); return s.Connections == 1 && s.Sessions == 1 })
	})
}

func TestConcurrentTakeOversLeaveOneConnection(t *testing.T) {
	t.Parallel()
	b := start(t, Config{}, newMemory())
	const n = 30
	done := make(chan struct{}, n)
	for range n {
		go func() {
			defer func() { done <- struct{}{} }()
			c := dialRaw(t, b)
			c.v = 4
			_, _ = c.Write(connectPacket(4, "same", connectOptions{})) // a connection may be replaced at any moment
			_, _ = c.tryRead(5 * time.Second)
		}()
	}
	for range n {
		<-done
	}
	eventually(t, "one connection", func() bool { s := b.Stats(); return s.Connections == 1 && s.Sessions == 1 })
	c, _ := dial(t, b, 4, "same", connectOptions{})
	c.subscribe("x", 0)
	c.publish(pub{topic: "x", payload: "here"})
	c.expect(packets.Publish, 0)
}

func TestPersistentSessionResumesInOrder(t *testing.T) {
	t.Parallel()
	versions(t, func(t *testing.T, v byte) {
		b := start(t, Config{}, newMemory())
		o := connectOptions{keep: true, props: []byte{packets.PropSessionExpiryInterval, 0, 0, 1, 0}}
		sub, ack := dial(t, b, v, "sub", o)
		if ack.SessionPresent {
			t.Fatal("session present at the first connect")
		}
		sub.subscribe("cmd/#", 2)
		c, _ := dial(t, b, v, "c1", connectOptions{})
		publish := func(from, to uint16) {
			for i := from; i <= to; i++ {
				c.publish(pub{topic: "cmd/x", payload: fmt.Sprint(i), qos: 1 + byte(i%2), id: i})
				if i%2 == 0 {
					c.expect(packets.Puback, i)
				} else {
					c.expect(packets.Pubrec, i)
					c.ack(packets.Pubrel, i)
					c.expect(packets.Pubcomp, i)
				}
			}
		}
		publish(1, 4)
		for i := range uint16(4) {
			sub.expect(packets.Publish, i+1)
		}
		sub.ack(packets.Pubrec, 1) // QoS 2 released, never completed
		sub.expect(packets.Pubrel, 1)
		sub.ack(packets.Puback, 2) // done
		sub.ping()
		sub.Close()
		eventually(t, "the subscriber is away", func() bool { return b.Stats().Connections == 1 })
		publish(5, 7)
		sub, ack = dial(t, b, v, "sub", o)
		if !ack.SessionPresent {
			t.Fatal("session not present")
		}
		sub.expect(packets.Pubrel, 1)
		for i := uint16(3); i <= 7; i++ {
			pk := sub.read()
			if pk.FixedHeader.Type != packets.Publish || string(pk.Payload) != fmt.Sprint(i) || pk.FixedHeader.Dup != (i <= 4) {
				t.Fatalf("got %s dup %v, want message %d", describe(pk), pk.FixedHeader.Dup, i)
			}
		}
		sub.ack(packets.Pubcomp, 1)
		sub.ping()
		clean, ack := dial(t, b, v, "sub", connectOptions{})
		if ack.SessionPresent {
			t.Fatal("session present after a clean start")
		}
		clean.quiet(20 * time.Millisecond)
		if n := b.Stats().Subscriptions; n != 0 {
			t.Fatalf("%d subscriptions left", n)
		}
	})
}

func TestQoS2StateOfThePublisherSurvivesReconnect(t *testing.T) {
	t.Parallel()
	m := newMemory()
	b := start(t, Config{}, m)
	c, _ := dial(t, b, 4, "c1", connectOptions{keep: true})
	c.publish(pub{topic: topic1, qos: 2, id: 5})
	m.next(t).apply()
	c.expect(packets.Pubrec, 5)
	c.Close()
	c, ack := dial(t, b, 4, "c1", connectOptions{keep: true})
	if !ack.SessionPresent {
		t.Fatal("session not present")
	}
	c.publish(pub{topic: topic1, qos: 2, id: 5})
	c.expect(packets.Pubrec, 5)
	c.ack(packets.Pubrel, 5)
	c.expect(packets.Pubcomp, 5)
	if n := m.count(); n != 1 {
		t.Fatalf("the ingest path got the message %d times", n)
	}
}

// TestARepeatOfQoS2IsNotRefusedForALimit: its first transmission may have been stored, and
// after a refusal the client would send it as another message.
func TestARepeatOfQoS2IsNotRefusedForALimit(t *testing.T) {
	t.Parallel()
	m := newMemory()
	b := start(t, Config{Limits: Limits{Identity: 0.001}}, m)
	o := connectOptions{keep: true, props: []byte{packets.PropSessionExpiryInterval, 0, 0, 0, 60}}
	p := pub{topic: topic1, payload: "{}", qos: 2, id: 5}
	c, _ := dial(t, b, 5, "c1", o)
	c.publish(p) // the bucket holds one
	first := m.next(t)
	c.Close()
	c, _ = dial(t, b, 5, "c1", o)
	c.publish(p)
	m.next(t).decide(telemetry.Result{Refused: 1, Refusal: telemetry.RefusalQuota})
	first.apply()
	c.ping() // and no PUBREC
	c.Close()
	c, _ = dial(t, b, 5, "c1", o)
	c.publish(p)
	m.next(t).decide(telemetry.Result{Duplicate: 1})
	if got := c.expect(packets.Pubrec, 5); got.ReasonCode != 0 {
		t.Fatalf("got %s", describe(got))
	}
	p.id = 6
	c.publish(p)
	if got := c.expect(packets.Pubrec, 6); got.ReasonCode != packets.ErrQuotaExceeded.Code {
		t.Fatalf("got %s, want the next message refused", describe(got))
	}
}

func TestAMessageOfQoS2IsDeliveredOnceAcrossReconnects(t *testing.T) {
	t.Parallel()
	b := start(t, Config{}, newMemory())
	sub, _ := dial(t, b, 4, "sub", connectOptions{})
	sub.subscribe("cmd", 2)
	c, _ := dial(t, b, 4, "c1", connectOptions{keep: true})
	c.publish(pub{topic: "cmd", payload: "one", qos: 2, id: 5})
	c.expect(packets.Pubrec, 5)
	c.Close()
	c, _ = dial(t, b, 4, "c1", connectOptions{keep: true})
	c.publish(pub{topic: "cmd", payload: "one", qos: 2, id: 5, dup: true})
	c.expect(packets.Pubrec, 5)
	c.ack(packets.Pubrel, 5)
	c.expect(packets.Pubcomp, 5)
	for _, want := range []string{"one", "two"} {
		pk := sub.read()
		if string(pk.Payload) != want {
			t.Fatalf("got %s, want %s", describe(pk), want)
		}
		sub.ack(packets.Pubrec, pk.PacketID)
		sub.expect(packets.Pubrel, pk.PacketID)
		sub.ack(packets.Pubcomp, pk.PacketID)
		if want == "one" {
			c.publish(pub{topic: "cmd", payload: "two", qos: 2, id: 5})
			c.expect(packets.Pubrec, 5)
		}
	}
}

func TestTelemetryOfQoS2ReachesSubscribersOnceAcrossReconnects(t *testing.T) {
	t.Parallel()
	m := newMemory()
	b := start(t, Config{}, m)
	sub, _ := dial(t, b, 4, "sub", connectOptions{})
	sub.subscribe("devices/+/telemetry", 0)
	kept, _ := dial(t, b, 4, "kept", connectOptions{keep: true})
	kept.subscribe("devices/+/telemetry", 1)
	p := pub{topic: topic1, payload: `{"n":1}`, qos: 2, id: 5}
	c, _ := dial(t, b, 4, "c1", connectOptions{keep: true})
	c.publish(p)
	first := m.next(t)
	c.Close()
	c, _ = dial(t, b, 4, "c1", connectOptions{keep: true})
	p.dup = true
	c.publish(p)
	first.apply()
	m.next(t).decide(telemetry.Result{Duplicate: 1})
	c.expect(packets.Pubrec, 5)
	c.ack(packets.Pubrel, 5)
	c.expect(packets.Pubcomp, 5)
	c.publish(pub{topic: topic1, payload: `{"n":2}`, qos: 2, id: 5}) // the id is free again
	m.next(t).apply()
	c.expect(packets.Pubrec, 5)
	for _, want := range []string{`{"n":1}`, `{"n":2}`} {
		sub.expectPayload(want)
		kept.ack(packets.Puback, kept.expectPayload(want).PacketID)
	}
	sub.ping() // and nothing more
	kept.ping()
}

// TestTelemetryOfQoS2HasItsNumberUntilItsRelease: the ingest path recognises a repeat whether
// it is marked or not, and the next message under the packet id is none, whatever it says.
func TestTelemetryOfQoS2HasItsNumberUntilItsRelease(t *testing.T) {
	t.Parallel()
	m := newMemory()
	b := start(t, Config{}, m)
	p := pub{topic: topic1, payload: `{"n":1}`, qos: 2, id: 5}
	var c *client
	connect := func(keep bool) { c, _ = dial(t, b, 4, "c1", connectOptions{keep: keep}) }
	send := func(marked bool) *held {
		p.dup = marked
		c.publish(p)
		return m.next(t)
	}
	connect(true)
	first := send(false)
	if first.Number == 0 || first.Dup {
		t.Fatalf("the first time it has number %d, repeat %v", first.Number, first.Dup)
	}
	sent := []*held{first}
	for _, marked := range []bool{false, true} {
		c.Close()
		connect(true)
		again := send(marked)
		if again.Number != first.Number || !again.Dup {
			t.Errorf("the repeat, marked %v, has number %d, repeat %v, want %d, true", marked, again.Number, again.Dup, first.Number)
		}
		sent = append(sent, again)
	}
	for _, h := range sent {
		h.apply()
	}
	c.expect(packets.Pubrec, 5)
	c.ack(packets.Pubrel, 5)
	c.expect(packets.Pubcomp, 5)
	second := send(true) // its first transmission was lost on the way
	second.apply()
	c.expect(packets.Pubrec, 5)
	if second.Number == 0 || second.Number == first.Number || second.Dup {
		t.Fatalf("the next one has number %d, repeat %v, the first had %d", second.Number, second.Dup, first.Number)
	}
	c.Close()
	connect(false)
	connect(true) // all exchanges ended with the session
	third := send(false)
	third.apply()
	if third.Number == second.Number || third.Dup {
		t.Fatalf("after a clean start it has number %d, repeat %v, before it was %d", third.Number, third.Dup, second.Number)
	}
}

// TestARefusalEndsTheExchangeOfAnEarlierConnection: PUBREC with an error frees the packet id,
// and what comes under it next is another message.
func TestARefusalEndsTheExchangeOfAnEarlierConnection(t *testing.T) {
	t.Parallel()
	m := newMemory()
	rule := &changingRule{}
	b := start(t, Config{Authorizer: rule}, m)
	sub, _ := dial(t, b, 4, "sub", connectOptions{})
	sub.subscribe("cmd", 0)
	keep := connectOptions{keep: true, props: []byte{packets.PropSessionExpiryInterval, 0, 0, 0, 60}}
	c, _ := dial(t, b, 5, "c1", keep)
	refused := func(code byte) {
		t.Helper()
		if got := c.expect(packets.Pubrec, 5); got.ReasonCode != code {
			t.Fatalf("got %s, want %#x", describe(got), code)
		}
	}
	p := pub{topic: "cmd", payload: "one", qos: 2, id: 5}
	c.publish(p)
	refused(0)
	sub.expectPayload("one")
	c.Close()
	c, _ = dial(t, b, 5, "c1", keep)
	rule.denies.Store(true)
	c.publish(p)
	refused(0x87)
	rule.denies.Store(false)
	p.payload = "two"
	c.publish(p)
	refused(0)
	sub.expectPayload("two")
	c.ack(packets.Pubrel, 5)
	c.expect(packets.Pubcomp, 5)

	p = pub{topic: topic1, payload: "garbage", qos: 2, id: 5}
	numbers := map[uint64]bool{}
	for range 2 {
		c.publish(p)
		h := m.next(t)
		numbers[h.Number] = true
		h.decide(telemetry.Result{Quarantined: 1})
		refused(0x99)
	}
	if len(numbers) != 2 {
		t.Fatalf("two messages have the numbers %v", numbers)
	}
}

// changingRule lets clients publish, or not.
type changingRule struct{ denies atomic.Bool }

func (r *changingRule) Open(context.Context, auth.Client) (Rights, error) { return rule(r.allow), nil }

func (r *changingRule) allow(a auth.Action, _ string) bool {
	return a != auth.Publish || !r.denies.Load()
}

func TestAPublishThatWasAnsweredIsAnsweredAgain(t *testing.T) {
	t.Parallel()
	b := start(t, Config{}, newMemory())
	sub, _ := dial(t, b, 4, "sub", connectOptions{})
	sub.subscribe("cmd", 0)
	c, _ := dial(t, b, 4, "c1", connectOptions{})
	p := pub{topic: "cmd", payload: "one", qos: 2, id: 5}
	for range 2 {
		c.publish(p)
		c.expect(packets.Pubrec, 5)
	}
	c.ack(packets.Pubrel, 5)
	c.expect(packets.Pubcomp, 5)
	sub.expectPayload("one")
	sub.ping()
}

// TestAnExchangeThatCannotEndIsReleasedAgain: too much waits for the shard, so the client does
// not get its PUBCOMP, and would wait for it for ever.
func TestAnExchangeThatCannotEndIsReleasedAgain(t *testing.T) {
	t.Parallel()
	busy := &busyShard{}
	b := startWith(t, Config{}, newMemory(), func(c Cluster) Cluster { busy.Cluster = c; return busy })
	o := connectOptions{keep: true, props: []byte{packets.PropSessionExpiryInterval, 0, 0, 0, 60}}
	c, _ := dial(t, b, 5, "c1", o)
	c.publish(pub{topic: "cmd", payload: "one", qos: 2, id: 5})
	c.expect(packets.Pubrec, 5)
	busy.is.Store(true)
	c.ack(packets.Pubrel, 5)
	c.closed(packets.ErrServerBusy.Code)
	busy.is.Store(false)
	c, _ = dial(t, b, 5, "c1", o)
	c.ack(packets.Pubrel, 5)
	if got := c.expect(packets.Pubcomp, 5); got.ReasonCode != 0 {
		t.Fatalf("got %s", describe(got))
	}
}

// TestAClientThatIsGivenUpWhileItConnectsIsAttached: its session was taken, and before the answer
// was here, the shard has given up the connections of this process.
func TestAClientThatIsGivenUpWhileItConnectsIsAttached(t *testing.T) {
	t.Parallel()
	late := &lateAnswer{attached: make(chan string, 1)}
	b := startWith(t, Config{}, newMemory(), func(c Cluster) Cluster { late.Cluster = c; return late })
	late.b = b
	dial(t, b, 4, "c1", connectOptions{keep: true})
	select {
	case got := <-late.attached:
		if got != "c1" {
			t.Errorf("%s was attached", got)
		}
	case <-time.After(20 * time.Second):
		t.Error("it was not attached")
	}
}

// lateAnswer is a cluster that gives up the process between a CONNECT and its answer.
type lateAnswer struct {
	Cluster
	b        *Broker
	attached chan string
}

func (l *lateAnswer) Connect(ctx context.Context, c session.Connect, late func(session.Connected, error)) (session.Connected, error) {
	got, err := l.Cluster.Connect(ctx, c, late)
	l.b.Recheck(l.ShardOf(c.Client))
	return got, err
}

func (l *lateAnswer) Attach(ref session.Ref) { l.attached <- ref.Client }

// busyShard is a cluster in which too much waits for the shard of every session, or not.
type busyShard struct {
	Cluster
	is atomic.Bool
}

func (s *busyShard) Forget(ref session.Ref, id uint16, done func(error)) {
	if s.is.Load() {
		done(pubsub.ErrBusy)
		return
	}
	s.Cluster.Forget(ref, id, done)
}

func TestSessionExpires(t *testing.T) {
	t.Parallel()
	b := start(t, Config{SessionExpiryMax: 3 * time.Second}, newMemory())
	c, _ := dial(t, b, 4, "c1", connectOptions{keep: true})
	c.subscribe("cmd", 1)
	c.Close()
	eventually(t, "the client is away", func() bool { return b.Stats().Connections == 0 })
	c, ack := dial(t, b, 4, "c1", connectOptions{keep: true})
	if !ack.SessionPresent {
		t.Fatal("the session was not kept")
	}
	c.Close()
	time.Sleep(4 * time.Second) // longer than it lives
	if _, ack := dial(t, b, 4, "c1", connectOptions{keep: true}); ack.SessionPresent {
		t.Fatal("an expired session is present")
	}
}

func TestQueueOfAnAbsentSubscriberIsBounded(t *testing.T) {
	t.Parallel()
	b := start(t, Config{QueueMax: 3}, newMemory())
	o := connectOptions{keep: true}
	sub, _ := dial(t, b, 4, "sub", o)
	sub.subscribe("cmd", 1)
	sub.Close()
	c, _ := dial(t, b, 4, "c1", connectOptions{})
	for i := range uint16(5) {
		c.publish(pub{topic: "cmd", payload: fmt.Sprint(i), qos: 1, id: i + 1})
		c.expect(packets.Puback, i+1)
	}
	sub, _ = dial(t, b, 4, "sub", o)
	for i := range 3 {
		if pk := sub.read(); string(pk.Payload) != fmt.Sprint(i) {
			t.Fatalf("got %s, want %d", describe(pk), i)
		}
	}
	sub.ping()
	sub.quiet(20 * time.Millisecond)
}

func TestWillIsSentOnlyWithoutGoodbye(t *testing.T) {
	t.Parallel()
	versions(t, func(t *testing.T, v byte) {
		m := newMemory()
		b := start(t, Config{}, m)
		sub, _ := dial(t, b, v, "sub", connectOptions{})
		sub.subscribe("status/#", 1)
		will := &packets.Packet{TopicName: "status/c1", Payload: []byte("gone"), FixedHeader: packets.FixedHeader{Qos: 1}}
		c, _ := dial(t, b, v, "c1", connectOptions{will: will})
		c.send([]byte{0xE0, 0})
		c.closed(0)
		sub.quiet(20 * time.Millisecond)
		c, _ = dial(t, b, v, "c1", connectOptions{will: will})
		c.Close()
		if pk := sub.read(); pk.TopicName != "status/c1" || string(pk.Payload) != "gone" {
			t.Fatalf("got %s", describe(pk))
		}
		will.TopicName = "devices/c1/telemetry"
		c, _ = dial(t, b, v, "c1", connectOptions{will: will})
		c.Close()
		if h := m.next(t); h.Device != "c1" || string(h.Payload) != "gone" || h.Client != "c1" || h.PacketID != 0 {
			t.Fatalf("ingest got %+v", h.Publish)
		} else {
			h.apply()
		}
	})
}

func TestWillDelayIsCancelledByReconnect(t *testing.T) {
	t.Parallel()
	b := start(t, Config{}, newMemory())
	sub, _ := dial(t, b, 5, "sub", connectOptions{})
	sub.subscribe("status", 0)
	o := connectOptions{keep: true, props: []byte{packets.PropSessionExpiryInterval, 0, 0, 0, 60},
		will: &packets.Packet{TopicName: "status", Payload: []byte("gone")}, willProps: []byte{packets.PropWillDelayInterval, 0, 0, 0, 1}}
	c, _ := dial(t, b, 5, "c1", o)
	c.Close()
	eventually(t, "the client is away", func() bool { return b.Stats().Connections == 1 })
	c, _ = dial(t, b, 5, "c1", o)
	sub.quiet(1200 * time.Millisecond)
	c.Close()
	left := time.Now()
	if pk := sub.read(); string(pk.Payload) != "gone" || time.Since(left) < 900*time.Millisecond {
		t.Fatalf("got %s after %v, want the will after 1s", describe(pk), time.Since(left))
	}
}

func TestCloseWaitsForEverything(t *testing.T) {
	t.Parallel()
	m := newMemory()
	b := start(t, Config{}, m)
	c, _ := dial(t, b, 5, "c1", connectOptions{})
	c.publish(pub{topic: topic1, qos: 1, id: 1})
	h := m.next(t)
	if err := b.Close(); err != nil {
		t.Fatal(err)
	}
	c.closed(0x8B)
	h.apply()
	if err := b.Start(context.Background()); err == nil {
		t.Fatal("a closed broker starts")
	}
}

func TestCloseDoesNotWaitForADeafClient(t *testing.T) {
	t.Parallel()
	b := start(t, Config{OutBytesMax: 16 << 20, WriteTimeout: time.Hour}, newMemory())
	sub, _ := dial(t, b, 4, "sub", connectOptions{})
	sub.subscribe("x", 0)
	c, _ := dial(t, b, 4, "c1", connectOptions{})
	for i := range uint16(30) { // more than the sockets hold
		c.publish(pub{topic: "x", payload: strings.Repeat("x", 500_000), qos: 1, id: i + 1})
		c.expect(packets.Puback, i+1)
	}
	began := time.Now()
	if err := b.Close(); err != nil {
		t.Fatal(err)
	}
	if d := time.Since(began); d > 4*time.Second {
		t.Fatalf("Close took %v", d)
	}
}

func TestCloseInterruptsAuthentication(t *testing.T) {
	t.Parallel()
	waiting := make(chan struct{})
	b := start(t, Config{Authenticator: slowAuth(waiting), ConnectTimeout: time.Hour}, newMemory())
	c := dialRaw(t, b)
	c.send(connectPacket(4, "c1", connectOptions{}))
	<-waiting
	if err := b.Close(); err != nil {
		t.Fatal(err)
	}
}

type slowAuth chan struct{}

func (a slowAuth) Authenticate(ctx context.Context, _ Credentials) (Identity, error) {
	close(a)
	<-ctx.Done()
	return Identity{}, ctx.Err()
}

func TestTakeOverEndsAConnectionThatIsNotAttachedYet(t *testing.T) {
	t.Parallel()
	b := start(t, Config{}, newMemory())
	client, _ := dial(t, b, 4, "same", connectOptions{})
	client.ping()
	s := b.sessions.get("same")
	s.mu.Lock()
	c := s.conn
	s.conn = nil // as between the CONNACK and begin
	s.mu.Unlock()
	dial(t, b, 4, "same", connectOptions{})
	s.begin(c.b, c)
	eventually(t, "one connection", func() bool { return b.Stats().Connections == 1 })
}
