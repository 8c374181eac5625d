package simcluster

import (
	"testing"
	"time"
)

func TestOldWillNeverFollowsTheNextConnection(t *testing.T) {
	for name, strike := range outages {
		t.Run(name, func(t *testing.T) {
			scenario(t, func(t *testing.T, c *Cluster, a *actors, n []*Node) {
				const topic = "status/lamp"
				options := Connect{Client: "lamp", Clean: true, Will: &Packet{Topic: topic, Payload: "offline"}}
				old := a.dial(n[2], options)
				strike(c, n[2])
				old.Close()
				next := a.dial(n[0], options)
				a.send(next, Packet{Topic: topic, QoS: 1, Retain: true, Payload: "online"})
				time.Sleep(10 * time.Second)
				c.recoverFully()
				if err := expectRetained(c, topic, "online"); err != nil {
					t.Fatal(err)
				}
				next.Close()
				c.Must("the will of the next connection is published", func() error { return expectRetained(c, topic, "offline") })
			})
		})
	}
}

func TestOldSubscriptionNeverFollowsTheNextConnection(t *testing.T) {
	for name, strike := range outages {
		t.Run(name, func(t *testing.T) {
			scenario(t, func(t *testing.T, c *Cluster, a *actors, n []*Node) {
				options := Connect{Client: "panel"}
				old := a.dial(n[2], options)
				strike(c, n[2])
				if err := old.Subscribe("old"); err != nil {
					t.Fatal(err)
				}
				panel := a.subscribe(&subscriber{options: options, filters: []string{"new"}, node: n[0]})
				c.recoverFully()
				sender := a.dial(n[2], Connect{Client: "sender", Clean: true})
				for _, topic := range []string{"old", "new"} {
					a.send(sender, Packet{Topic: topic, QoS: 1, Payload: topic})
				}
				time.Sleep(2 * time.Second)
				if got := panel.payloads(); got != "new" {
					t.Errorf("received %q, want only new", got)
				}
			})
		})
	}
}

func TestSessionOfACrashedNodeReceivesLaterMessagesOnce(t *testing.T) {
	scenario(t, func(t *testing.T, c *Cluster, a *actors, n []*Node) {
		options := Connect{Client: "backend"}
		old := a.dial(n[2], options)
		if err := old.Subscribe("orders"); err != nil {
			t.Fatal(err)
		}
		if _, err := old.Await(Suback, 5*time.Second); err != nil {
			t.Fatal(err)
		}
		sender := a.dial(n[0], Connect{Client: "sender", Clean: true})
		n[2].Crash()
		a.send(sender, Packet{Topic: "orders", QoS: 1, Payload: "first"})
		backend := a.subscribe(&subscriber{options: options, filters: []string{"other"}, node: n[1]})
		n[2].Start()
		c.recoverFully()
		a.send(a.dial(n[2], Connect{Client: "sender", Clean: true}), Packet{Topic: "orders", QoS: 1, Payload: "second"})
		time.Sleep(2 * time.Second)
		if got := backend.payloads(); got != "first second" {
			t.Errorf("received %q, want first and second", got)
		}
	})
}
