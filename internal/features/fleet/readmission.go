package fleet

import (
	"context"
	"fmt"
	"slices"

	v1 "github.com/sluice-iot/sluice/api/v1"
	"github.com/sluice-iot/sluice/shard/machine"
)

// DeletedDevices returns those of ids that were deleted and have not returned.
func (b *Service) DeletedDevices(ctx context.Context, ids []string) (deleted []machine.Device, _ error) {
	for batch := range slices.Chunk(ids, v1.DevicesMax) {
		found, err := b.Shards.Devices(ctx, machine.DeviceQuery{IDs: batch, Tell: machine.TellAttributes, WithDeleted: true})
		if err != nil {
			return nil, fmt.Errorf("look for deleted devices: %w", err)
		}
		deleted = append(deleted, slices.DeleteFunc(found, func(d machine.Device) bool { return !d.Deleted })...)
	}
	return deleted, nil
}

// checkNotBarred fails for a deleted device that must be registered again. Creating it would admit its telemetry.
func (b *Service) checkNotBarred(ctx context.Context, id string) error {
	deleted, err := b.DeletedDevices(ctx, []string{id})
	if len(deleted) > 0 && deleted[0].Barred {
		return fmt.Errorf("device %q was deleted: register it again with sluice device register: %w", id, v1.ErrConflict)
	}
	return err
}
