package backend

import (
	"context"
	"errors"
	"slices"
	"strings"
	"time"

	"github.com/sluice-iot/sluice/cluster"
	"github.com/sluice-iot/sluice/internal/server"
)

// inForceMax is how long a change waits for the nodes to follow; they do so within milliseconds.
const inForceMax = 5 * time.Second

// inForce returns when every connected node uses the settings of a kind which the cluster has now.
func (b *Backend) inForce(ctx context.Context, kind string) error {
	ctx, cancel := context.WithTimeout(ctx, inForceMax)
	defer cancel()
	want, err := b.Documents.Version(ctx, kind)
	if err != nil {
		return &server.UnavailableError{Reason: "the change is committed, but this node has not applied it yet", Err: err}
	}
	return b.awaitVersion(ctx, kind, want)
}

// AwaitSettings waits until all reachable nodes use the latest documents of a kind.
func (b *Backend) AwaitSettings(ctx context.Context, kind string) error { return b.inForce(ctx, kind) }

func (b *Backend) awaitVersion(ctx context.Context, kind string, want uint64) error {
	for {
		behind := b.lagging(ctx, kind, want)
		if len(behind) == 0 {
			return nil
		}
		select {
		case <-ctx.Done():
			slices.Sort(behind)
			return &server.UnavailableError{Reason: "the change is committed, but these nodes have not applied it yet: " + strings.Join(behind, ", ")}
		case <-time.After(20 * time.Millisecond):
		}
	}
}

// lagging lists the connected nodes that report an earlier version or time out: a stalled node goes on serving its clients.
func (b *Backend) lagging(ctx context.Context, kind string, want uint64) (nodes []string) {
	ctx, cancel := context.WithTimeout(ctx, reportMax)
	defer cancel()
	for _, r := range report.AskAll(ctx, b.Nodes, b.reachable(), struct{}{}) {
		behind := r.Err == nil && r.Value.InForce[kind] < want || errors.Is(r.Err, context.DeadlineExceeded)
		if id, _, err := cluster.SplitPeer(r.Peer); err == nil && behind {
			nodes = append(nodes, string(id))
		}
	}
	return nodes
}
