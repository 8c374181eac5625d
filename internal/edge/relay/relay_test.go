package relay

import (
	"context"
	"fmt"
	"log/slog"
	"slices"
	"strings"
	"testing"
	"testing/synctest"

	"github.com/sluice-iot/sluice/internal/edge"
	"github.com/sluice-iot/sluice/shard/device/session"
)

const (
	commandFilter = "$aws/commands/things/a/executions/+/request/#"
	commandTopic  = "$aws/commands/things/a/executions/1/request"
	shadowFilter  = "$aws/things/a/shadow/#"
)

// world records the calls of a Relay to both of its sides.
type world struct {
	*Relay
	t       *testing.T
	events  chan string
	settles []func(bool)
}

type link struct{ *world }

func (w *world) Publish(m *edge.Packet)                  { w.events <- "local " + m.Topic + " " + string(m.Payload) }
func (w *world) Command(_ *edge.Packet, done func(bool)) { w.settles = append(w.settles, done) }

func (l link) Publish(_ context.Context, m *edge.Packet) error    { return l.record(">" + m.Topic) }
func (l link) Subscribe(_ context.Context, filter string) error   { return l.record("+" + filter) }
func (l link) Unsubscribe(_ context.Context, filter string) error { return l.record("-" + filter) }

func (w *world) record(event string) error {
	if w.events <- event; strings.Contains(event, "denied") {
		return edge.ErrRefused
	}
	return nil
}

func simulate(t *testing.T, test func(*world)) {
	synctest.Test(t, func(t *testing.T) {
		w := &world{t: t, events: make(chan string, 100)}
		w.Relay = New(slog.New(slog.DiscardHandler), w)
		test(w)
	})
}

func (w *world) connect() (disconnect func()) {
	ctx, cancel := context.WithCancel(w.t.Context())
	go func() {
		if err := w.Serve(ctx, link{w}); err != nil {
			w.record(err.Error())
		}
	}()
	return func() {
		cancel()
		synctest.Wait()
	}
}

func (w *world) receive(topic, payload string) {
	w.Receive(&edge.Packet{Topic: topic, Payload: []byte(payload)}, func() { w.record("ack") })
}

func (w *world) expect(want ...string) {
	w.t.Helper()
	var got []string
	for synctest.Wait(); len(w.events) > 0; {
		got = append(got, <-w.events)
	}
	if !slices.Equal(got, want) {
		w.t.Fatalf("got %q, want %q", got, want)
	}
}

func TestSubscriptionsFollowLocalClients(t *testing.T) {
	simulate(t, func(w *world) {
		w.Add(shadowFilter)
		go func() { w.record(fmt.Sprint("ready ", w.Ready(w.t.Context(), "$aws/things/a/shadow/get"))) }()
		w.expect()
		disconnect := w.connect()
		w.expect("+"+shadowFilter, "ready <nil>")
		w.Add(shadowFilter)
		w.expect("+" + shadowFilter)
		w.Remove(shadowFilter)
		w.expect()
		disconnect()
		w.Add(commandFilter)
		w.connect()
		w.expect("+"+shadowFilter, "+"+commandFilter)
		w.Remove(shadowFilter)
		w.expect("-" + shadowFilter)
		w.Add("$aws/things/denied/#")
		w.expect("+$aws/things/denied/#")
		if err := w.Ready(w.t.Context(), "$aws/things/denied/shadow/get"); err != nil || len(w.Problems()) != 1 {
			w.t.Errorf("after a refusal: %v, problems %q", err, w.Problems())
		}
	})
}

func TestUndeliveredCommandReturnsToTheCluster(t *testing.T) {
	simulate(t, func(w *world) {
		w.Add(commandFilter)
		w.connect()
		w.receive(commandTopic, "")
		w.receive(commandTopic, "")
		w.expect("+" + commandFilter)
		w.settles[1](true)
		w.expect("ack")
		w.settles[0](false)
		w.expect("-"+commandFilter, "+"+commandFilter)
		w.receive(commandTopic, strings.Repeat("x", discardedBytesMax))
		w.settles[2](false)
		w.expect(errWindow.Error())
		w.connect()
		w.expect("+" + commandFilter)
	})
}

func TestJobQueuedDuringAnOutageIsAnnouncedOnce(t *testing.T) {
	simulate(t, func(w *world) {
		const jobs = "$aws/things/a/jobs/"
		notice := func(id string) string { return `{"timestamp":1,"execution":{"jobId":"` + id + `","status":"QUEUED"}}` }
		w.Add(jobs + "#")
		disconnect := w.connect()
		w.expect("+" + jobs + "#")
		outage := func(next string) {
			disconnect()
			disconnect = w.connect()
			w.expect("+"+jobs+"#", ">"+jobs+"$next/get")
			w.receive(jobs+"$next/get/accepted", `{"clientToken":"`+nextJobToken+`",`+notice(next)[1:])
		}
		outage("1")
		w.receive(jobs+"notify-next", notice("1"))
		w.expect("local "+jobs+"notify-next "+notice("1"), "ack", "ack")
		outage("1")
		w.expect("ack")
		w.Requested(jobs + "start-next")
		outage("2")
		w.expect("ack")
	})
}

func TestIntersectMatchesTheCommonTopics(t *testing.T) {
	filters := strings.Fields("# + a b a/# a/+ +/b +/+/# a/b a/b/c +/+/c a/ $x/# $x/+")
	for _, a := range filters {
		for _, b := range filters {
			for topic := range strings.FieldsSeq("a b a/ a/b b/b a/b/c b/a/c a/b/c/d $x $x/b") {
				if got := Intersect(a, b); session.Matches(got, topic) != (session.Matches(a, topic) && session.Matches(b, topic)) {
					t.Errorf("Intersect(%q, %q) = %q is wrong for %q", a, b, got, topic)
				}
			}
		}
	}
}
