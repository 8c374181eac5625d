package simcluster

import (
	"context"
	"encoding/json"
	"fmt"
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/sluice-iot/sluice/api/client"
	"github.com/sluice-iot/sluice/internal/node"
)

// scenario runs a test on three nodes, and stops its clients at the end.
func scenario(t *testing.T, run func(t *testing.T, c *Cluster, a *actors, n []*Node)) {
	t.Helper()
	skipIfShort(t)
	Run(t, Config{Seed: 1, Nodes: 3, Shards: 3}, func(t *testing.T, c *Cluster) {
		a := newActors(c)
		defer a.stop()
		run(t, c, a, c.Nodes())
	})
}

// dial returns a connection that is closed at the end of the test.
func (a *actors) dial(n *Node, options Connect) (conn *MQTT) {
	a.cluster.t.Helper()
	a.cluster.Must("a client connects", func() (err error) {
		conn, err = n.DialMQTT(options)
		return err
	})
	a.running.Go(func() {
		<-a.ctx.Done()
		conn.Close()
	})
	return conn
}

// send publishes, and waits for the acknowledgement that the QoS has.
func (a *actors) send(conn *MQTT, p Packet) {
	a.cluster.t.Helper()
	p.ID = max(p.ID, 1)
	err := conn.Publish(p)
	if err == nil && p.QoS > 0 {
		_, err = conn.Await(Puback, 9*time.Second)
	}
	if err != nil {
		a.cluster.t.Fatalf("publish %+v: %v", p, err)
	}
}

// sendOnly publishes without waiting.
func (a *actors) sendOnly(conn *MQTT, p Packet) {
	a.cluster.t.Helper()
	p.ID = max(p.ID, 1)
	if err := conn.Publish(p); err != nil {
		a.cluster.t.Fatalf("publish %+v: %v", p, err)
	}
}

// recoverFully ends all faults, and leaves time for anything old to arrive.
func (c *Cluster) recoverFully() {
	c.t.Helper()
	c.Heal()
	c.Must("all nodes are ready", c.ready)
	time.Sleep(8 * time.Second)
}

// outages are the faults after which a node still has the packets of its clients.
var outages = map[string]func(*Cluster, *Node){
	"partition": func(c *Cluster, n *Node) { c.Cut(n) },
	"pause":     func(_ *Cluster, n *Node) { n.Pause() },
}

func TestOldPublishNeverFollowsTheNextConnection(t *testing.T) {
	kinds := map[string]Packet{
		"QoS 1":     {Topic: "valves/a", QoS: 1, Payload: "open"},
		"QoS 0":     {Topic: "valves/b", Payload: "open"},
		"removal":   {Topic: "valves/c", QoS: 1},
		"command":   {Topic: "devices/valve/commands", QoS: 1, Payload: "open"},
		"telemetry": {Topic: "devices/valve/telemetry", QoS: 1, Payload: `{"sensors":{"open":1}}`},
	}
	const closed = `{"sensors":{"closed":1}}`
	for name, strike := range outages {
		for _, length := range []time.Duration{0, 8 * time.Second} {
			t.Run(fmt.Sprint(name, "/", length), func(t *testing.T) {
				scenario(t, func(t *testing.T, c *Cluster, a *actors, n []*Node) {
					valves, old := map[string][]*subscriber{}, map[string]*MQTT{}
					for kind, p := range kinds {
						for i, node := range n {
							options := Connect{Client: fmt.Sprint(kind, i), Clean: i > 0}
							valves[kind] = append(valves[kind], a.subscribe(&subscriber{options: options, filters: []string{p.Topic}, node: node}))
						}
						old[kind] = a.dial(n[2], Connect{Client: kind, Clean: true})
					}
					strike(c, n[2])
					for kind, p := range kinds {
						p.Retain = true
						a.sendOnly(old[kind], p)
					}
					time.Sleep(length)
					for kind, p := range kinds {
						next := a.dial(n[1], Connect{Client: kind, Clean: true})
						a.send(next, Packet{Topic: p.Topic, QoS: 1, Retain: true, Payload: closed})
						next.Disconnect()
					}
					c.recoverFully()
					for kind, p := range kinds {
						if err := expectRetained(c, p.Topic, closed); err != nil {
							t.Errorf("%s: %v", kind, err)
						}
						for _, s := range valves[kind] {
							if got := s.payloads(); !strings.HasSuffix(got, closed) {
								t.Errorf("%s has received %q, want %q last", s.options.Client, got, closed)
							}
						}
					}
				})
			})
		}
	}
}

func TestPublishAndCloseLosesNothing(t *testing.T) {
	scenario(t, func(t *testing.T, c *Cluster, a *actors, n []*Node) {
		logger := a.subscribe(&subscriber{options: Connect{Client: "logger"}, filters: []string{"log"}, node: n[0]})
		var want []string
		fire := func(conn *MQTT) {
			want = append(want, fmt.Sprint(len(want)))
			a.sendOnly(conn, Packet{Topic: "log", QoS: 1, Retain: true, Payload: want[len(want)-1]})
			conn.Disconnect()
		}
		for i := range 30 {
			fire(a.dial(n[i/2%3], Connect{Client: "script", Clean: true}))
		}
		last := a.dial(n[2], Connect{Client: "script", Clean: true})
		n[2].Pause() // the client does not return, so its message is late but not overtaken
		fire(last)
		time.Sleep(10 * time.Second)
		c.recoverFully()
		if got := logger.payloads(); got != strings.Join(want, " ") {
			t.Errorf("received %q, want %q", got, want)
		}
	})
}

func TestRevocationSparesTheOtherConnectionsOfItsNode(t *testing.T) {
	scenario(t, func(t *testing.T, c *Cluster, a *actors, n []*Node) {
		logger := a.subscribe(&subscriber{options: Connect{Client: "logger"}, filters: []string{"log"}, node: n[0]})
		a.dial(n[2], Connect{Client: "leaves"})
		stays := a.dial(n[2], Connect{Client: "stays"})
		n[2].Pause()
		a.sendOnly(stays, Packet{Topic: "log", QoS: 1, Payload: "first"})
		a.sendOnly(stays, Packet{Topic: "$aws/things/stays/shadow/update", QoS: 1, ID: 2, Payload: bolt("locked")})
		a.dial(n[1], Connect{Client: "leaves"})
		c.Heal()
		for range 2 {
			if _, err := stays.Await(Puback, 9*time.Second); err != nil {
				t.Fatal(err)
			}
		}
		a.send(stays, Packet{Topic: "log", QoS: 1, Payload: "second"})
		c.recoverFully()
		if got := logger.payloads(); got != "first second" {
			t.Errorf("received %q, want first and second", got)
		}
	})
}

func bolt(state string) string { return fmt.Sprintf(`{"state":{"reported":{"bolt":%q}}}`, state) }

func TestOldShadowUpdateNeverFollowsTheNextConnection(t *testing.T) {
	for name, strike := range outages {
		t.Run(name, func(t *testing.T) {
			scenario(t, func(t *testing.T, c *Cluster, a *actors, n []*Node) {
				locks := map[string]*MQTT{"lock1": nil, "lock2": nil, "lock3": nil}
				update := func(lock, state string, id uint16) Packet {
					return Packet{Topic: "$aws/things/" + lock + "/shadow/update", QoS: 1, ID: id, Payload: bolt(state)}
				}
				for lock := range locks {
					locks[lock] = a.dial(n[2], Connect{Client: lock})
				}
				strike(c, n[2])
				for lock, conn := range locks {
					a.sendOnly(conn, update(lock, "unlocked", 1))
				}
				for lock := range locks {
					a.send(a.dial(n[0], Connect{Client: lock}), update(lock, "locked", 2))
				}
				c.recoverFully()
				for lock := range locks {
					c.Must("the shadow is read", func() error {
						return n[0].Ask(func(ctx context.Context, cl *client.Client) error {
							shadow, err := cl.Shadow(ctx, client.ShadowID{Device: lock}, false)
							if text, _ := json.Marshal(shadow); err == nil && !strings.Contains(string(text), `"locked"`) {
								t.Errorf("%s has the shadow %s, want locked", lock, text)
							}
							return err
						})
					})
				}
			})
		})
	}
}

func TestOldConnectChangesNothing(t *testing.T) {
	for name, strike := range outages {
		t.Run(name, func(t *testing.T) {
			scenario(t, func(t *testing.T, c *Cluster, a *actors, n []*Node) {
				strike(c, n[2])
				stale, err := n[2].OpenMQTT(Connect{Client: "sleeper", Clean: true})
				if err != nil {
					t.Fatal(err)
				}
				defer stale.Close() // as if its FIN were lost
				time.Sleep(500 * time.Millisecond)
				a.dial(n[0], Connect{Client: "sleeper"}).Disconnect()
				c.recoverFully()
				if !a.dial(n[0], Connect{Client: "sleeper"}).Present {
					t.Error("the session is gone")
				}
			})
		})
	}
}

func TestOvertakenScriptOnlyStoresItsReadings(t *testing.T) {
	scenario(t, func(t *testing.T, c *Cluster, a *actors, n []*Node) {
		n[2].Pause()
		stale, err := n[2].OpenMQTT(Connect{Client: "script", Clean: true})
		if err != nil {
			t.Fatal(err)
		}
		a.sendOnly(stale, Packet{Topic: "valves/a", Retain: true, Payload: "open"})
		a.sendOnly(stale, Packet{Topic: "devices/meter/telemetry", Payload: `{"sensors":{"v":0}}`})
		time.Sleep(10 * time.Millisecond)
		stale.Disconnect()
		time.Sleep(500 * time.Millisecond)
		next := a.dial(n[0], Connect{Client: "script", Clean: true})
		a.send(next, Packet{Topic: "valves/a", Retain: true, Payload: "closed"})
		next.Disconnect()
		time.Sleep(time.Second)
		c.recoverFully()
		if err := expectRetained(c, "valves/a", "closed"); err != nil {
			t.Error(err)
		}
		n[0].has("meter", 1)
	})
}

func TestAbandonedHTTPPublishIsNotDeliveredLater(t *testing.T) {
	scenario(t, func(t *testing.T, c *Cluster, _ *actors, n []*Node) {
		post := func(to *Node, payload string, timeout time.Duration) error {
			request, _ := http.NewRequest(http.MethodPost, to.URL()+"/topics/valve?qos=1&retain=true", strings.NewReader(payload))
			return do(c, request, timeout)
		}
		c.Cut(n[2])
		time.Sleep(4 * time.Second)
		if post(n[2], "open", time.Second) == nil {
			t.Fatal("a node that is cut off has accepted a publish")
		}
		c.Must("a publish is accepted", func() error { return post(n[0], "closed", 5*time.Second) })
		c.recoverFully()
		if err := expectRetained(c, "valve", "closed"); err != nil {
			t.Error(err)
		}
	})
}

func TestLateOriginalOfARetriedRequestIsNotStored(t *testing.T) {
	skipIfShort(t)
	for name, strike := range outages {
		t.Run(name, func(t *testing.T) { retryElsewhere(t, strike) })
	}
}

func retryElsewhere(t *testing.T, strike func(*Cluster, *Node)) {
	large := func(cfg *node.Config) { cfg.WAL.SnapshotKiB = 64 << 10 }
	Run(t, Config{Seed: 1, Nodes: 3, Shards: 1, Configure: large}, func(t *testing.T, c *Cluster) {
		leader := c.status().Shards[0].Leader
		n := c.Nodes()
		if n[2].id == leader {
			n[0], n[2] = n[2], n[0]
		}
		post := func(to *Node, key, body string) error {
			request, _ := http.NewRequest(http.MethodPost, to.URL()+"/api/v1/telemetry", strings.NewReader(body))
			request.Header.Set("Idempotency-Key", key)
			return do(c, request, time.Second)
		}
		const reading = `{"device_id":"meter","sensors":{"v":0}}`
		strike(c, n[2])
		if post(n[2], "first", reading) == nil {
			t.Fatal("an unavailable node has accepted a reading")
		}
		c.Must("the retry is accepted", func() error { return post(n[0], "first", reading) })
		for batch := range 70 { // more keys than a shard remembers
			crowd := "[" + strings.Repeat(fmt.Sprintf(`{"device_id":"d%d","sensors":{}},`, batch), 999) + `{"device_id":"d","sensors":{}}]`
			c.Must("other messages are accepted", func() error { return post(n[0], fmt.Sprint(batch), crowd) })
		}
		c.recoverFully()
		n[0].has("meter", 1)
		c.Must("the node takes new keys", func() error { return post(n[2], "second", reading) })
	})
}

func do(c *Cluster, request *http.Request, timeout time.Duration) error {
	hc := c.HTTP()
	hc.Timeout = timeout
	response, err := hc.Do(request)
	if err != nil {
		return err
	}
	defer response.Body.Close()
	if response.StatusCode != http.StatusOK {
		return fmt.Errorf("status %s", response.Status)
	}
	return nil
}

// The shards have forgotten the connection by the time its client moves.
func TestOldPublishIsFencedAfterALongPartition(t *testing.T) {
	scenario(t, func(t *testing.T, c *Cluster, a *actors, n []*Node) {
		old := a.dial(n[2], Connect{Client: "controller", Clean: true})
		c.Cut(n[2])
		a.sendOnly(old, Packet{Topic: "valve", QoS: 1, Retain: true, Payload: "open"})
		time.Sleep(11 * time.Minute)
		a.send(a.dial(n[0], Connect{Client: "controller", Clean: true}), Packet{Topic: "valve", QoS: 1, Retain: true, Payload: "closed"})
		c.recoverFully()
		if err := expectRetained(c, "valve", "closed"); err != nil {
			t.Error(err)
		}
	})
}
