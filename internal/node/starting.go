package node

import (
	"context"
	"time"

	"github.com/sluice-iot/sluice/shard/route"
)

// settingsWait is how long a query waits for a starting node. With a quorum, joining takes a fraction of that.
const settingsWait = 3 * time.Second

// awaitSettings implements httpapi.Config.BeforeRead. Until a node has caught up with the meta group, its sensor declarations
// and mappings may be outdated or missing, so a query that begins earlier must not succeed.
func (n *node) awaitSettings(ctx context.Context) context.Context {
	select {
	case <-n.settingsKnown:
		return ctx
	default:
	}
	if n.identity.ClusterID() == "" { // there is no shard to ask yet
		return route.Premature(ctx)
	}
	select {
	case <-n.settingsKnown:
		return ctx
	case <-time.After(settingsWait):
	case <-ctx.Done():
	}
	return route.Premature(ctx)
}
