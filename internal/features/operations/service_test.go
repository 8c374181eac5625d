package operations

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"strings"
	"testing"
	"time"

	v1 "github.com/sluice-iot/sluice/api/v1"
	"github.com/sluice-iot/sluice/broker"
	"github.com/sluice-iot/sluice/cluster/gossip"
	"github.com/sluice-iot/sluice/cluster/meta"
	"github.com/sluice-iot/sluice/cluster/mux"
	"github.com/sluice-iot/sluice/cluster/noderpc"
	"github.com/sluice-iot/sluice/cluster/placement"
	"github.com/sluice-iot/sluice/internal/auth/policy"
	"github.com/sluice-iot/sluice/internal/control/coordinator"
	"github.com/sluice-iot/sluice/internal/features/clients"
	"github.com/sluice-iot/sluice/internal/features/retention"
	"github.com/sluice-iot/sluice/internal/lib/alarm"
	"github.com/sluice-iot/sluice/internal/lib/obs"
	"github.com/sluice-iot/sluice/shard/device/session"
	"github.com/sluice-iot/sluice/shard/rpc"
	"github.com/sluice-iot/sluice/telemetry"
)

// trio is three nodes, n0 to n2, that reach each other, and what they all ask.
type trio struct {
	state *meta.State
	nodes map[string]*testNode

	clients []session.Info
}

type testNode struct {
	*Service
	Broker   *clients.Service
	peer     string
	cluster  *trio
	handlers map[mux.Kind]mux.Handler // nil: it is down
	report   coordinator.Report
	log      bytes.Buffer
	mqtt     *coordinator.MQTT
	ended    []session.Ref
}

func open(t *testing.T) *trio {
	t.Helper()
	c := &trio{nodes: map[string]*testNode{}, state: &meta.State{ClusterID: "C1", Shards: 2, Replicas: 3, TableVersion: 2, Feature: meta.FeatureLevel, Nodes: map[telemetry.NodeID]meta.Node{}}}
	for i := range 3 {
		id := telemetry.NodeID(fmt.Sprintf("n%d", i))
		m := meta.Node{ID: id, Incarnation: fmt.Sprintf("%08x", i+1), Zone: telemetry.Zone("abc"[i : i+1])}
		c.state.Nodes[id] = m
		n := &testNode{peer: m.Peer(), cluster: c, handlers: map[mux.Kind]mux.Handler{}}
		c.nodes[m.Peer()] = n
		logger := slog.New(slog.DiscardHandler)
		cluster := &coordinator.Coordinator{
			Logger: logger, Node: id, Peer: m.Peer(), Nodes: noderpc.New(logger, transport{n}), Meta: c, Connected: c.up, Alive: c.up,
			OwnCluster: func() string { return "C1" }, Report: func() coordinator.Report { return n.report }, MQTT: func() *coordinator.MQTT { return n.mqtt },
		}
		n.Service = &Service{
			Coordinator: cluster, Version: "1.0", Store: "parquet", Replicas: c, Members: c.members, NoQuorum: func() string { return "" },
			Log: obs.NewLog(&n.log, obs.Text, slog.LevelInfo), RetentionService: &retention.Service{Coordinator: cluster},
		}
		n.Broker = &clients.Service{Coordinator: cluster, Sessions: c, Authorizer: policy.New(logger, nil)}
		cluster.Serve()
		n.Serve()
		n.Broker.Serve()
		t.Cleanup(func() { _ = n.Nodes.Close() })
	}
	c.state.Table = placement.Seed(c.state.PlacementNodes(true), 2, 3)
	return c
}

func (c *trio) node(i int) *testNode {
	return c.nodes[c.state.Nodes[telemetry.NodeID(fmt.Sprintf("n%d", i))].Peer()]
}

func (c *trio) State() *meta.State { return c.state }

func (c *trio) Peers() (out []string) {
	for peer := range c.nodes {
		out = append(out, peer)
	}
	return out
}

func (c *trio) up(peer string) bool { return c.nodes[peer].handlers != nil }

func (c *trio) members() (out []gossip.Member) {
	for peer, n := range c.nodes {
		m := gossip.Member{Peer: peer, Node: n.Node, Version: "1.0"}
		if n.handlers == nil {
			m.State = gossip.Dead
		}
		out = append(out, m)
	}
	return out
}

// Status implements Replicas: the preferred replica leads, and the others are 10 entries behind.
func (c *trio) Status(context.Context, bool) (map[string][]rpc.ReplicaStatus, error) {
	out := map[string][]rpc.ReplicaStatus{}
	for peer, n := range c.nodes {
		for id, p := range c.state.Table {
			if r := (rpc.ReplicaStatus{Shard: telemetry.ShardID(id), Role: v1.RoleVoter, Committed: 100, Applied: 90}); n.handlers != nil {
				if p.Preferred == n.Node {
					r.Role, r.Applied = v1.RoleLeader, 100
				}
				out[peer] = append(out[peer], r)
			}
		}
	}
	return out, nil
}

func (c *trio) Clients(_ context.Context, q *session.Selection) ([]session.Info, error) {
	return slices.DeleteFunc(slices.Clone(c.clients), func(s session.Info) bool { return q.IDs != nil && !slices.Contains(q.IDs, s.Client) }), nil
}

// transport implements noderpc.Transport.
type transport struct{ *testNode }

func (t transport) Self() string { return t.peer }

func (t transport) Handle(kind mux.Kind, h mux.Handler) { t.handlers[kind] = h }

func (t transport) Call(_ context.Context, peer string, kind mux.Kind, _ uint32, body []byte) (response []byte, err error) {
	h := t.cluster.nodes[peer].handlers[kind]
	if h == nil {
		return nil, mux.ErrNotConnected
	}
	done := make(chan struct{})
	h(t.peer, 0, body, func(b []byte, e error) {
		if response, err = b, e; e != nil {
			err = &mux.RemoteError{Peer: peer, Text: e.Error()}
		}
		close(done)
	})
	<-done
	return response, err
}

func TestStatusHasWhatEveryNodeSaysOfItself(t *testing.T) {
	c := open(t)
	c.node(1).report = coordinator.Report{AlarmDetails: []v1.Alarm{alarm.New(alarm.Other, alarm.Node("n1"), "node n1: its disk is nearly full")}, Damages: []v1.Damage{{Kind: "log", What: "segment 7"}}}
	c.node(2).handlers = nil
	s, err := c.node(0).Status(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	if got := strings.Join(s.Alarms, "\n"); !strings.Contains(got, "node n2 (zone c) is dead") || !strings.Contains(got, "nearly full") {
		t.Errorf("alarms %q", s.Alarms)
	}
	if n := s.Nodes[1]; len(n.Damages) != 1 || n.Backlog == nil || n.Version != "1.0" || n.State != v1.NodeAlive {
		t.Errorf("n1 is %+v", n)
	}
	if n := s.Nodes[2]; n.Backlog != nil || n.Lag != nil || n.State != v1.NodeDead {
		t.Errorf("n2, which is away, is %+v", n)
	}
	for _, sh := range s.Shards {
		led := sh.Leader == "" // by n2
		if preferred := c.state.Table[sh.ID].Preferred; led != (preferred == "n2") || len(sh.Replicas) != 3 {
			t.Errorf("shard %d: %+v, preferred on %s", sh.ID, sh, preferred)
		}
	}
}

func TestLogLevelsAreThoseOfEveryNode(t *testing.T) {
	c := open(t)
	c.node(1).Log = nil
	c.node(2).handlers = nil
	got, err := c.node(0).LogLevels(t.Context(), &v1.LogChange{Level: "warn", For: "1d"})
	if err != nil || len(got) != 3 {
		t.Fatalf("%+v, %v", got, err)
	}
	if got[0].Node != "n0" || got[0].Level != "warn" || got[0].Until == nil || got[0].Until.Time().Before(time.Now().Add(23*time.Hour)) {
		t.Errorf("n0: %+v", got[0])
	}
	for i, want := range []string{"", "does not control this process's logger", mux.ErrNotConnected.Error()} {
		if !strings.Contains(got[i].Error, want) || (want == "") != (got[i].Error == "") {
			t.Errorf("n%d has the error %q, want %q", i, got[i].Error, want)
		}
	}
	for _, bad := range []v1.LogChange{{Level: "loud"}, {Level: "info", For: "31d"}, {Level: "info", Nodes: []telemetry.NodeID{"n9"}}} {
		if _, err := c.node(0).LogLevels(t.Context(), &bad); !errors.Is(err, v1.ErrInvalid) {
			t.Errorf("%+v: %v", bad, err)
		}
	}
}

// connected is a broker that has one client.
type connected struct {
	*testNode
	broker.Connection
}

func (c connected) Connections(*broker.ConnectionQuery) ([]broker.Connection, error) {
	return []broker.Connection{c.Connection}, nil
}

func (c connected) Disconnect(ref session.Ref) bool { c.ended = append(c.ended, ref); return true }

func (c connected) Lost(string) uint64 { return 3 }

func (connected) Unproven(int) ([]string, int) { return nil, 0 }

func TestAClientIsDescribedAndDisconnectedByItsNode(t *testing.T) {
	c := open(t)
	at := c.node(1)
	at.mqtt = &coordinator.MQTT{Broker: connected{at, broker.Connection{Client: "pump", Epoch: 5, Address: "10.1.2.3:50123", Protocol: "5"}}}
	c.node(0).mqtt = &coordinator.MQTT{Broker: connected{testNode: c.node(0)}}
	c.clients = []session.Info{{Client: "pump", Epoch: 5, Node: at.Peer, Connected: true}}
	got, err := c.node(0).Broker.Client(t.Context(), "pump")
	if err != nil || got.Node != "n1" || got.Address != "10.1.2.3:50123" || got.Lost == nil || *got.Lost != 6 {
		t.Fatalf("%+v, %v", got, err)
	}
	if _, err := c.node(0).Broker.Client(t.Context(), "fan"); !errors.Is(err, v1.ErrNotFound) {
		t.Errorf("a client without a session: %v", err)
	}
	if was, err := c.node(0).Broker.Disconnect(t.Context(), "pump", false); !was || err != nil {
		t.Errorf("disconnect: %v, %v", was, err)
	}
	if len(at.ended) != 1 || at.ended[0] != (session.Ref{Client: "pump", Epoch: 5}) {
		t.Errorf("its node was told %v", at.ended)
	}
	if _, err := c.node(2).Broker.Disconnect(t.Context(), "pump", false); !errors.Is(err, v1.ErrUnavailable) {
		t.Errorf("by a node without MQTT: %v", err)
	}
}
