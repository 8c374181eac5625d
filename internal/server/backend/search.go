package backend

import (
	"context"
	"encoding/json"
	"fmt"

	v1 "github.com/sluice-iot/sluice/api/v1"
	"github.com/sluice-iot/sluice/internal/server"
	"github.com/sluice-iot/sluice/shard/machine"
)

// CountDevices implements api.Fleet.
func (b *Backend) CountDevices(ctx context.Context, q server.DeviceQuery) (sum int, err error) {
	if _, err := b.fleetShards(); err != nil {
		return 0, err
	}
	selection := selectionOf(&q)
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

// SortedDevices implements api.Reader.
func (b *Backend) SortedDevices(ctx context.Context, q server.DeviceQuery, order string) ([]v1.Device, []string, error) {
	if _, err := machine.ParseDeviceOrder(order); err != nil {
		return nil, nil, kindError{err, v1.ErrInvalid}
	}
	if _, err := b.fleetShards(); err != nil {
		return nil, nil, err
	}
	selection := selectionOf(&q)
	selection.Sort = order
	selection.AfterPosition = q.After
	selection.Limit = q.Limit
	found, err := b.Shards.Devices(ctx, selection)
	devices, positions := make([]v1.Device, len(found)), make([]string, len(found))
	for i := range found {
		devices[i] = describeDevice(&found[i])
		positions[i] = found[i].Position
	}
	return devices, positions, err
}
