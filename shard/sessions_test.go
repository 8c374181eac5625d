package shard

import (
	"slices"
	"testing"

	"github.com/sluice-iot/sluice/shard/device/session"
	"github.com/sluice-iot/sluice/telemetry"
)

// told records the clients to whom messages went.
type told struct {
	nobody
	to []string
}

func (t *told) Effects(_ telemetry.ShardID, e session.Effects) {
	for _, d := range e.Deliveries {
		t.to = append(t.to, d.To)
	}
}

// TestANewLeaderRepeatsOnlyWhatIsNumbered: the leader before it may have sent what an
// entry has brought about, and died before anybody knew of its commit.
func TestANewLeaderRepeatsOnlyWhatIsNumbered(t *testing.T) {
	t.Parallel()
	c := makeTestCluster(t, 1, 1)
	heard := &told{}
	c.sessions = heard
	c.start()
	c.awaitLeader(0)
	s, ok := c.nodes[0].host.Shard(0)
	if !ok {
		t.Fatal("the leader has no replica")
	}
	term := s.raft.CurrentTerm()
	effects := func(by string) session.Effects {
		return session.Effects{Deliveries: []session.Delivery{
			{To: by + " QoS 0", Item: session.Item{Message: &session.Message{}}},
			{To: by + " QoS 1", Item: session.Item{Message: &session.Message{}, QoS: 1, Seq: 1}},
		}}
	}
	s.fsm.applied(term-1, nil, effects("earlier"))
	s.fsm.applied(term, nil, effects("own"))
	if want := []string{"earlier QoS 1", "own QoS 0", "own QoS 1"}; !slices.Equal(heard.to, want) {
		t.Errorf("sent %q, want %q", heard.to, want)
	}
}
