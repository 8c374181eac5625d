package meta

import (
	"context"

	"github.com/sluice-iot/sluice/cluster/placement"
)

// InitAt creates a cluster of one shard as a release with a lower feature level did.
func (m *Meta) InitAt(ctx context.Context, level uint32, nodes []Node) error {
	if err := m.bootstrap(); err != nil {
		return err
	}
	var places []placement.Node
	for _, n := range nodes {
		places = append(places, placement.Node{ID: n.ID, Zone: n.Zone})
	}
	defer rouse(m.wake)
	return m.proposeHere(ctx, initCluster{ClusterID: "earlier", Shards: 1, Replicas: 3, Nodes: nodes, Table: placement.Seed(places, 1, 3), Feature: level})
}
