package meta_test

import (
	"errors"
	"strings"
	"testing"
	"time"

	"github.com/sluice-iot/sluice/cluster/meta"
	"github.com/sluice-iot/sluice/internal/lib/feature"
)

func TestTheLevelRisesOnlyWhenAnOperatorFinishesTheUpgrade(t *testing.T) {
	w := newWire()
	ns := w.nodes(t, 3)
	late := ns[2].spec.Peer()
	w.setLevel(late, feature.Minimum)
	initialised(t, ns, 3)
	refused := func(want string) {
		t.Helper()
		if _, err := ns[1].RaiseLevel(within(t, 30*time.Second)); !errors.Is(err, meta.ErrUnfinished) || !strings.Contains(err.Error(), want) {
			t.Errorf("%v, want %q", err, want)
		}
		if got := ns[1].State().Feature; got != feature.Minimum {
			t.Fatalf("the level is %d", got)
		}
	}
	refused("an older release is running on n2")
	w.setLevel(late, meta.FeatureLevel+1)
	refused("a newer release is running on n2")
	w.setLevel(late, meta.FeatureLevel)
	for range 5 { // the leader looks at its members after every change
		if _, err := ns[0].NextEpoch(within(t, 30*time.Second)); err != nil {
			t.Fatal(err)
		}
	}
	ns[2].stop()
	refused("no response from n2")
	if err := ns[1].Propose(within(t, 30*time.Second), meta.Evict{Peer: late}); err != nil {
		t.Fatal(err)
	}
	for _, want := range []bool{true, false} {
		if raised, err := ns[1].RaiseLevel(within(t, 30*time.Second)); err != nil || raised != want {
			t.Fatalf("raised: %v, %v; want %v", raised, err, want)
		}
	}
	eventually(t, "both have the level", func() bool {
		return ns[0].State().Feature == meta.FeatureLevel && ns[1].State().Feature == meta.FeatureLevel
	})
}

func TestANewClusterHasTheLatestLevelAlthoughANodeIsLate(t *testing.T) {
	ns := newWire().nodes(t, 3)
	ns[2].stop()
	if err := ns[0].Init(within(t, 30*time.Second), meta.InitSpec{Shards: 1, Replicas: 3, Nodes: specs(ns)}); err != nil {
		t.Fatal(err)
	}
	if got := ns[0].State().Feature; got != meta.FeatureLevel {
		t.Errorf("level %d, want %d", got, meta.FeatureLevel)
	}
}
