package route

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/sluice-iot/sluice/shard/rpc"
	"github.com/sluice-iot/sluice/telemetry"
)

type withoutReplicas struct{ Host }

func (withoutReplicas) Leader(telemetry.ShardID) (string, bool) { return "", false }

type oneUnfitReplica struct {
	Caller
	Directory
}

func (oneUnfitReplica) Connected(string) bool               { return true }
func (oneUnfitReplica) Unfit(peer string) bool              { return peer == "unfit" }
func (oneUnfitReplica) Replicas(telemetry.ShardID) []string { return []string{"fit", "unfit"} }

func TestUnfitPeerIsAskedOnlyWhileAReplicaNamesIt(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := New("self", withoutReplicas{}, oneUnfitReplica{}, oneUnfitReplica{})
		r.Fitness = oneUnfitReplica{}
		r.learn(0, &rpc.NotLeaderError{Leader: "unfit"})
		if got := r.Leader(0); got != "unfit" {
			t.Errorf("got %q, want the leader that was just named", got)
		}
		time.Sleep(2 * unfitHintLife)
		for range 20 {
			if got := r.Leader(0); got != "fit" {
				t.Fatalf("got %q, want the fit replica", got)
			}
		}
	})
}
