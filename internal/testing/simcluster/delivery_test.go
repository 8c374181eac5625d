package simcluster

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/sluice-iot/sluice/api/client"
	v1 "github.com/sluice-iot/sluice/api/v1"
	"github.com/sluice-iot/sluice/telemetry"
)

func TestConnectionEndsWithItsWill(t *testing.T) {
	for name, strike := range outages {
		t.Run(name, func(t *testing.T) {
			scenario(t, func(t *testing.T, c *Cluster, a *actors, n []*Node) {
				var lamps []*subscriber
				for i := range 6 {
					lamps = append(lamps, a.subscribe(deviceWithWill(fmt.Sprint("lamp", i), n[2])))
				}
				plain := a.subscribe(&subscriber{options: Connect{Client: "plain"}, filters: []string{"x"}, node: n[2]})
				expectAll := func(status string) func() error {
					return func() error {
						var errs []error
						for _, lamp := range lamps {
							errs = append(errs, expectRetained(c, lamp.birth.Topic, status))
						}
						return errors.Join(errs...)
					}
				}
				c.Must("all are online", expectAll("online"))
				strike(c, n[2])
				c.Must("all are offline", expectAll("offline"))
				c.recoverFully()
				if err := expectAll("online")(); err != nil {
					t.Error(err)
				}
				if got := len(plain.history()); got != 1 {
					t.Errorf("the client without a will has had %d connections, want 1", got)
				}
			})
		})
	}
}

func reading(device string, sequence int) Packet {
	m := message{"devices/" + device + "/telemetry", 1, sequence}
	return Packet{Topic: m.topic, QoS: 1, ID: simID(sequence), Payload: m.payload()}
}

// expectReadings waits until s has the first readings of a device, and checks their order.
func expectReadings(c *Cluster, s *subscriber, device string, count int) {
	c.t.Helper()
	sent := slices.Repeat([]time.Duration{1}, count)
	c.Must("all readings arrive", func() error {
		return complete(s.options.Client, reading(device, 0).Topic, sent, 0, s.history()...)
	})
	if err := inOrder(s.options.Client, true, s.history()...); err != nil {
		c.t.Error(err)
	}
}

// TestStartingNodeDoesNotAssumeThatNobodySubscribes restarts a node that then cannot learn the filters of the backend's shard.
func TestStartingNodeDoesNotAssumeThatNobodySubscribes(t *testing.T) {
	withLeaderlessShard(t, func(t *testing.T, c *Cluster, a *actors, o outage) {
		o.survivors[0].Crash()
		o.survivors[0].Start()
		conn := a.dial(o.survivors[0], Connect{Client: o.device, Clean: true})
		a.sendOnly(conn, reading(o.device, 0))
		_, unacknowledged := conn.Await(Puback, 5*time.Second)
		o.end(c)
		if unacknowledged != nil {
			a.send(a.dial(o.survivors[0], Connect{Client: o.device, Clean: true}), reading(o.device, 0))
		}
		backend := a.subscribe(o.backend)
		c.Must("the reading arrives", func() error {
			return complete("backend", reading(o.device, 0).Topic, []time.Duration{1}, 0, backend.history()...)
		})
	})
}

func TestBrokenLinkLosesNothing(t *testing.T) {
	faults := map[string]func(c *Cluster, n []*Node){
		"both directions": func(c *Cluster, n []*Node) { c.Cut(n[0], n[2]) },
		"one direction":   func(c *Cluster, n []*Node) { c.Block(n[2], n[0]) },
	}
	for name, strike := range faults {
		t.Run(name, func(t *testing.T) {
			scenario(t, func(t *testing.T, c *Cluster, a *actors, n []*Node) {
				time.Sleep(15 * time.Second)
				strike(c, n)
				time.Sleep(20 * time.Second) // the leaders move to n1
				panel := a.subscribe(&subscriber{options: Connect{Client: "panel", Clean: true}, filters: []string{"devices/+/telemetry"}, node: n[0]})
				conn := a.dial(n[2], Connect{Client: "hub"})
				for i := range 20 {
					a.send(conn, reading("door", i))
					time.Sleep(500 * time.Millisecond)
				}
				expectReadings(c, panel, "door", 20)
				if got := len(panel.history()); got != 1 {
					t.Errorf("the subscriber has had %d connections, want 1", got)
				}
			})
		})
	}
}

func TestCrashClosesOnlySubscribersOfTelemetry(t *testing.T) {
	scenario(t, func(t *testing.T, c *Cluster, a *actors, n []*Node) {
		options := func(name string) Connect { return Connect{Client: name, Clean: true} }
		meters := a.subscribe(&subscriber{options: options("meters"), filters: []string{"devices/+/telemetry"}, node: n[0]})
		other := a.subscribe(&subscriber{options: options("other"), filters: []string{"windows/#"}, node: n[0]})
		conn := a.dial(n[2], Connect{Client: "meter"})
		a.send(conn, reading("meter", 0))
		n[2].Stop()
		n[2].Start()
		c.recoverFully()
		if got := len(meters.history()); got != 1 {
			t.Errorf("after an orderly stop, the subscriber has had %d connections, want 1", got)
		}
		n[2].Crash() // acknowledged telemetry may have been in its memory
		c.Must("the subscriber of telemetry is closed", func() error {
			if len(meters.history()) < 2 {
				return errors.New("it has one connection")
			}
			return nil
		})
		if got := len(other.history()); got != 1 {
			t.Errorf("the subscriber of other topics has had %d connections, want 1", got)
		}
	})
}

// The pause is too short for the shard to give up the subscriber's session.
func TestSubscriberIsClosedAfterAnOverflowDuringAPause(t *testing.T) {
	skipIfShort(t)
	Run(t, Config{Seed: 1, Nodes: 5, Shards: 1}, func(t *testing.T, c *Cluster) {
		a := newActors(c)
		defer a.stop()
		holders := c.replicas()[0]
		far := slices.DeleteFunc(c.Nodes(), func(n *Node) bool { return slices.Contains(holders, n) })
		panel := a.subscribe(&subscriber{options: Connect{Client: "panel", Clean: true}, filters: []string{"doors/#"}, node: far[0]})
		time.Sleep(time.Second)
		conn := a.dial(holders[0], Connect{Client: "hub"})
		far[0].Pause()
		time.Sleep(100 * time.Millisecond)
		for i := range 80 { // more than the outbox holds
			a.send(conn, Packet{Topic: "doors/1", QoS: 1, Retain: true, Payload: fmt.Sprint(i, strings.Repeat(" ", 250<<10))})
		}
		a.send(conn, Packet{Topic: "doors/1", QoS: 1, Retain: true, Payload: "last" + strings.Repeat(" ", 250<<10)})
		c.recoverFully()
		if got := strings.Fields(panel.payloads()); len(got) == 0 || got[len(got)-1] != "last" {
			t.Errorf("the subscriber has received %q on %d connections, want the last value", got, len(panel.history()))
		}
	})
}

func TestBrokenLinkAndCrashLoseNothing(t *testing.T) {
	scenario(t, func(t *testing.T, c *Cluster, a *actors, n []*Node) {
		time.Sleep(30 * time.Second) // the leaders are spread
		device, backendID := c.clientLedBy(n[0], "meter"), c.clientLedBy(n[2], "backend")
		backend := a.subscribe(&subscriber{options: Connect{Client: backendID}, filters: []string{"devices/+/telemetry"}, node: n[1]})
		conn := a.dial(n[0], Connect{Client: device})
		c.Cut(n[0], n[2])
		a.send(conn, reading(device, 0))
		n[0].Crash()
		expectReadings(c, backend, device, 1)
	})
}

// outage is a cluster in which the shard of a persistent subscriber has lost its quorum, and that of a device has not.
type outage struct {
	backend   *subscriber // not started
	device    string
	down      []*Node
	survivors []*Node
}

func (o outage) end(c *Cluster) {
	for _, n := range o.down {
		n.Start()
	}
	c.Must("the nodes are back", func() error { return errors.Join(o.down[0].Ready(), o.down[1].Ready()) })
}

func withLeaderlessShard(t *testing.T, run func(*testing.T, *Cluster, *actors, outage)) {
	t.Helper()
	skipIfShort(t)
	Run(t, Config{Seed: 1, Nodes: 6, Shards: 4}, func(t *testing.T, c *Cluster) {
		a := newActors(c)
		defer a.stop()
		c.Must("the meta group has five voters", func() error {
			if voters := c.Nodes()[0].Parts().Meta.Voters(); len(voters) < 5 {
				return fmt.Errorf("voters %q", voters)
			}
			return nil
		})
		o := c.planOutage()
		first := a.dial(o.survivors[0], o.backend.options)
		if err := first.Subscribe(o.backend.filters...); err != nil {
			t.Fatal(err)
		}
		if _, err := first.Await(Suback, 9*time.Second); err != nil {
			t.Fatal(err)
		}
		first.Disconnect()
		time.Sleep(time.Second)
		for _, n := range o.down {
			n.Crash()
		}
		time.Sleep(5 * time.Second)
		run(t, c, a, o)
	})
}

// planOutage finds two nodes that are the quorum of one shard. Another shard has at most one of them, and the first survivor
// has none of its replicas and no vote in the meta group, so that it can be restarted.
func (c *Cluster) planOutage() outage {
	replicas, voters := c.replicas(), c.Nodes()[0].Parts().Meta.Voters()
	for lost, holders := range replicas {
		for skip := range holders {
			down := slices.Delete(slices.Clone(holders), skip, skip+1)
			survivors := slices.DeleteFunc(c.Nodes(), func(n *Node) bool { return slices.Contains(down, n) })
			for kept, others := range replicas {
				spare := slices.IndexFunc(survivors, func(n *Node) bool { return !slices.Contains(others, n) })
				if spare < 0 || slices.Contains(others, down[0]) && slices.Contains(others, down[1]) {
					continue
				}
				survivors[0], survivors[spare] = survivors[spare], survivors[0]
				backend := &subscriber{options: Connect{Client: c.clientOf(lost, "backend")}, filters: []string{"devices/+/telemetry"}, node: survivors[1]}
				return outage{backend: backend, device: c.clientOf(kept, "meter"), down: down, survivors: survivors}
			}
		}
	}
	c.t.Fatalf("no two nodes are the quorum of only some shards; the meta group has the voters %q", voters)
	return outage{}
}

func TestOrderSurvivesAChangeOfNodeWhileAShardHasNoLeader(t *testing.T) {
	withLeaderlessShard(t, func(_ *testing.T, c *Cluster, a *actors, o outage) {
		for i := range 8 { // the device does not wait for the backend's shard
			conn := a.dial(o.survivors[i%len(o.survivors)], Connect{Client: o.device})
			a.send(conn, reading(o.device, i))
			conn.Close()
		}
		o.end(c)
		expectReadings(c, a.subscribe(o.backend), o.device, 8)
	})
}

func TestAlarmNamesTheSessionAfterASecondFault(t *testing.T) {
	withLeaderlessShard(t, func(_ *testing.T, c *Cluster, a *actors, o outage) {
		a.send(a.dial(o.survivors[0], Connect{Client: o.device}), reading(o.device, 0))
		o.survivors[0].Crash()
		o.end(c)
		c.Must("an alarm names the session", func() error {
			texts, err := excusedSessions(c)
			if err == nil && !strings.Contains(texts, o.backend.options.Client) {
				err = fmt.Errorf("the alarms are %q", texts)
			}
			return err
		})
	})
}

func (c *Cluster) status() (status v1.Status) {
	c.Must("the status is read", func() error {
		return c.AskAny(func(ctx context.Context, cl *client.Client) (err error) {
			status, err = cl.Status(ctx)
			return err
		})
	})
	return status
}

// replicas returns the nodes of each shard.
func (c *Cluster) replicas() (out [][]*Node) {
	for _, shard := range c.status().Shards {
		out = append(out, slices.DeleteFunc(c.Nodes(), func(n *Node) bool {
			return !slices.ContainsFunc(shard.Replicas, func(r v1.Replica) bool { return r.Node == n.id })
		}))
	}
	return out
}

// clientOf returns a client ID in a shard.
func (c *Cluster) clientOf(shard int, prefix string) string {
	for i := 0; ; i++ {
		if id := fmt.Sprint(prefix, i); int(telemetry.ShardOf(id, c.cfg.Shards)) == shard {
			return id
		}
	}
}

func (c *Cluster) clientLedBy(n *Node, prefix string) string {
	shards := c.status().Shards
	for i := range shards {
		if shards[i].Leader == n.id {
			return c.clientOf(i, prefix)
		}
	}
	c.t.Fatalf("%s leads no shard: %+v", n.id, shards)
	return ""
}

// The node that holds an acknowledged reading is paused while its publisher moves on.
func TestHeldTelemetryNeverFollowsTheNextConnection(t *testing.T) {
	withLeaderlessShard(t, func(t *testing.T, c *Cluster, a *actors, o outage) {
		a.send(a.dial(o.survivors[0], Connect{Client: o.device}), reading(o.device, 0))
		o.survivors[0].Pause()
		o.end(c)
		a.send(a.dial(o.survivors[1], Connect{Client: o.device}), reading(o.device, 1))
		backend := a.subscribe(o.backend)
		c.recoverFully()
		if got, want := backend.payloads(), reading(o.device, 1).Payload; got != want {
			t.Errorf("the backend has received %s, want only %s", got, want)
		}
		if texts, err := excusedSessions(c); !strings.Contains(texts, o.backend.options.Client) {
			t.Errorf("the alarms are %q (%v), want the backend named", texts, err)
		}
	})
}
