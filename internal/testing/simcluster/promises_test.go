package simcluster

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/sluice-iot/sluice/api/client"
	"github.com/sluice-iot/sluice/internal/lib/alarm"
)

// TestBrokerKeepsItsPromises records what clients send and receive through each kind of fault, in a random order.
func TestBrokerKeepsItsPromises(t *testing.T) {
	skipIfShort(t)
	for _, seed := range simSeeds(t, 1, 2) {
		t.Run(fmt.Sprintf("seed=%d", seed), func(t *testing.T) {
			Run(t, Config{Seed: seed, Nodes: 3, Shards: 3}, checkPromises)
		})
	}
}

func skipIfShort(t *testing.T) {
	if testing.Short() {
		t.Skip("simulates minutes of a cluster")
	}
}

// workload is every client of a run.
type workload struct {
	publishers []*publisher
	persistent []*subscriber
	clean      []*subscriber
	members    []*subscriber // of one shared subscription
	devices    []*subscriber // with a will
	shadow     shadowHistory
	sleepers   []*sleeper
}

func checkPromises(t *testing.T, c *Cluster) {
	a := newActors(c)
	defer a.stop()
	sending, stopSending := context.WithCancel(a.ctx)
	defer stopSending()
	w := startWorkload(sending, a)
	faults := brokerFaults(c)
	c.rng.Shuffle(len(faults), func(i, k int) { faults[i], faults[k] = faults[k], faults[i] })
	for _, strike := range faults {
		time.Sleep(2*time.Second + c.upTo(3*time.Second))
		strike()
		c.Heal()
		if c.rng.IntN(3) > 0 { // otherwise the next fault strikes during the recovery
			c.Must("all nodes are ready", c.ready)
		}
	}
	c.Must("all nodes are ready", c.ready)
	time.Sleep(5 * time.Second)
	stopSending()
	for end := time.Now().Add(time.Minute); time.Now().Before(end) && w.converged(c) != nil; {
		time.Sleep(3 * time.Second)
	}
	time.Sleep(5 * time.Second) // nothing old may follow
	if err := errors.Join(w.converged(c), w.ordered()); err != nil {
		t.Error(err)
	}
	a.stop()
	w.shadow.check(t)
	for _, s := range w.sleepers {
		if s.lost > 0 || s.resumed == 0 {
			t.Errorf("%s has lost its session at %v, and resumed it %d times", s.client, s.lost, s.resumed)
		}
	}
	t.Logf("SIM_SEED=%d: %s in %v", c.cfg.Seed, w.summary(), Elapsed())
}

func brokerFaults(c *Cluster) []func() {
	pair := func() (*Node, *Node) {
		nodes := c.Nodes()
		order := c.rng.Perm(len(nodes))
		return nodes[order[0]], nodes[order[1]]
	}
	lasting := func(from, to time.Duration, strike func(a, b *Node)) func() {
		return func() {
			a, b := pair()
			strike(a, b)
			time.Sleep(from + c.upTo(to-from))
			for _, n := range c.Nodes() {
				n.Start()
			}
		}
	}
	pause := func(a, _ *Node) { a.Pause() }
	isolate := func(a, _ *Node) { c.Cut(a) }
	return []func(){
		lasting(500*time.Millisecond, 4*time.Second, pause),
		lasting(6*time.Second, 12*time.Second, pause),
		lasting(500*time.Millisecond, 4*time.Second, isolate),
		lasting(6*time.Second, 12*time.Second, isolate),
		lasting(3*time.Second, 12*time.Second, func(a, b *Node) { c.Cut(a, b) }),
		lasting(3*time.Second, 12*time.Second, c.Block),
		lasting(0, 3*time.Second, func(a, _ *Node) { a.Crash() }),
		lasting(0, 3*time.Second, func(a, _ *Node) { a.LosePower() }),
		lasting(0, time.Second, func(_, _ *Node) {
			for _, n := range c.Nodes() {
				n.Crash()
			}
		}),
	}
}

func (c *Cluster) ready() error {
	var errs []error
	for _, n := range c.Nodes() {
		errs = append(errs, n.Ready())
	}
	return errors.Join(errs...)
}

func startWorkload(sending context.Context, a *actors) *workload {
	w, c := &workload{}, a.cluster
	filters := []string{"valves/#", "devices/+/telemetry"}
	for i, n := range c.Nodes() {
		name := fmt.Sprint(i)
		w.persistent = append(w.persistent, a.subscribe(&subscriber{options: Connect{Client: "backend" + name}, filters: filters}))
		w.members = append(w.members, a.subscribe(&subscriber{options: Connect{Client: "worker" + name}, filters: []string{"$share/workers/valves/#"}}))
		w.clean = append(w.clean,
			a.subscribe(&subscriber{options: Connect{Client: "panel" + name, Clean: true}, filters: filters[:1], node: n}),
			a.subscribe(&subscriber{options: Connect{Client: "viewer" + name, Clean: true}, filters: filters[1:], node: n}))
		w.devices = append(w.devices, a.subscribe(deviceWithWill("lamp"+name, n)), a.subscribe(deviceWithWill("van"+name, nil)))
		w.publishers = append(w.publishers,
			&publisher{options: Connect{Client: "controller" + name, Clean: i == 0}, topic: "valves/" + name, retain: i < 2, window: 1 + i},
			&publisher{options: Connect{Client: "meter" + name, Clean: i == 0}, topic: "devices/meter" + name + "/telemetry", window: 1 + i})
		w.sleepers = append(w.sleepers, &sleeper{client: "sleeper" + name})
	}
	for _, p := range w.publishers {
		a.start(func(rng *rand.Rand) { p.run(sending, c, rng, a.ctx.Done()) })
	}
	for i, s := range w.sleepers {
		a.start(func(rng *rand.Rand) { s.run(sending, c, rng) })
		a.start(func(rng *rand.Rand) { w.shadow.run(sending, c, rng, i, a.ctx.Done()) })
	}
	return w
}

// deviceWithWill has the usual retained status.
func deviceWithWill(name string, n *Node) *subscriber {
	topic := "status/" + name
	return &subscriber{
		options: Connect{Client: name, Will: &Packet{Topic: topic, Payload: "offline"}},
		birth:   &Packet{Topic: topic, Payload: "online", QoS: 1, ID: 1, Retain: true},
		node:    n,
	}
}

// sleeper clears its session, creates a new one, and expects it after a sleep.
type sleeper struct {
	client  string
	resumed int
	lost    time.Duration
}

func (s *sleeper) run(ctx context.Context, c *Cluster, rng *rand.Rand) {
	visit := func(clean bool) (present, ok bool) {
		nodes := c.Nodes()
		conn, err := nodes[rng.IntN(len(nodes))].DialMQTT(Connect{Client: s.client, Clean: clean, Timeout: patience})
		if err != nil {
			simSleep(ctx, 200*time.Millisecond)
			return false, false
		}
		conn.Disconnect()
		return conn.Present, true
	}
	for ctx.Err() == nil && s.lost == 0 {
		visit(true)
		simSleep(ctx, 200*time.Millisecond)
		if _, ok := visit(false); !ok {
			continue
		}
		simSleep(ctx, time.Duration(rng.Int64N(int64(8*time.Second))))
		if present, ok := visit(false); ok && present {
			s.resumed++
		} else if ok {
			s.lost = Elapsed()
		}
	}
}

// converged checks that everything acknowledged has arrived, and that the retained values are the latest.
func (w *workload) converged(c *Cluster) error {
	var errs []error
	excused, err := excusedSessions(c)
	errs = append(errs, err)
	for _, p := range w.publishers {
		acknowledged, finished := p.progress()
		if !finished || len(acknowledged) < 50 {
			return fmt.Errorf("%s has %d acknowledgements, and has finished: %v", p.options.Client, len(acknowledged), finished)
		}
		isValve := strings.HasPrefix(p.topic, "valves/")
		for _, s := range w.persistent {
			if isValve || !strings.Contains(excused, fmt.Sprintf("%q", s.options.Client)) {
				errs = append(errs, complete(s.options.Client, p.topic, acknowledged, 0, s.history()...))
			}
		}
		for _, s := range w.clean {
			if strings.HasPrefix(s.filters[0], "valves/") == isValve {
				errs = append(errs, s.current(p, acknowledged))
			}
		}
		if isValve {
			var all []reception
			for _, s := range w.members {
				all = append(all, s.history()...)
			}
			errs = append(errs, complete("the shared subscription", p.topic, acknowledged, 0, all...))
		}
		if p.retain {
			payload, err := retained(c, p.topic)
			if m, _ := parseMessage(Packet{Payload: payload}); err == nil && m.sequence != len(acknowledged)-1 {
				err = fmt.Errorf("%s retains %q, want sequence %d", p.topic, payload, len(acknowledged)-1)
			}
			errs = append(errs, err)
		}
	}
	for _, d := range w.devices {
		if d.node != nil {
			errs = append(errs, expectRetained(c, d.birth.Topic, "online"))
		}
	}
	return errors.Join(errs...)
}

// complete checks that the connections have received all messages that were first sent after a time.
func complete(name, topic string, acknowledged []time.Duration, after time.Duration, connections ...reception) error {
	received := map[int]bool{}
	for _, r := range connections {
		for _, p := range r.packets {
			if p.Topic != topic {
				continue
			}
			if m, err := parseMessage(p); err == nil {
				received[m.sequence] = true
			}
		}
	}
	for sequence, sent := range acknowledged {
		if sent > after && !received[sequence] {
			return fmt.Errorf("%s lacks message %d of %s, which was first sent at %v", name, sequence, topic, sent)
		}
	}
	return nil
}

// current checks the present connection of a clean session, and that an earlier one has not outlived a gap for long.
func (s *subscriber) current(p *publisher, acknowledged []time.Duration) error {
	if err := s.subscribed(); err != nil {
		return err
	}
	history := s.history()
	for i, r := range history[:len(history)-1] {
		if len(r.times) == 0 || r.subscribed == 0 {
			continue
		}
		// A message may wait for the end of a fault, and then for its resend.
		due, _ := slices.BinarySearch(acknowledged, r.times[len(r.times)-1]-keepAlive)
		if err := complete(fmt.Sprintf("connection %d of %s", i, s.options.Client), p.topic, acknowledged[:due], r.subscribed, r); err != nil {
			return err
		}
	}
	last := history[len(history)-1]
	if err := complete(s.options.Client, p.topic, acknowledged, last.subscribed, last); err != nil || !p.retain {
		return err
	}
	for _, packet := range slices.Backward(last.packets) {
		if m, _ := parseMessage(packet); m.topic == p.topic && m.sequence == len(acknowledged)-1 {
			return nil
		} else if m.topic == p.topic {
			break
		}
	}
	return fmt.Errorf("%s does not end with message %d of %s", s.options.Client, len(acknowledged)-1, p.topic)
}

// ordered checks that no message follows one of a later connection, and that persistent sessions have the publisher's order.
func (w *workload) ordered() error {
	var errs []error
	for _, s := range w.persistent {
		errs = append(errs, inOrder(s.options.Client, true, s.history()...))
	}
	for _, s := range w.clean {
		for _, r := range s.history() {
			errs = append(errs, inOrder(s.options.Client, false, r))
		}
	}
	return errors.Join(errs...)
}

func inOrder(name string, gapless bool, connections ...reception) error {
	seen := map[message]bool{}
	latest := map[string]message{}
	highest := map[string]int{}
	for _, r := range connections {
		for i, p := range r.packets {
			m, err := parseMessage(p)
			if err != nil {
				return fmt.Errorf("%s has received %q: %w", name, p.Payload, err)
			}
			if p.Retain || seen[m] && p.Dup { // a stored copy, or a redelivery to this subscriber
				continue
			}
			before := latest[m.topic]
			overtaken := m.connection < before.connection || m.connection == before.connection && m.sequence <= before.sequence
			if overtaken || gapless && m.sequence > highest[m.topic]+1 && highest[m.topic] > 0 {
				return fmt.Errorf("at %v, %s has received %+v after %+v", r.times[i], name, m, before)
			}
			seen[m] = true
			latest[m.topic] = m
			highest[m.topic] = max(highest[m.topic], m.sequence)
		}
	}
	return nil
}

// excusedSessions returns the texts of the alarms that name sessions with possible losses.
func excusedSessions(c *Cluster) (texts string, err error) {
	err = c.AskAny(func(ctx context.Context, cl *client.Client) error {
		status, err := cl.Status(ctx)
		for _, a := range status.AlarmDetails {
			if a.Code == alarm.SubscriberMessagesLost {
				texts += a.Text
			}
		}
		return err
	})
	return texts, err
}

func retained(c *Cluster, topic string) (payload string, err error) {
	err = c.AskAny(func(ctx context.Context, cl *client.Client) error {
		for m, err := range cl.Retained(ctx, topic, true) {
			payload = m.Payload
			return err
		}
		return nil
	})
	return payload, err
}

func expectRetained(c *Cluster, topic, want string) error {
	got, err := retained(c, topic)
	if err == nil && got != want {
		return fmt.Errorf("%s retains %q, want %q", topic, got, want)
	}
	return err
}

func (w *workload) summary() string {
	messages, reconnects := 0, 0
	for _, p := range w.publishers {
		messages += p.acked
	}
	for _, s := range w.clean {
		reconnects += len(s.history()) - 1
	}
	return fmt.Sprintf("%d acknowledged messages, %d shadow operations, %d reconnects of clean subscribers", messages, len(w.shadow.operations), reconnects)
}
