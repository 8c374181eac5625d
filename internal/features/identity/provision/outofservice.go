package provision

import (
	"context"
	"fmt"

	"github.com/sluice-iot/sluice/shard/machine"
)

// isOutOfService reports whether a device is suspended or retired. A disabled account counts as suspended.
func (s *Service) isOutOfService(ctx context.Context, id string) (bool, error) {
	found, err := s.Shards.Devices(ctx, machine.DeviceQuery{IDs: []string{id}, Where: `state in ("suspended", "retired")`, Registered: true})
	if err != nil {
		return false, fmt.Errorf("read the state of device %s: %w", id, err)
	}
	return len(found) > 0, nil
}
