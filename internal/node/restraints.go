package node

import (
	"context"
	"net"
	"slices"

	"github.com/sluice-iot/sluice/broker/usage"
	"github.com/sluice-iot/sluice/telemetry"
)

func (n *node) useBlocks(texts map[string]string) error {
	err := n.restraints.UseBlocks(texts)
	if b := n.broker.Load(); b != nil {
		b.CloseBlocked()
	}
	return err
}

func (n *node) clientBlocked(client string, remote net.Addr, block, reason string) {
	n.login.Blocked(client, remote, reason, "to end the block: sluice settings delete block "+block)
}

// groupsOf implements restraint.Groups.
func (n *node) groupsOf(ctx context.Context, devices []string) map[string][]string {
	const noRevision = ^uint64(0)
	known := map[string]uint64{}
	for _, id := range devices {
		if telemetry.ValidDeviceID(id) {
			known[id] = noRevision
		}
	}
	found, err := n.router.Fleet(ctx, known)
	if err != nil {
		n.logger.Debug("cannot look up the groups of some devices for their rate limits", "err", err)
	}
	groups := make(map[string][]string, len(found))
	for id, device := range found {
		groups[id] = slices.Collect(telemetry.Items(device.Attributes[telemetry.FleetGroup]))
	}
	return groups
}

func (n *node) usage(clients int) usage.Report {
	if b := n.broker.Load(); b != nil {
		return b.Usage(clients)
	}
	return usage.Report{}
}
