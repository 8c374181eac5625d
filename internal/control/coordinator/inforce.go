package coordinator

import (
	"context"
	"errors"
	"slices"
	"strings"
	"time"

	"github.com/sluice-iot/sluice/api/v1/apitype"
	"github.com/sluice-iot/sluice/cluster"
)

// inForceMax is how long a change waits for the nodes to follow; they do so within milliseconds.
const inForceMax = 5 * time.Second

// AwaitSettings returns when every connected node uses the settings of a kind which the cluster has now.
func (b *Coordinator) AwaitSettings(ctx context.Context, kind string) error {
	ctx, cancel := context.WithTimeout(ctx, inForceMax)
	defer cancel()
	want, err := b.Documents.Version(ctx, kind)
	if err != nil {
		return &apitype.UnavailableError{Reason: "the change is committed, but this node has not applied it yet", Err: err}
	}
	return b.awaitVersion(ctx, kind, want)
}

func (b *Coordinator) awaitVersion(ctx context.Context, kind string, want uint64) error {
	for {
		behind := b.lagging(ctx, kind, want)
		if len(behind) == 0 {
			return nil
		}
		select {
		case <-ctx.Done():
			slices.Sort(behind)
			return &apitype.UnavailableError{Reason: "the change is committed, but these nodes have not applied it yet: " + strings.Join(behind, ", ")}
		case <-time.After(20 * time.Millisecond):
		}
	}
}

// lagging lists the connected nodes that report an earlier version or time out: a stalled node goes on serving its clients.
func (b *Coordinator) lagging(ctx context.Context, kind string, want uint64) (nodes []string) {
	ctx, cancel := context.WithTimeout(ctx, ReportTimeout)
	defer cancel()
	for _, r := range ReportMethod.AskAll(ctx, b.Nodes, b.Reachable(), struct{}{}) {
		behind := r.Err == nil && r.Value.InForce[kind] < want || errors.Is(r.Err, context.DeadlineExceeded)
		if id, _, err := cluster.SplitPeer(r.Peer); err == nil && behind {
			nodes = append(nodes, string(id))
		}
	}
	return nodes
}
