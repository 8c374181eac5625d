package fleet

import (
	"cmp"
	"context"
	"time"

	v1 "github.com/sluice-iot/sluice/api/v1"
	"github.com/sluice-iot/sluice/internal/features/alerts/convert"
	"github.com/sluice-iot/sluice/internal/lib/clock"
	"github.com/sluice-iot/sluice/shard/machine"
	"github.com/sluice-iot/sluice/store"
	"github.com/sluice-iot/sluice/telemetry"
)

// Devices lists devices in ascending byte order of their ids, see DeviceQuery.
// Anomalies may be left empty, and Latest unless it is asked for.
func (b *Service) Devices(ctx context.Context, q DeviceQuery) ([]v1.Device, error) {
	tell := machine.TellAttributes
	if q.Latest {
		tell = machine.TellLatest
		q.Now = cmp.Or(q.Now, clock.Micros(time.Now()))
	}
	selection := SelectionOf(&q)
	selection.IDs = q.IDs
	selection.After = q.After
	selection.Limit = q.Limit
	selection.Tell = tell
	ds, err := b.Shards.Devices(ctx, selection)
	out := make([]v1.Device, len(ds))
	for i := range ds {
		out[i] = DescribeDevice(&ds[i])
	}
	return out, err
}

// Device describes one device in full; ErrNotFound when it is not known.
func (b *Service) Device(ctx context.Context, id string) (v1.Device, error) {
	d, err := b.Shards.Device(ctx, id)
	return DescribeDevice(&d), err
}

// DescribeDevice returns the wire form of a device.
func DescribeDevice(d *machine.Device) v1.Device {
	out := v1.Device{ID: d.ID, FirstSeen: v1.Time(d.FirstSeen), LastSeen: v1.Time(d.LastSeen), Health: describeHealth(d)}
	if len(d.Attributes) > 0 {
		out.Attributes = AttributeMap(d.Attributes)
	}
	for _, l := range d.Latest {
		r := ReadingOf(&store.Point{Time: l.Time, Sensor: l.Sensor, Value: l.Value, Score: l.Score, Quality: l.Quality})
		r.Condition, r.Unit = string(l.Condition), l.Unit
		out.Latest = append(out.Latest, r)
		if l.Derived {
			out.Outputs = append(out.Outputs, l.Sensor)
		}
	}
	for _, s := range d.States {
		key := telemetry.Key{Sensor: s.Sensor, IsText: true, Text: s.Text}
		r := ReadingOf(&store.Point{Time: s.Time, Sensor: key.String(), Quality: s.Quality})
		r.Condition, r.Unit = string(s.Condition), s.Unit
		out.States = append(out.States, r)
	}
	if d.MaintenanceUntil > clock.Micros(time.Now()) {
		until := v1.Time(d.MaintenanceUntil)
		out.MaintenanceUntil = &until
	}
	for i := range d.Open {
		out.Anomalies = append(out.Anomalies, convert.AnomalyOf(&d.Open[i]))
	}
	return out
}

// DeviceQuery selects devices.
type DeviceQuery struct {
	After string // resume behind this id; "" is the start
	Limit int    // > 0
	Where string // an expression of shard/device/filter that parses; "" is all
	Now   int64  // microseconds, what times before now in Where refer to

	Search     string // words that they have as well, see filter.Search
	Registered bool   // with those that have nothing but credentials

	Latest bool     // with their latest readings
	IDs    []string // those of these devices that are known, in place of all that the others select

	Silent bool // only the active devices that are silent at Now
}
