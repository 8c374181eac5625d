package operations

import (
	"context"
	"errors"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	v1 "github.com/sluice-iot/sluice/api/v1"
	"github.com/sluice-iot/sluice/api/v1/apitype"
	"github.com/sluice-iot/sluice/cluster/gossip"
	"github.com/sluice-iot/sluice/cluster/meta"
	"github.com/sluice-iot/sluice/internal/control/coordinator"
	"github.com/sluice-iot/sluice/telemetry"
)

// metaGroup has three voters, and commits or not.
type metaGroup struct {
	commits  bool
	proposed int
	lag      time.Duration // of the local replica
	made     meta.InitSpec
}

func (*metaGroup) Voters() []string { return []string{"n0.0000beef", "n1.0000beef", "n2.0000beef"} }

func (g *metaGroup) Propose(ctx context.Context, _ meta.Command) error {
	if g.proposed++; g.commits {
		return nil
	}
	<-ctx.Done()
	return ctx.Err()
}

func (g *metaGroup) Sync(ctx context.Context) error {
	select {
	case <-time.After(g.lag):
		return nil
	case <-ctx.Done():
		return ctx.Err()
	}
}

func (g *metaGroup) Init(_ context.Context, spec meta.InitSpec) error {
	g.made = spec
	return nil
}

// TestAnOperatorHearsWithinSecondsWhetherACommandTakesEffect: nothing is proposed that could take
// effect later.
func TestAnOperatorHearsWithinSecondsWhetherACommandTakesEffect(t *testing.T) {
	for name, c := range map[string]struct {
		connected string
		back      bool // n1 is, half a second later
		commits   bool
		want      string // "" is success
		proposed  int
	}{
		"all are there":        {connected: "n1 n2", commits: true, proposed: 1},
		"one is away":          {connected: "n2", commits: true, proposed: 1},
		"a connection breaks":  {back: true, commits: true, proposed: 1},
		"two are away":         {want: "nothing was changed: the cluster has no quorum: 1 of 3 voting nodes are reachable, no response from n1, n2"},
		"an election is slow":  {connected: "n1 n2", want: "the outcome is unknown", proposed: 1},
		"one is away and slow": {connected: "n1", want: "an election may be in progress", proposed: 1},
	} {
		synctest.Test(t, func(t *testing.T) {
			began, group := time.Now(), &metaGroup{commits: c.commits}
			o := Operator{Self: "n0.0000beef", Meta: group, Connected: func(peer string) bool {
				return strings.Contains(c.connected, peer[:2]) || c.back && peer == "n1.0000beef" && time.Since(began) > decideCut/2
			}}
			err := o.Decide(t.Context(), meta.SetReplicas{Replicas: 3})
			if c.want == "" && err != nil || c.want != "" && (!errors.As(err, new(*apitype.UnavailableError)) || !strings.Contains(err.Error(), c.want)) {
				t.Errorf("%s: %v, want %q", name, err, c.want)
			}
			if took := time.Since(began); took > decideCut+coordinator.DecisionTimeout || group.proposed != c.proposed {
				t.Errorf("%s: after %v, proposed %d times, want %d", name, took, group.proposed, c.proposed)
			}
		})
	}
}

func TestDecideWaitsForTheLocalReplica(t *testing.T) {
	for lag, want := range map[time.Duration]time.Duration{time.Second: time.Second, time.Hour: coordinator.DecisionTimeout} {
		synctest.Test(t, func(t *testing.T) {
			o := Operator{Meta: &metaGroup{commits: true, lag: lag}, Connected: func(string) bool { return true }}
			began := time.Now()
			if err := o.Decide(t.Context(), meta.SetReplicas{Replicas: 3}); err != nil || time.Since(began) != want {
				t.Errorf("lag %v: %v after %v, want success after %v", lag, err, time.Since(began), want)
			}
		})
	}
}

func TestAClusterIsMadeOfNodesThatAreAlive(t *testing.T) {
	group := new(metaGroup)
	o := Operator{Meta: group, Members: func() []gossip.Member {
		return []gossip.Member{{Peer: "n1.0000beef", Node: "n1", Zone: "b"}, {Peer: "n0.0000beef", Node: "n0", Zone: "a"}, {Peer: "n2.0000beef", Node: "n2", Zone: "c", State: gossip.Dead}}
	}}
	for _, bad := range []v1.InitRequest{{}, {Shards: shardsMax + 1}, {Shards: 24, Nodes: []telemetry.NodeID{"n0", "n2"}}} {
		if err := o.Init(t.Context(), bad); !errors.Is(err, v1.ErrInvalid) || group.made.Shards != 0 {
			t.Errorf("%+v: %v", bad, err)
		}
	}
	if err := o.Init(t.Context(), v1.InitRequest{Shards: 24}); err != nil {
		t.Fatal(err)
	}
	if m := group.made; len(m.Nodes) != 2 || m.Nodes[0].ID != "n0" || m.Nodes[1].Zone != "b" || m.Replicas != meta.ReplicasDefault {
		t.Errorf("made of %+v", m)
	}
}
