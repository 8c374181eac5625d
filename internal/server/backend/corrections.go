package backend

import (
	"context"
	"errors"

	"github.com/sluice-iot/sluice/internal/server"
	"github.com/sluice-iot/sluice/shard/device"
	"github.com/sluice-iot/sluice/shard/rpc"
	"github.com/sluice-iot/sluice/telemetry"
)

// rangeDeleter is the part of Shards that deletes readings.
type rangeDeleter interface {
	DeleteReadings(ctx context.Context, number device.ID, d telemetry.RangeDeletion) (telemetry.RangeDeletion, error)
}

// DeleteReadings implements api.Corrections.
func (b *Backend) DeleteReadings(ctx context.Context, d telemetry.RangeDeletion) error {
	if _, err := b.fleetShards(); err != nil {
		return err
	}
	if err := b.checkWholeRollups(ctx, &d); err != nil {
		return err
	}
	_, err := b.Shards.DeleteReadings(ctx, device.ID{}, d)
	if errors.Is(err, rpc.ErrUncertain) || errors.Is(err, device.ErrForgotten) || errors.Is(err, rpc.ErrVersion) {
		return &server.UnavailableError{Reason: "the deletion may be incomplete", Err: err}
	}
	return err
}
