package shard

import (
	"testing"

	"github.com/sluice-iot/sluice/shard/machine"
)

func TestFirstProposalFollowsTheFeatureEntries(t *testing.T) {
	t.Parallel()
	c := makeTestCluster(t, 3, 1)
	c.feature.Store(0)
	c.start()
	s, _ := c.leader(0).host.Shard(0)
	c.feature.Store(machine.FeatureLevel) // the leader's next tick is up to 250 ms away
	if _, err := s.Call(within20s(t), machine.TimeEntry(epoch2026, 0)); err != nil {
		t.Fatal(err)
	}
	if due := s.machine.FeatureDue(machine.FeatureLevel); due != 0 {
		t.Errorf("an entry was applied before that of level %d", due)
	}
}
