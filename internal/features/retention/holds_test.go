package retention

import (
	"context"
	"log/slog"
	"strings"
	"testing"
	"time"

	"github.com/sluice-iot/sluice/shard/rpc"
	"github.com/sluice-iot/sluice/store"
	"github.com/sluice-iot/sluice/telemetry"
)

// HasExpired has expired readings in the entries up to 5.
func (c *fakeCluster) HasExpired(_ context.Context, _ telemetry.ShardID, _ *store.Expiry, after uint64) (bool, error) {
	return after < 5, nil
}

func oneRule(context.Context) (string, error) { return Rules{{}: days(1)}.Text(), nil }

func TestConsumerThatKeepsExpiredReadingsIsNamed(t *testing.T) {
	c, w := &fakeCluster{}, New(slog.New(slog.DiscardHandler), Config{})
	consumers := map[string]uint64{"forgotten": 2, "lagging": 7}
	deps := &Deps{
		Cluster: c, Files: c, Rules: oneRule,
		Stored:    func() map[telemetry.ShardID]uint64 { return map[telemetry.ShardID]uint64{0: 2} },
		Consumers: func(telemetry.ShardID) map[string]uint64 { return consumers },
	}
	if err := w.pass(t.Context(), deps, time.Now()); err != nil || len(w.Holds()) != 1 || !strings.Contains(w.Holds()[0], "forgotten") {
		t.Errorf("holds %q: %v", w.Holds(), err)
	}
	delete(consumers, "forgotten")
	if err := w.pass(t.Context(), deps, time.Now()); err != nil || len(w.Holds()) > 0 {
		t.Errorf("holds after the deletion %q: %v", w.Holds(), err)
	}
}

type fakeDatabase struct {
	Fleet
	leader  rpc.ReplicaStatus
	applied bool
}

func (d *fakeDatabase) Status(context.Context, bool) (map[string][]rpc.ReplicaStatus, error) {
	return map[string][]rpc.ReplicaStatus{"n0": {d.leader}}, nil
}

func (d *fakeDatabase) Followed(context.Context, telemetry.ShardID) (uint64, error) { return 0, nil }

func (d *fakeDatabase) ApplyRules(context.Context, *store.Expiry) (uint64, error) {
	d.applied = true
	return 0, nil
}

func TestRulesWaitWhileTheClusterMayBeOlderThanItsDatabase(t *testing.T) {
	for i, leader := range []rpc.ReplicaStatus{{Ready: true}, {Ready: true, Unclaimed: true}, {Ready: true, Lost: "rolled back"}} {
		d := &fakeDatabase{leader: leader}
		deps := &Deps{Cluster: d, Database: d, Rules: oneRule, Shards: func() uint32 { return 1 }, Leads: func() bool { return true }}
		if err := New(slog.New(slog.DiscardHandler), Config{}).pass(t.Context(), deps, time.Now()); d.applied != (i == 0) {
			t.Errorf("leader %+v: applied is %v: %v", leader, d.applied, err)
		}
	}
}
