package operations

import (
	"context"
	"slices"
	"time"

	"github.com/sluice-iot/sluice/cluster/gossip"
	"github.com/sluice-iot/sluice/internal/lib/retry"
	"github.com/sluice-iot/sluice/shard/rpc"
)

const (
	suspicionTimeout = 2 * time.Second // several rounds of probes
	suspicionRetry   = 100 * time.Millisecond
)

// settledMembers waits briefly while gossip suspects a node that has just sent its view. A busy node misses a few probes,
// which must not raise the alarm for a node that is down. A lasting suspicion, as with a blocked UDP port, is reported.
func settledMembers(ctx context.Context, members func() []gossip.Member, views map[string][]rpc.ReplicaStatus) []gossip.Member {
	doubtful := func(m gossip.Member) bool {
		_, responded := views[m.Peer]
		return responded && m.State == gossip.Suspect
	}
	deadline := time.Now().Add(suspicionTimeout)
	for {
		list := members()
		if !slices.ContainsFunc(list, doubtful) || !time.Now().Before(deadline) || !retry.Wait(ctx, suspicionRetry) {
			return list
		}
	}
}
