package operations

import (
	"context"
	"slices"
	"time"

	v1 "github.com/sluice-iot/sluice/api/v1"
	"github.com/sluice-iot/sluice/cluster/meta"
	"github.com/sluice-iot/sluice/internal/lib/retry"
	"github.com/sluice-iot/sluice/shard/rpc"
)

// Replicas asks the nodes for the state of their replicas.
type Replicas interface {
	// Status returns the replicas of every node that answers, by peer.
	Status(ctx context.Context, digests bool) (map[string][]rpc.ReplicaStatus, error)
}

const (
	transferTimeout = time.Second
	transferRetry   = 100 * time.Millisecond
)

// settledViews returns the status of all replicas by peer. It waits briefly for leadership transfers,
// which are routine and must not raise the alarm for shards without a leader.
func settledViews(ctx context.Context, shards Replicas, st *meta.State) (map[string][]rpc.ReplicaStatus, error) {
	deadline := time.Now().Add(transferTimeout)
	for {
		last := time.Now().After(deadline)
		views, err := shards.Status(ctx, false)
		if err != nil || last || !transferring(st, views) || !retry.Wait(ctx, transferRetry) {
			return views, err
		}
	}
}

// transferring reports whether a shard has no leader although all its nodes respond.
func transferring(st *meta.State, views map[string][]rpc.ReplicaStatus) bool {
	silent := func(r v1.Replica) bool { return len(views[st.Nodes[r.Node].Peer()]) == 0 }
	return slices.ContainsFunc(View(st, views), func(s v1.Shard) bool {
		return s.Leader == "" && !slices.ContainsFunc(s.Replicas, silent)
	})
}
