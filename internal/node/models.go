package node

import (
	"context"

	"github.com/sluice-iot/sluice/cluster/blob"
	"github.com/sluice-iot/sluice/internal/features/models"
)

// keepModelFiles tells the firmware file store which models it has to keep.
func (n *node) keepModelFiles(refs []blob.Ref) { n.updates.files.WantFor(models.Kind, refs) }

func (n *node) modelDeps() *models.Deps {
	return &models.Deps{
		Settings: n.settings, Files: n.updates.files, Feed: n.feed, Shards: n.router, Sensors: n.sensors, Publish: n.intake.Publish,
		ShardCount: func() uint32 { return n.meta.State().Shards },
	}
}

func (n *node) modelService() *models.Service {
	n.models.Serve(n.nodes)
	return &models.Service{Deps: n.modelDeps(), Nodes: n.nodes, Peers: n.reachablePeers}
}

func (n *node) runModels(ctx context.Context) (func() error, error) {
	return untilStopped(ctx, func(ctx context.Context) { n.models.Run(ctx, n.modelDeps()) }), nil
}
