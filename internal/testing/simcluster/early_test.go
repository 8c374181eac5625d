package simcluster

import (
	"fmt"
	"math/rand/v2"
	"strings"
	"testing"
	"time"
)

// A node that is cut off admits clean clients without the shard of their session.
func TestOldPublishOfAnEarlyClientNeverFollowsTheNextConnection(t *testing.T) {
	kinds := map[string]Packet{
		"plain":    {Topic: "valves/a", Payload: "open"},
		"retained": {Topic: "valves/b", Payload: "open", Retain: true},
		"shared":   {Topic: "valves/c", Payload: "open"},
	}
	for _, length := range []time.Duration{0, 8 * time.Second, 11 * time.Minute} {
		t.Run(length.String(), func(t *testing.T) {
			scenario(t, func(t *testing.T, c *Cluster, a *actors, n []*Node) {
				valves := map[string][]*subscriber{}
				for kind, p := range kinds {
					for i, node := range n {
						s := &subscriber{options: Connect{Client: fmt.Sprint(kind, i), Clean: true}, filters: []string{p.Topic}, node: node}
						if kind == "shared" {
							s.options.Clean = false
							s.filters = []string{fmt.Sprintf("$share/group%d/%s", i, p.Topic)}
						}
						valves[kind] = append(valves[kind], a.subscribe(s))
					}
				}
				c.Cut(n[2])
				for kind, p := range kinds {
					a.start(func(*rand.Rand) {
						if old, err := n[2].DialMQTT(Connect{Client: kind, Clean: true}); err != nil {
							t.Error(err)
						} else {
							a.sendOnly(old, p)
							old.Close()
						}
					})
				}
				time.Sleep(1200 * time.Millisecond)
				for kind, p := range kinds {
					next := a.dial(n[1], Connect{Client: kind, Clean: true})
					a.send(next, Packet{Topic: p.Topic, QoS: 1, Retain: p.Retain, Payload: "closed"})
					next.Disconnect()
				}
				time.Sleep(length)
				c.recoverFully()
				if err := expectRetained(c, kinds["retained"].Topic, "closed"); err != nil {
					t.Error(err)
				}
				for kind := range kinds {
					for _, s := range valves[kind] {
						got := s.payloads()
						if strings.Contains(got, "closed open") || s.node != n[2] && got != "closed" {
							t.Errorf("%s has received %q, want closed last", s.options.Client, got)
						}
					}
				}
			})
		})
	}
}

func TestEarlyClientThatDoesNotMoveLosesNothing(t *testing.T) {
	scenario(t, func(t *testing.T, c *Cluster, a *actors, n []*Node) {
		var panels []*subscriber
		for i, node := range n {
			panels = append(panels, a.subscribe(&subscriber{options: Connect{Client: fmt.Sprint("panel", i), Clean: true}, filters: []string{"hall"}, node: node}))
		}
		c.Cut(n[2])
		lamp := a.dial(n[2], Connect{Client: "lamp", Clean: true})
		a.sendOnly(lamp, Packet{Topic: "hall", Payload: "1"})
		a.sendOnly(lamp, Packet{Topic: "hall", Payload: "2"})
		time.Sleep(2 * time.Second)
		if got := panels[2].payloads(); got != "1 2" {
			t.Errorf("a subscriber of the same node has received %q during the partition, want 1 and 2", got)
		}
		c.Heal()
		a.sendOnly(lamp, Packet{Topic: "hall", Payload: "3"})
		lamp.Disconnect()
		c.recoverFully()
		for _, s := range panels {
			if got := s.payloads(); got != "1 2 3" {
				t.Errorf("%s has received %q, want 1, 2 and 3", s.options.Client, got)
			}
		}
	})
}
