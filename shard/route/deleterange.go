package route

import (
	"context"
	"fmt"
	"math"

	"github.com/sluice-iot/sluice/shard/device"
	"github.com/sluice-iot/sluice/shard/machine"
	"github.com/sluice-iot/sluice/shard/rpc"
	"github.com/sluice-iot/sluice/store"
	"github.com/sluice-iot/sluice/telemetry"
)

// DeleteReadings deletes the readings that Device, Sensor, From and To select, and returns the complete record. Calls with the same
// nonzero number have one effect.
//
// An unknown device is a device.ErrNotFound; an invalid range or too many deletions, a device.ErrInvalid. After rpc.ErrUncertain or
// device.ErrForgotten, the readings may be deleted, and the call should be repeated.
func (r *Router) DeleteReadings(ctx context.Context, number device.ID, d telemetry.RangeDeletion) (telemetry.RangeDeletion, error) {
	if err := machine.CheckRange(&d); err != nil {
		return d, err
	}
	previous, err := r.previous(ctx, &d)
	if err != nil {
		return d, fmt.Errorf("find the last reading before the range: %w", err)
	}
	home, err := r.shardOf(d.Device)
	if err != nil {
		return d, err
	}
	response, err := r.Once(ctx, home, number, machine.DeleteRange(&d, previous))
	if err != nil {
		return d, err
	}
	d, earlier, err := machine.ReadDeletedRange(response)
	if err != nil {
		return d, fmt.Errorf("decode response of shard %d: %w", home, err)
	}
	for _, id := range earlier {
		if _, err := r.Call(Exempt(ctx), id, machine.EraseRange(&d)); err != nil {
			return d, fmt.Errorf("the readings are hidden, but shard %d may still store some from before a resize; repeat the deletion: %w: %w", id, rpc.ErrUncertain, err)
		}
	}
	return d, nil
}

// previousPage is how many readings previous requests at a time. Usually the first one is enough.
const previousPage = 100

// previous returns the newest reading before a range that can be a latest value, or nil. The state machine cannot read the store.
func (r *Router) previous(ctx context.Context, d *telemetry.RangeDeletion) (best *store.Point, _ error) {
	q := store.Query{Device: d.Device, Sensor: d.Sensor, From: math.MinInt64, To: d.From, Desc: true, Limit: previousPage, Include: telemetry.QualityText}
	for more := q.From < q.To; more && best == nil; {
		page, err := r.Readings(ctx, q)
		if err != nil {
			return nil, err
		}
		for i := range page {
			p := &page[i]
			if p.Quality&telemetry.QualityFuture == 0 && (best == nil || p.Time == best.Time && p.Received > best.Received) {
				best = p
			}
			q.After = p
		}
		more = len(page) == q.Limit
	}
	return best, nil
}
