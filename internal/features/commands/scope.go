package commands

import (
	"context"

	commandstate "github.com/sluice-iot/sluice/internal/features/commands/state"
	"github.com/sluice-iot/sluice/internal/httpapi"
)

// datedCommands hides the commands that a device got while it did not belong to the groups of the caller. Such a caller always
// names one device.
type datedCommands struct{ Commands }

// List implements Commands.
func (c datedCommands) List(ctx context.Context, q commandstate.Selection) ([]*commandstate.Command, error) {
	dated, err := httpapi.GroupScopeOf(ctx).Periods(ctx, q.Device)
	if err != nil {
		return nil, err
	}
	periods := dated[q.Device]
	var visible []*commandstate.Command
	for {
		page, err := c.Commands.List(ctx, q)
		if err != nil || periods == nil {
			return page, err
		}
		for _, command := range page {
			q.AfterDevice = command.Device
			q.AfterSeq = command.Seq
			if periods.Contains(command.Created) {
				visible = append(visible, command)
			}
		}
		if len(page) < q.Limit || len(visible) >= q.Limit || q.ID != "" {
			return visible[:min(len(visible), q.Limit)], nil
		}
	}
}

// Cancel implements Commands.
func (c datedCommands) Cancel(ctx context.Context, device, id string, force bool) (*commandstate.Command, error) {
	if httpapi.GroupScopeOf(ctx) != nil {
		if found, err := c.List(ctx, commandstate.Selection{Device: device, ID: id, Limit: 1}); len(found) == 0 {
			return nil, err
		}
	}
	return c.Commands.Cancel(ctx, device, id, force)
}
