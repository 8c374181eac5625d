package node

import (
	"context"

	"github.com/sluice-iot/sluice/internal/features/tables"
)

func (n *node) runTables(ctx context.Context) (func() error, error) {
	run := func(ctx context.Context) {
		n.tables.Run(ctx, tables.Deps{Feed: n.feed, Devices: n.router.Devices, Replica: n.host.Machine})
	}
	return untilStopped(ctx, func(ctx context.Context) { n.actOutside(ctx, run) }), nil
}
