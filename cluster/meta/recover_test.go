package meta_test

import (
	"errors"
	"testing"
	"time"

	"github.com/sluice-iot/sluice/cluster/meta"
	"github.com/sluice-iot/sluice/internal/lib/feature"
	"github.com/sluice-iot/sluice/telemetry"
)

// TestGroupGoesOnWithOneOfFiveVotersAndTakesAnotherOneBack: the one that goes on has heard of
// less than the other survivor, which has a snapshot of all.
func TestGroupGoesOnWithOneOfFiveVotersAndTakesAnotherOneBack(t *testing.T) {
	ns := newWire().nodes(t, 5)
	initialised(t, ns, 5)
	one, other := ns[1], ns[0]
	epoch, err := one.NextEpoch(within(t, 10*time.Second))
	if err != nil {
		t.Fatal(err)
	}
	one.stop()
	if err := ns[3].Propose(within(t, 10*time.Second), meta.SetFeature{Level: feature.Latest + 1}); err != nil {
		t.Fatal(err)
	}
	eventually(t, "the other one has it", func() bool { return other.State().Feature == feature.Latest+1 })
	if err := other.Snapshot(within(t, 10*time.Second)); err != nil {
		t.Fatal(err)
	}
	for _, n := range ns {
		n.stop()
	}

	survivors := []telemetry.NodeID{one.spec.ID, other.spec.ID}
	for range 2 { // the second time changes nothing
		s, err := meta.ReadStopped(one.log, one.snaps)
		if err != nil {
			t.Fatal(err)
		}
		before := s.Replica.Last
		again := s.Alone(one.spec.Peer())
		if err := s.Recover(one.spec.Peer(), survivors, 0, time.Now()); err != nil {
			t.Fatal(err)
		}
		if !s.Alone(one.spec.Peer()) || again && s.Replica.Last != before {
			t.Errorf("recovered before: %v, it ends with entry %d, after %d", again, s.Replica.Last, before)
		}
	}
	one.start()
	other.start()
	if err := one.Propose(within(t, 10*time.Second), meta.SetFeature{Level: meta.FeatureLevel}); err != nil {
		t.Fatal(err)
	}
	eventually(t, "both know the same", func() bool { return other.State().Feature == meta.FeatureLevel && len(other.Voters()) == 2 })
	st := other.State()
	if len(st.Nodes) != 2 || len(st.Evicted) != 3 {
		t.Errorf("nodes %v, evicted %v", st.Nodes, st.Evicted)
	}
	if next, err := one.NextEpoch(within(t, 10*time.Second)); err != nil || next <= epoch+1 {
		t.Errorf("epoch %d after %d, %v: the lost nodes may have handed out more", next, epoch, err)
	}
	ns[3].start() // with the data that was given up
	if err := ns[3].Join(within(t, 10*time.Second), ns[3].spec, unexpected(t)); !errors.Is(err, meta.ErrEvicted) {
		t.Errorf("a lost node is back: %v", err)
	}
}
