package cleanup

import (
	"context"
	"maps"
	"slices"
	"time"

	v1 "github.com/sluice-iot/sluice/api/v1"
	"github.com/sluice-iot/sluice/cluster/noderpc"
	"github.com/sluice-iot/sluice/internal/control/coordinator"
)

// Service reports the usage of all nodes, and prunes sessions.
type Service struct {
	*coordinator.Coordinator
}

// usageTimeout allows for a node with millions of devices and many files.
const usageTimeout = 30 * time.Second

var nodeUsage = noderpc.Method[struct{}, v1.NodeUsage]{Name: "usage", Bulk: true}

// ServeUsage answers the other nodes with measure, which may examine all devices and files.
func (b *Service) ServeUsage(measure func() (v1.NodeUsage, error)) {
	nodeUsage.Handle(b.Nodes, func(context.Context, struct{}) (v1.NodeUsage, error) { return measure() })
}

// Usage asks all nodes, and needs no quorum.
func (b *Service) Usage(ctx context.Context) (v1.Usage, error) {
	answers := coordinator.AskNodes(ctx, b.Coordinator, nodeUsage, usageTimeout)
	out := v1.Usage{Nodes: []v1.NodeUsage{}}
	for _, id := range slices.Sorted(maps.Keys(answers)) {
		out.Nodes = append(out.Nodes, answers[id])
	}
	for _, id := range slices.Sorted(maps.Keys(b.Meta.State().Nodes)) {
		if _, answered := answers[id]; !answered {
			out.Missing = append(out.Missing, id)
		}
	}
	return out, nil
}
