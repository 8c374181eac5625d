package fleet

import (
	"context"
	"slices"

	v1 "github.com/sluice-iot/sluice/api/v1"
	"github.com/sluice-iot/sluice/shard/device/health"
	"github.com/sluice-iot/sluice/shard/machine"
	"github.com/sluice-iot/sluice/telemetry"
)

// Health is Reader.Devices, with those that have nothing but credentials. IDs count without Latest.
func (b *Service) Health(ctx context.Context, q DeviceQuery) ([]v1.DeviceHealth, error) {
	if _, err := b.ShardCount(); err != nil {
		return nil, err
	}
	found, err := b.Shards.Devices(ctx, machine.DeviceQuery{IDs: q.IDs, After: q.After, Limit: q.Limit, Where: q.Where, Now: q.Now, Registered: true})
	out := make([]v1.DeviceHealth, 0, len(found))
	for i := range found {
		if h := describeHealth(&found[i]); h != nil {
			out = append(out, v1.DeviceHealth{ID: found[i].ID, Health: *h})
		}
	}
	return out, err
}

// describeHealth is nil if the shard has not told it.
func describeHealth(d *machine.Device) *v1.Health {
	life := d.Life
	if life == nil {
		return nil
	}
	out := &v1.Health{State: life.State, Reason: life.Reason, Battery: describeGauge(life.Battery), Signal: describeGauge(life.Signal), Severity: v1.Float(life.Severity)}
	if i := slices.IndexFunc(d.Attributes, func(a telemetry.Attribute) bool { return a.Key == telemetry.FleetGroup }); i >= 0 {
		out.Groups = slices.Collect(telemetry.Items(d.Attributes[i].Value))
	}
	out.Silent = life.Silent
	out.SilentAfter = v1.Float(life.SilentAfter) / 1e6
	if life.Since != 0 {
		out.Since = pointerTo(v1.Time(life.Since))
	}
	if life.HasSent {
		out.LastSeen = pointerTo(v1.Time(d.LastSeen))
	}
	if life.Rate != nil {
		out.Rate = pointerTo(v1.Float(*life.Rate))
	}
	if life.Battery != nil {
		if days, ok := life.Battery.Days(); ok {
			out.Battery.Days = pointerTo(v1.Float(days))
		}
	}
	return out
}

func describeGauge(g *health.Gauge) *v1.Gauge {
	if g == nil {
		return nil
	}
	out := &v1.Gauge{Sensor: g.Sensor, Time: v1.Time(g.Time), Value: v1.Float(g.Value)}
	if g.HasTrend {
		out.Trend = pointerTo(v1.Float(g.Trend))
	}
	return out
}

func pointerTo[T any](v T) *T { return &v }
