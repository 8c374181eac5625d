package broker

import (
	"context"
	"errors"
	"net"
	"sync/atomic"
	"testing"

	"github.com/sluice-iot/sluice/internal/auth"
	"github.com/sluice-iot/sluice/internal/auth/policy"
	"github.com/sluice-iot/sluice/telemetry"
)

var lampsReading = &telemetry.Publish{Topic: "devices/lamp/telemetry", Payload: []byte("{}"), QoS: 1}

// TestPostsHaveTheRulesOfPublishes: the same rights, the same way into the log, the same subscribers.
func TestPostsHaveTheRulesOfPublishes(t *testing.T) {
	t.Parallel()
	m := newMemory()
	m.auto = applied
	a := policy.New(quietLog, nil)
	rules(t, a, "rules: [{for: {identity: reader}, allow: subscribe, topics: '#'}, {allow: publish, topics: [else, 'tele/#', $aws/do/it]}]")
	k := clerk{make(chan struct{})}
	b := start(t, Config{Authenticator: byUser{}, Authorizer: byPolicy{a}, Mapper: tele{}, Reserved: k}, m)
	reader, _ := dial(t, b, 5, "reader", connectOptions{user: "reader"})
	reader.subscribe("#", 0)
	for _, p := range []struct {
		topic, payload string
		code           byte
		stored, heard  bool
	}{
		{"devices/lamp/telemetry", "{}", 0, true, true},
		{"devices/other/telemetry", "{}", 0x87, false, false},
		{"$aws/rules/r/devices/lamp/telemetry", "{}", 0, true, false},
		{"$aws/rules/r/devices/other/telemetry", "{}", 0x87, false, false},
		{"tele/lamp", "{}", 0, true, true},
		{"else", "{}", 0, false, true},
		{"$aws/none", "{}", 0x90, false, false},
		{"$aws/do/lamp", "{}", 0x87, false, false},
		{"$aws/do/it", "{}", 0x83, false, false},
		{"a/#", "{}", 0x90, false, false},
	} {
		before := m.count()
		err := b.Post(context.Background(), Credentials{Username: "lamp", Remote: &net.TCPAddr{IP: net.IPv4(127, 0, 0, 1), Port: 1}}, never,
			&telemetry.Publish{Topic: p.topic, Payload: []byte(p.payload), QoS: 1}, false)
		refused := (*Refusal)(nil)
		if errors.As(err, &refused); err != nil && refused == nil || (refused == nil) != (p.code == 0) || refused != nil && refused.Code != p.code {
			t.Errorf("%s: %v, want code %#x", p.topic, err, p.code)
		}
		if stored := m.count() > before; stored != p.stored {
			t.Errorf("%s: stored %v, want %v", p.topic, stored, p.stored)
		}
		if p.heard {
			if got := reader.read(); got.TopicName != p.topic {
				t.Errorf("after %s a subscriber gets %s", p.topic, describe(got))
			}
		}
	}
	m.auto = func(_ telemetry.Publish, done func(telemetry.Result)) { done(telemetry.Result{Unknown: 1}) }
	if err := b.Post(context.Background(), Credentials{Username: "lamp", Remote: &net.TCPAddr{}}, never, lampsReading, false); !errors.Is(err, ErrOutcomeUnknown) {
		t.Errorf("an unknown outcome is %v", err)
	}
	for _, open := range []bool{true, false} {
		m.auto = applied
		err := start(t, Config{}, m).Post(context.Background(), Credentials{Remote: &net.TCPAddr{}}, func() bool { return open }, lampsReading, false)
		if (err == nil) != open {
			t.Errorf("somebody unknown, while that is allowed %v: %v", open, err)
		}
	}
}

func never() bool { return false }

// counted counts the rights that are in use.
type counted struct {
	byPolicy
	n *atomic.Int64
}

type countedRights struct {
	Rights
	n *atomic.Int64
}

func (c counted) Open(ctx context.Context, who auth.Client) (Rights, error) {
	r, err := c.byPolicy.Open(ctx, who)
	c.n.Add(1)
	return countedRights{r, c.n}, err
}

func (r countedRights) Close() { r.n.Add(-1) }

// TestNothingIsLeftOfAPost, whether it is allowed or not: a device may try again every second.
func TestNothingIsLeftOfAPost(t *testing.T) {
	t.Parallel()
	m := newMemory()
	m.auto = applied
	a, n := policy.New(quietLog, nil), &atomic.Int64{}
	b := start(t, Config{Authenticator: byUser{}, Authorizer: counted{byPolicy{a}, n}}, m)
	for _, text := range []string{"rules: []", "rules: [{deny: connect, clients: '*'}]"} {
		rules(t, a, text)
		err := b.Post(context.Background(), Credentials{Username: "lamp", Remote: &net.TCPAddr{}}, never, lampsReading, false)
		if left := n.Load(); left != 0 {
			t.Errorf("%s: %d rights are left after %v", text, left, err)
		}
	}
}

// A mapping may cover topics that devices subscribe to, which the role telemetry must not reach.
func TestMappedPostOfATelemetrySenderReachesNoSubscriber(t *testing.T) {
	t.Parallel()
	m := newMemory()
	m.auto = applied
	b := start(t, Config{Mapper: tele{}}, m)
	reader, _ := dial(t, b, 5, "reader", connectOptions{})
	reader.subscribe("#", 0)
	for _, p := range []struct {
		payload    string
		mayPublish bool
	}{{"1", false}, {"2", true}} {
		from := &Sender{User: "backend", MaySend: func() bool { return true }, MayPublish: func() bool { return p.mayPublish }}
		from.Remote = &net.TCPAddr{IP: net.IPv4(127, 0, 0, 1), Port: 1}
		if err := b.PostFrom(t.Context(), from, &telemetry.Publish{Topic: "tele/lamp", Payload: []byte(p.payload), QoS: 1}, &PostOptions{Retain: true}); err != nil {
			t.Fatal(err)
		}
	}
	if got := reader.read(); string(got.Payload) != "2" || m.count() != 2 {
		t.Errorf("the subscriber got %s first, and %d messages are stored; want the second of 2", describe(got), m.count())
	}
}
