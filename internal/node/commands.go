package node

import (
	"context"

	"github.com/sluice-iot/sluice/broker"
	"github.com/sluice-iot/sluice/internal/auth/policy"
	"github.com/sluice-iot/sluice/internal/features/commands"
	commandstate "github.com/sluice-iot/sluice/internal/features/commands/state"
)

// openCommands makes what brings commands to devices, and takes their reports.
func (n *node) openCommands() {
	n.commands = commands.NewMapped(n.logger, n.registry, n.router, n.meta.Shards, n.mapper)
	n.commands.Serve(n.aws)
	n.mapper.OnCommands(func() {
		if b := n.broker.Load(); b != nil {
			b.AddressesChanged()
		}
	})
}

var (
	_ broker.Storer = (*policy.Rights)(nil)
)

// CountFinal counts the commands that have ended.
func (g guardedCommands) CountFinal(ctx context.Context, id string) (commandstate.Counts, int, error) {
	return g.node.commands.CountFinal(ctx, id)
}
