package node

import "github.com/sluice-iot/sluice/commands"

// openCommands makes what brings commands to devices, and takes their reports.
func (n *node) openCommands() {
	n.commands = commands.New(n.logger, n.registry, n.router, func() (shards, level uint32) {
		st := n.meta.State()
		return st.Shards, st.Feature
	})
	n.commands.Serve(n.aws)
}
