package route

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/sluice-iot/sluice/internal/lib/clock"
	"github.com/sluice-iot/sluice/shard/device"
	"github.com/sluice-iot/sluice/shard/device/attributes"
	"github.com/sluice-iot/sluice/shard/device/quarantine"
	"github.com/sluice-iot/sluice/shard/device/readings"
	"github.com/sluice-iot/sluice/shard/machine"
	"github.com/sluice-iot/sluice/shard/rpc"
	"github.com/sluice-iot/sluice/store"
	"github.com/sluice-iot/sluice/telemetry"
)

// listAll asks a component of all shards, or of some, for lists, and makes one of them.
func listAll[T any](ctx context.Context, r *Router, kind device.Kind, request []byte, compare func(a, b T) int, some ...telemetry.ShardID) (all []T, err error) {
	parts, err := r.QueryAll(ctx, kind, request, some...)
	if err != nil {
		return nil, err
	}
	for id, b := range parts {
		var list []T
		if err := json.Unmarshal(b, &list); err != nil {
			return nil, fmt.Errorf("decode list of shard %d: %w", id, err)
		}
		all = append(all, list...)
	}
	slices.SortFunc(all, compare)
	return all, nil
}

// Device describes one device.
func (r *Router) Device(ctx context.Context, id string) (machine.Device, error) {
	home, err := r.shardOf(id)
	if err != nil {
		return machine.Device{}, err
	}
	request, err := json.Marshal(machine.DeviceQuery{IDs: []string{id}, Tell: machine.TellAll, Now: clock.Micros(time.Now())})
	if err != nil {
		return machine.Device{}, err
	}
	b, err := r.Query(ctx, home, machine.Devices, request)
	if err != nil {
		return machine.Device{}, err
	}
	var found []machine.Device
	if err := json.Unmarshal(b, &found); err != nil {
		return machine.Device{}, err
	}
	if len(found) == 0 {
		return machine.Device{}, fmt.Errorf("device %q: %w", id, device.ErrNotFound)
	}
	return found[0], nil
}

// Attributes reads a device's attributes, never stale ones; device.ErrNotFound when
// the device is not known.
func (r *Router) Attributes(ctx context.Context, id string) (attributes.Attributes, error) {
	var a attributes.Attributes
	home, err := r.shardOf(id)
	if err != nil {
		return a, err
	}
	b, err := r.Query(ctx, home, attributes.Kind, []byte(id))
	if err != nil {
		return a, err
	}
	return a, json.Unmarshal(b, &a)
}

// OutcomeUnknownError answers a put that was proposed and not answered in time:
// it may take effect, now or a little later, or never.
type OutcomeUnknownError struct {
	Device string
	Err    error
}

func (e *OutcomeUnknownError) Error() string {
	return fmt.Sprintf("the attributes of device %q may or may not have been stored: read them before retrying", e.Device)
}

// Unwrap gives the last attempt's error.
func (e *OutcomeUnknownError) Unwrap() error { return e.Err }

// Is makes errors.Is(err, store.ErrUnavailable) true.
func (e *OutcomeUnknownError) Is(target error) bool { return target == store.ErrUnavailable }

// PutAttributes replaces a device's attributes, once, however often that is tried under the same number (zero: it has
// none). After an *OutcomeUnknownError it may have had its effect, after any other error it certainly has none.
func (r *Router) PutAttributes(ctx context.Context, number device.ID, p attributes.Put) (attributes.Result, error) {
	if err := p.Check(); err != nil {
		return attributes.Result{}, fmt.Errorf("%w: %w", device.ErrInvalid, err)
	}
	home, err := r.shardOf(p.Device)
	if err != nil {
		return attributes.Result{}, err
	}
	b, err := r.Once(ctx, home, number, p.Request())
	if errors.Is(err, rpc.ErrUncertain) || errors.Is(err, device.ErrForgotten) {
		return attributes.Result{}, &OutcomeUnknownError{Device: p.Device, Err: err}
	}
	if err != nil {
		return attributes.Result{}, err
	}
	return attributes.ReadResult(b)
}

// Quarantined lists the quarantine of every shard.
func (r *Router) Quarantined(ctx context.Context) (map[telemetry.ShardID][]quarantine.Message, error) {
	return perShard[[]quarantine.Message](ctx, r, quarantine.Kind)
}

// RemoveQuarantined settles quarantined messages of one shard.
func (r *Router) RemoveQuarantined(ctx context.Context, id telemetry.ShardID, ids ...uint64) error {
	_, err := r.Call(ctx, id, quarantine.Remove(ids...))
	return err
}

// Counts is the ledger of every shard.
func (r *Router) Counts(ctx context.Context) (map[telemetry.ShardID]readings.Counts, error) {
	return perShard[readings.Counts](ctx, r, readings.Kind)
}

func perShard[T any](ctx context.Context, r *Router, kind device.Kind) (map[telemetry.ShardID]T, error) {
	parts, err := r.QueryAll(ctx, kind, nil)
	out := make(map[telemetry.ShardID]T, len(parts))
	for id, b := range parts {
		var v T
		if err := json.Unmarshal(b, &v); err != nil {
			return nil, fmt.Errorf("decode response of shard %d: %w", id, err)
		}
		out[id] = v
	}
	return out, err
}
