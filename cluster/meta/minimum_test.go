package meta_test

import (
	"errors"
	"strings"
	"testing"
	"time"

	"github.com/sluice-iot/sluice/cluster/meta"
	"github.com/sluice-iot/sluice/internal/lib/feature"
)

// earlierCluster returns three nodes that support the latest level, in a cluster that version 1.2 has created.
func earlierCluster(t *testing.T) (*wire, []*node) {
	w := newWire()
	ns := w.nodes(t, 3)
	if err := ns[0].InitAt(within(t, 30*time.Second), feature.Version12, specs(ns)); err != nil {
		t.Fatal(err)
	}
	eventually(t, "all nodes vote", func() bool {
		return len(ns[0].Voters()) == 3 && len(ns[1].Voters()) == 3 && ns[1].State().Initialized()
	})
	return w, ns
}

func TestQuorumRaisesAnEarlierClusterToTheMinimum(t *testing.T) {
	w, ns := earlierCluster(t)
	change := meta.SetDocument{Kind: "dashboards", Name: "a", Text: "{}"}
	if err := ns[1].Propose(within(t, 30*time.Second), change); !errors.Is(err, meta.ErrFeature) {
		t.Errorf("a change below the minimum: %v, want ErrFeature", err)
	}
	ns[2].stop()
	if err := ns[1].RaiseToMinimum(within(t, time.Minute)); err != nil || ns[1].State().Feature != feature.Minimum {
		t.Fatalf("the level is %d, want %d: %v", ns[1].State().Feature, feature.Minimum, err)
	}
	if err := ns[1].Propose(within(t, 30*time.Second), change); err != nil {
		t.Errorf("a change at the minimum: %v", err)
	}
	follower := ns[1]
	if follower.IsLeader() {
		follower = ns[0]
	}
	w.setLevel(follower.spec.Peer(), feature.Version12)
	err := follower.Join(within(t, 30*time.Second), follower.spec, func(error) {})
	if !errors.Is(err, meta.ErrInvalid) || !strings.Contains(err.Error(), "earlier version") {
		t.Errorf("a node returns with version 1.2: %v, want a refusal", err)
	}
}

func TestRunningNodeOfAnOldReleasePreventsTheRaise(t *testing.T) {
	w, ns := earlierCluster(t)
	w.setLevel(ns[2].spec.Peer(), feature.Version12)
	eventually(t, "the old node responds", func() bool {
		return len(ns[1].Levels(within(t, 30*time.Second), ns[1].Voters())) == 3
	})
	if err := ns[1].RaiseToMinimum(within(t, time.Minute)); !errors.Is(err, meta.ErrOldRelease) || !strings.Contains(err.Error(), "n2") {
		t.Errorf("got %v, want ErrOldRelease for n2", err)
	}
	if got := ns[0].State().Feature; got != feature.Version12 {
		t.Errorf("the level is %d, want %d", got, feature.Version12)
	}
}

func TestClusterIsNotCreatedWithAnOldRelease(t *testing.T) {
	w := newWire()
	ns := w.nodes(t, 3)
	w.setLevel(ns[2].spec.Peer(), feature.Version12)
	err := ns[0].Init(within(t, 30*time.Second), meta.InitSpec{Shards: 1, Replicas: 3, Nodes: specs(ns)})
	if !errors.Is(err, meta.ErrOldRelease) {
		t.Errorf("got %v, want ErrOldRelease", err)
	}
}
