package node

import (
	"context"

	"github.com/sluice-iot/sluice/firmware/blob"
	"github.com/sluice-iot/sluice/internal/services/serving"
)

// keepModelFiles tells the firmware file store which models it has to keep.
func (n *node) keepModelFiles(refs []blob.Ref) { n.updates.files.WantFor(serving.Kind, refs) }

func (n *node) modelDeps() *serving.Deps {
	return &serving.Deps{
		Settings: n.settings, Files: n.updates.files, Feed: n.feed, Shards: n.router, Sensors: n.sensors, Publish: n.intake.Publish,
		ShardCount: func() uint32 { return n.meta.State().Shards },
	}
}

func (n *node) modelService() *serving.Service {
	n.models.Serve(n.nodes)
	return &serving.Service{Deps: n.modelDeps(), Nodes: n.nodes, Peers: n.reachablePeers}
}

func (n *node) runModels(ctx context.Context) (func() error, error) {
	return untilStopped(ctx, func(ctx context.Context) { n.models.Run(ctx, n.modelDeps()) }), nil
}
