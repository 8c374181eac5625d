package e2e

import (
	"context"
	"fmt"
	"io"
	"log/slog"
	"sync/atomic"
	"testing"
	"time"

	v1 "github.com/sluice-iot/sluice/api/v1"
	"github.com/sluice-iot/sluice/internal/dev/devcluster"
	"github.com/sluice-iot/sluice/internal/dev/devedge"
	"github.com/sluice-iot/sluice/internal/dev/relay"
	"github.com/sluice-iot/sluice/internal/protocol/publisher"
	"github.com/sluice-iot/sluice/internal/testing/testbin"
)

// withEdge prepares a cluster for edge agents.
func withEdge(o *devcluster.Options) { o.Edge = true }

// edgeNode is withEdge on one node, for tests that kill none.
func edgeNode(o *devcluster.Options) { o.Edge, o.Nodes, o.Zones = true, 1, []string{"a"} }

// edgeSite is an agent whose uplink passes through a relay. It speaks for the devices NAME-*.
type edgeSite struct {
	*devedge.Agent
	t          *testing.T
	enrollment v1.SiteEnrollment
	link       *relay.Relay // Away cuts the uplink

	up, down, connections atomic.Int64
	// The link silently discards bytes in these directions. A connection that has lost any stays dead.
	dropUp, dropDown atomic.Bool
}

// startEdge enrolls and starts an agent, and waits for its connection. See devedge.Agent.Configure for yaml.
func startEdge(t *testing.T, c *devcluster.Cluster, name, yaml string) *edgeSite {
	t.Helper()
	s := createSite(t, c, v1.SiteRequest{ID: name})
	s.must(s.Enroll(t.Context(), s.enrollment))
	s.must(s.Configure(yaml))
	s.must(s.Start(t.Context()))
	s.await(devedge.Drained)
	return s
}

func createSite(t *testing.T, c *devcluster.Cluster, request v1.SiteRequest) *edgeSite {
	t.Helper()
	s, nodes := &edgeSite{t: t, Agent: newEdgeAgent(t)}, c.Nodes()
	s.link = &relay.Relay{Pick: func() string { return nodes[int(s.connections.Add(1))%len(nodes)].Shared }, Each: s.carry}
	s.must(s.link.Listen())
	t.Cleanup(s.link.Close)
	request.Devices, request.Cluster = []string{request.ID + "-*"}, s.link.Addr()
	var err error
	s.enrollment, err = clientOf(t, nodes[0]).CreateSite(t.Context(), request)
	s.must(err)
	return s
}

func newEdgeAgent(t *testing.T) *devedge.Agent {
	t.Helper()
	a, err := devedge.New(t.TempDir(), testbin.Variant{Package: devedge.Package}.Path(t))
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		if err := a.Stop(); err != nil {
			t.Errorf("stop the agent: %v", err)
		}
		if t.Failed() {
			t.Logf("the agent's log ends:\n%s", a.LogTail())
		}
	})
	return a
}

func (s *edgeSite) carry() relay.Send {
	var deadUp, deadDown bool
	return func(to io.Writer, up bool, b []byte) (err error) {
		dead, drop, count := &deadDown, &s.dropDown, &s.down
		if up {
			dead, drop, count = &deadUp, &s.dropUp, &s.up
		}
		count.Add(int64(len(b)))
		if *dead = *dead || drop.Load(); !*dead {
			_, err = to.Write(b)
		}
		return err
	}
}

func (s *edgeSite) must(err error) {
	s.t.Helper()
	if err != nil {
		s.t.Fatal(err)
	}
}

func (s *edgeSite) await(ok func(devedge.Status) bool) devedge.Status {
	s.t.Helper()
	ctx, cancel := context.WithTimeout(s.t.Context(), 2*time.Minute)
	defer cancel()
	status, err := s.Await(ctx, ok)
	s.must(err)
	return status
}

// restart follows kill -9.
func (s *edgeSite) restart() {
	s.t.Helper()
	s.Kill()
	s.must(s.Start(s.t.Context()))
}

// publish sends payloads to the local broker, and waits for their acknowledgements. It retries across restarts, and may
// run on any goroutine.
func (s *edgeSite) publish(topic string, payloads ...string) {
	ctx, cancel := context.WithTimeout(s.t.Context(), 2*time.Minute)
	defer cancel()
	p, err := publisher.New(slog.New(slog.DiscardHandler), publisher.Config{Brokers: []string{s.MQTT}, ClientID: fmt.Sprint("test-", edgeClients.Add(1))})
	if err != nil {
		s.t.Error(err)
		return
	}
	defer p.Close()
	for i := 0; i < len(payloads) && err == nil; i++ {
		err = p.Publish(ctx, topic, []byte(payloads[i]), func(r publisher.Result) {
			if !r.OK() && r.Reason != publisher.ReasonQuarantined {
				s.t.Errorf("publish on %s: %+v", topic, r)
			}
		})
	}
	if err == nil {
		err = p.Flush(ctx)
	}
	if err != nil {
		s.t.Errorf("publish on %s: %v", topic, err)
	}
}

var edgeClients atomic.Int64
