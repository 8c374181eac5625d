package backend

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"time"

	v1 "github.com/sluice-iot/sluice/api/v1"
	"github.com/sluice-iot/sluice/internal/lib/clock"
	"github.com/sluice-iot/sluice/internal/server"
	"github.com/sluice-iot/sluice/shard/machine"
	"github.com/sluice-iot/sluice/shard/route"
	"github.com/sluice-iot/sluice/store"
	"github.com/sluice-iot/sluice/telemetry"
)

type reader interface {
	Await(ctx context.Context, device string, writes []telemetry.Write) error
	Devices(context.Context, machine.DeviceQuery) ([]machine.Device, error)
	Device(ctx context.Context, id string) (machine.Device, error)
}

// Await implements api.Reader.
func (b *Backend) Await(ctx context.Context, device string, writes []telemetry.Write) error {
	err := b.Shards.Await(ctx, device, writes)
	if errors.Is(err, route.ErrNotReached) {
		return fmt.Errorf("the token refers to an unknown write (%w); it was issued by another cluster or before a data loss: omit it", errors.Join(err, v1.ErrConflict))
	}
	return err
}

// Devices implements api.Reader.
func (b *Backend) Devices(ctx context.Context, q server.DeviceQuery) ([]v1.Device, error) {
	tell := machine.TellAttributes
	if q.Latest {
		tell = machine.TellLatest
		q.Now = cmp.Or(q.Now, clock.Micros(time.Now()))
	}
	selection := selectionOf(&q)
	selection.IDs = q.IDs
	selection.After = q.After
	selection.Limit = q.Limit
	selection.Tell = tell
	ds, err := b.Shards.Devices(ctx, selection)
	out := make([]v1.Device, len(ds))
	for i := range ds {
		out[i] = describeDevice(&ds[i])
	}
	return out, err
}

// Device implements api.Reader.
func (b *Backend) Device(ctx context.Context, id string) (v1.Device, error) {
	d, err := b.Shards.Device(ctx, id)
	return describeDevice(&d), err
}

func describeDevice(d *machine.Device) v1.Device {
	out := v1.Device{ID: d.ID, FirstSeen: v1.Time(d.FirstSeen), LastSeen: v1.Time(d.LastSeen), Health: describeHealth(d)}
	if len(d.Attributes) > 0 {
		out.Attributes = texts(d.Attributes)
	}
	for _, l := range d.Latest {
		r := server.ReadingOf(&store.Point{Time: l.Time, Sensor: l.Sensor, Value: l.Value, Score: l.Score, Quality: l.Quality})
		r.Condition, r.Unit = string(l.Condition), l.Unit
		out.Latest = append(out.Latest, r)
		if l.Derived {
			out.Outputs = append(out.Outputs, l.Sensor)
		}
	}
	for _, s := range d.States {
		key := telemetry.Key{Sensor: s.Sensor, IsText: true, Text: s.Text}
		r := server.ReadingOf(&store.Point{Time: s.Time, Sensor: key.String(), Quality: s.Quality})
		r.Condition, r.Unit = string(s.Condition), s.Unit
		out.States = append(out.States, r)
	}
	if d.MaintenanceUntil > clock.Micros(time.Now()) {
		until := v1.Time(d.MaintenanceUntil)
		out.MaintenanceUntil = &until
	}
	for i := range d.Open {
		out.Anomalies = append(out.Anomalies, server.AnomalyOf(&d.Open[i]))
	}
	return out
}
