package retention

import (
	"context"
	"errors"

	"github.com/sluice-iot/sluice/api/v1/apitype"
	"github.com/sluice-iot/sluice/shard/device"
	"github.com/sluice-iot/sluice/shard/rpc"
	"github.com/sluice-iot/sluice/telemetry"
)

// DeleteReadings deletes the readings selected by Device, Sensor, From and To. When it returns, no query includes them.
// It returns ErrNotFound for an unknown device.
func (b *Service) DeleteReadings(ctx context.Context, d telemetry.RangeDeletion) error {
	if _, err := b.ShardCount(); err != nil {
		return err
	}
	if err := b.checkWholeRollups(ctx, &d); err != nil {
		return err
	}
	_, err := b.Shards.DeleteReadings(ctx, device.ID{}, d)
	if errors.Is(err, rpc.ErrUncertain) || errors.Is(err, device.ErrForgotten) || errors.Is(err, rpc.ErrVersion) {
		return &apitype.UnavailableError{Reason: "the deletion may be incomplete", Err: err}
	}
	return err
}
