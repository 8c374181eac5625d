package backend

import (
	"context"
	"errors"

	"github.com/sluice-iot/sluice/api"
	v1 "github.com/sluice-iot/sluice/api/v1"
	"github.com/sluice-iot/sluice/device"
	"github.com/sluice-iot/sluice/internal/lib/feature"
	"github.com/sluice-iot/sluice/shard/rpc"
	"github.com/sluice-iot/sluice/telemetry"
)

// rangeDeleter is an optional part of Shards.
type rangeDeleter interface {
	DeleteReadings(ctx context.Context, number device.ID, d telemetry.RangeDeletion) (telemetry.RangeDeletion, error)
}

// corrections implements api.Corrections.
type corrections struct {
	backend *Backend
	shards  rangeDeleter
}

func (c corrections) DeleteReadings(ctx context.Context, d telemetry.RangeDeletion) error {
	if err := feature.Require(c.backend.Meta.State().Feature, feature.RangeDeletions, "deleting readings by range"); err != nil {
		return kindError{err, v1.ErrConflict}
	}
	if err := c.backend.checkWholeRollups(ctx, &d); err != nil {
		return err
	}
	_, err := c.shards.DeleteReadings(ctx, device.ID{}, d)
	if errors.Is(err, rpc.ErrUncertain) || errors.Is(err, device.ErrForgotten) || errors.Is(err, rpc.ErrVersion) {
		return &api.UnavailableError{Reason: "the deletion may be incomplete", Err: err}
	}
	return err
}
