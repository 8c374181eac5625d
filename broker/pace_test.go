package broker

import (
	"bytes"
	"fmt"
	"log/slog"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/mochi-mqtt/server/v2/packets"

	"github.com/sluice-iot/sluice/shard/device/session"
)

// TestWhoReadsSlowlyGetsEverything publishes far more than may wait for a subscriber, and faster
// than it reads.
func TestWhoReadsSlowlyGetsEverything(t *testing.T) {
	t.Parallel()
	const messages = 200
	payload := strings.Repeat("x", 50_000)
	for name, o := range map[string]connectOptions{"clean": {}, "durable": {keep: true, props: expires}} {
		for qos := range byte(2) {
			t.Run(fmt.Sprintf("%s, QoS %d", name, qos), func(t *testing.T) {
				b := start(t, Config{QueueBytesMax: 3 << 20, OutBytesMax: 1 << 20}, newMemory())
				b.pool.max = 0
				sub, _ := dial(t, b, 5, "sub", o)
				sub.subscribe("blocks/#", qos)
				c, _ := dial(t, b, 4, "c1", connectOptions{})
				var publisher sync.WaitGroup
				defer publisher.Wait()
				publisher.Go(func() {
					for i := range uint16(messages) {
						c.publish(pub{topic: fmt.Sprint("blocks/", i), payload: payload, qos: qos, id: qos16(qos, i+1)})
					}
				})
				for i := range messages {
					pk := sub.next()
					if want := fmt.Sprint("blocks/", i); pk.TopicName != want {
						t.Fatalf("got %s, want %s", pk.TopicName, want)
					}
					time.Sleep(2 * time.Millisecond)
					sub.take(pk)
				}
			})
		}
	}
}

func qos16(qos byte, id uint16) uint16 {
	if qos == 0 {
		return 0
	}
	return id
}

// TestNobodyWaitsForADeadSubscriber: it is waited for as long as it may only be slow.
func TestNobodyWaitsForADeadSubscriber(t *testing.T) {
	t.Parallel()
	b := start(t, Config{QueueMax: 10}, newMemory())
	s := &live{id: "sub", login: &login{rights: everything{}}, conn: &conn{b: b}}
	for range 8 {
		o := &outgoing{m: &session.Message{Topic: "a"}, qos: 1, at: time.Second}
		s.add(b, o, b.started.Add(time.Second))
		s.flight = append(s.flight, o)
	}
	for after, want := range map[time.Duration]time.Duration{100 * time.Millisecond: 100 * time.Millisecond, 4 * time.Second: 4 * time.Second, stuckAfter + 1: 0} {
		if got := s.behind(b, time.Second+after); got != want {
			t.Errorf("after %v without an answer it is %v behind, want %v", after, got, want)
		}
	}
}

// TestAPauseIsPaidWithWhatWasSent: a client that has sent much for hours is held up for seconds, one
// that sends little is not.
func TestAPauseIsPaidWithWhatWasSent(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		b := &Broker{started: time.Now()}
		b.sessions.init()
		c := newConn(b, nil)
		b.sessions.put(&live{id: "c1", login: &login{rights: everything{}}, conn: c})
		heldUp := func() time.Duration { // by a subscriber that stays behind
			began := b.elapsed()
			for b.elapsed()-began < time.Hour {
				b.Pause("c1", 100*time.Millisecond)
				if c.in.pace.until <= b.elapsed() {
					break
				}
				time.Sleep(c.in.pace.until - b.elapsed())
			}
			return b.elapsed() - began
		}
		if got := heldUp(); got != pauseMax {
			t.Errorf("a client of which nothing is known is held up for %v", got)
		}
		for range 36_000 {
			for range 100 {
				c.handLocked(&publish{bytes: 1 << 10})
			}
			time.Sleep(100 * time.Millisecond)
		}
		if got := heldUp(); got < pauseMax || got > owedMax {
			t.Errorf("after an hour with 1000 messages per second, the client is held up for %v", got)
		}
		time.Sleep(time.Minute)
		c.handLocked(&publish{bytes: 1 << 10})
		if got := heldUp(); got > 10*time.Millisecond {
			t.Errorf("after a single message, the client is held up for %v", got)
		}
	})
}

// TestTelemetryAndShortCommandsDoNotPause: who has to pause still sends both.
func TestTelemetryAndShortCommandsDoNotPause(t *testing.T) {
	t.Parallel()
	m := newMemory()
	m.auto = applied
	b := start(t, Config{}, m)
	c, _ := dial(t, b, 4, "c1", connectOptions{})
	c.ping()
	server := connOf(t, b, "c1")
	server.mu.Lock()
	server.in.pace = &pace{until: time.Hour}
	server.mu.Unlock()
	c.publish(pub{topic: topic1, payload: "{}", qos: 1, id: 1})
	c.expect(packets.Puback, 1)
	c.publish(pub{topic: "devices/d1/commands/light", payload: "on", qos: 1, id: 2})
	c.expect(packets.Puback, 2)
	c.publish(pub{topic: "pictures/1", payload: "...", qos: 1, id: 3})
	c.quiet(50 * time.Millisecond)
}

// TestAForgottenAcknowledgementDoesNotFillTheQueue: the message is sent again before there is no room
// for others.
func TestAForgottenAcknowledgementDoesNotFillTheQueue(t *testing.T) {
	t.Parallel()
	b := start(t, Config{QueueMax: 20}, newMemory())
	o := connectOptions{keep: true, props: expires}
	sub, _ := dial(t, b, 5, "sub", o)
	sub.subscribe("a", 1)
	c, _ := dial(t, b, 4, "c1", connectOptions{})
	for i := range uint16(12) {
		c.publish(pub{topic: "a", payload: fmt.Sprint(i), qos: 1, id: i + 1})
		c.expect(packets.Puback, i+1)
		if pk := sub.expectPayload(fmt.Sprint(i)); i > 0 {
			sub.take(pk)
		}
	}
	sub.closed(codeUnacknowledged.Code)
	sub, _ = dial(t, b, 5, "sub", o)
	if pk := sub.expectPayload("0"); !pk.FixedHeader.Dup {
		t.Fatalf("sent again as %s", describe(pk))
	}
}

// logged is a log that a test reads.
type logged struct {
	mu sync.Mutex
	b  bytes.Buffer
}

func (l *logged) Write(p []byte) (int, error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.b.Write(p)
}

func (l *logged) String() string {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.b.String()
}

func TestWhoLosesMessagesIsNamedOnceAMinute(t *testing.T) {
	t.Parallel()
	text := &logged{}
	l := losses{log: slog.New(slog.NewTextHandler(text, nil))}
	for i := range 100 {
		l.add("slow", fmt.Sprint("a/", i), helpQueue)
	}
	eventually(t, "it is in the log", func() bool { return text.String() != "" })
	l.add("slow", "a/100", helpQueue)
	time.Sleep(lossFirst / 10)
	if got := text.String(); strings.Count(got, "\n") != 1 || !strings.Contains(got, "client=slow dropped=100 topic=a/0") || !strings.Contains(got, "mqtt.sessions.queue_mib_max") {
		t.Fatalf("the log has %s", got)
	}
}

// TestAFleetThatLosesMessagesCostsLittle: a message for more clients than are remembered does not replace them all.
func TestAFleetThatLosesMessagesCostsLittle(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		b := &Broker{}
		b.losses.log = quietLog
		for i := range 2*lossesMax + 1 {
			b.Dropped(fmt.Sprint("away-", i), "all")
		}
		b.Dropped("away-0", "all")
		if n, lost := len(b.losses.byClient), b.Lost("away-0"); n != lossesMax || lost != 2 {
			t.Errorf("%d clients are remembered, the first has lost %d", n, lost)
		}
		time.Sleep(2 * lossEvery)
		if b.Dropped("later", "all"); b.Lost("later") != 1 {
			t.Error("nobody else is remembered ever again")
		}
		time.Sleep(2 * lossFirst)
	})
}

func TestOneBorrowerLeavesSomethingForTheNext(t *testing.T) {
	t.Parallel()
	p := pool{max: 100}
	first, second := 0, 0
	if !p.lend(&first, 50) || p.lend(&first, 51) || !p.lend(&second, 25) || p.lend(&second, 40) {
		t.Fatalf("lent %d and %d of 100", first, second)
	}
	p.back(&first, -7)
	p.back(&second, 5)
	if n := p.lent.Load(); first != 0 || n != 5 {
		t.Fatalf("%d are lent after all but 5 came back", n)
	}
}
