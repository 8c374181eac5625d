package fleet

import (
	"context"
	"encoding/json"
	"fmt"

	v1 "github.com/sluice-iot/sluice/api/v1"
	"github.com/sluice-iot/sluice/internal/control/coordinator"
	"github.com/sluice-iot/sluice/shard/machine"
)

// CountDevices is the number of those that Reader.Devices lists for Where, Search and Registered.
func (b *Service) CountDevices(ctx context.Context, q DeviceQuery) (sum int, err error) {
	if _, err := b.ShardCount(); err != nil {
		return 0, err
	}
	selection := SelectionOf(&q)
	selection.Count = true
	request, err := json.Marshal(selection)
	if err != nil {
		return 0, err
	}
	parts, err := b.Shards.QueryAll(ctx, machine.Devices, request)
	for id, part := range parts {
		var n int
		if err := json.Unmarshal(part, &n); err != nil {
			return 0, fmt.Errorf("decode device count of shard %d: %w", id, err)
		}
		sum += n
	}
	return sum, err
}

// SortedDevices returns devices with their positions, one of which q.After can be. An unknown order is ErrInvalid.
func (b *Service) SortedDevices(ctx context.Context, q DeviceQuery, order string) ([]v1.Device, []string, error) {
	if _, err := machine.ParseDeviceOrder(order); err != nil {
		return nil, nil, coordinator.WithKind(err, v1.ErrInvalid)
	}
	if _, err := b.ShardCount(); err != nil {
		return nil, nil, err
	}
	selection := SelectionOf(&q)
	selection.Sort = order
	selection.AfterPosition = q.After
	selection.Limit = q.Limit
	found, err := b.Shards.Devices(ctx, selection)
	devices, positions := make([]v1.Device, len(found)), make([]string, len(found))
	for i := range found {
		devices[i] = DescribeDevice(&found[i])
		positions[i] = found[i].Position
	}
	return devices, positions, err
}
