package operations

import (
	"context"
	"errors"
	"testing"

	"github.com/sluice-iot/sluice/cluster/meta"
	"github.com/sluice-iot/sluice/internal/control/coordinator"
	"github.com/sluice-iot/sluice/internal/control/guard"
	"github.com/sluice-iot/sluice/telemetry"
)

type fixedMeta struct{ state *meta.State }

func (m fixedMeta) State() *meta.State { return m.state }

func (m fixedMeta) Peers() []string { return nil }

func TestANodeThatEvictsItselfNeedsNoAnswerOfTheLeader(t *testing.T) {
	self := meta.Node{ID: "n0", Incarnation: "00000001"}
	st := &meta.State{Nodes: map[telemetry.NodeID]meta.Node{self.ID: self}}
	evicted, refusal := make(chan struct{}), errors.New("no quorum")
	g := &guard.Guard{
		View:   func(context.Context) (*guard.View, error) { return &guard.View{State: st}, nil },
		Commit: func(context.Context, meta.Command) error { return refusal },
	}
	b := &Service{Coordinator: &coordinator.Coordinator{Peer: self.Peer(), Meta: fixedMeta{st}}, Guard: g, Evicted: evicted}
	if err := b.ForceEvict(t.Context(), self.ID); !errors.Is(err, refusal) {
		t.Errorf("not evicted: %v, want %v", err, refusal)
	}
	g.Commit = func(ctx context.Context, _ meta.Command) error {
		close(evicted)
		<-ctx.Done()
		return ctx.Err()
	}
	if err := b.ForceEvict(t.Context(), self.ID); err != nil {
		t.Errorf("evicted, and the leader has hung up: %v", err)
	}
}
