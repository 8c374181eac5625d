package fleet

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"maps"
	"slices"
	"time"

	v1 "github.com/sluice-iot/sluice/api/v1"
	"github.com/sluice-iot/sluice/cluster/meta"
	"github.com/sluice-iot/sluice/internal/lib/clock"
	"github.com/sluice-iot/sluice/shard/detection"
	"github.com/sluice-iot/sluice/shard/device/sensor"
)

// ListSensors examines all series of the cluster.
func (b *Service) ListSensors(ctx context.Context) (list v1.SensorList, err error) {
	inventory, err := b.sensorInventory(ctx)
	if err != nil {
		return list, err
	}
	detectors, err := detection.Parse(b.Documents.Texts(ctx, detection.Kind)[detection.Document])
	if err != nil {
		return list, err
	}
	texts := b.Documents.Texts(ctx, sensor.Kind)
	all, _ := sensor.Decode(sensor.WithDefaults(texts, b.Documents.Texts(ctx, meta.Mappings))) // the status names invalid ones
	list = v1.SensorList{Sensors: []v1.Sensor{}, Truncated: inventory.Truncated}
	used := map[string]bool{}
	for _, u := range inventory.Sensors {
		used[u.Setting] = true
		list.Sensors = append(list.Sensors, describeSensor(u, all[u.Setting], detectors))
	}
	for name, d := range all {
		if !used[name] && texts[name] != "" {
			list.Sensors = append(list.Sensors, describeSensor(&sensor.Usage{Sensor: d.Sensor, Setting: name}, d, detectors))
		}
	}
	slices.SortFunc(list.Sensors, func(a, b v1.Sensor) int {
		return cmp.Or(cmp.Compare(a.Name, b.Name), cmp.Compare(a.Setting, b.Setting))
	})
	return list, nil
}

func (b *Service) sensorInventory(ctx context.Context) (sum sensor.Inventory, err error) {
	if _, err := b.ShardCount(); err != nil {
		return sum, err
	}
	parts, err := b.Shards.QueryAll(ctx, sensor.Component, sensor.InventoryQuery(clock.Micros(time.Now())))
	if err != nil {
		return sum, err
	}
	for id, part := range parts {
		var inventory sensor.Inventory
		if err := json.Unmarshal(part, &inventory); err != nil {
			return sum, fmt.Errorf("decode the sensors of shard %d: %w", id, err)
		}
		sum.Add(&inventory)
	}
	return sum, nil
}

func describeSensor(u *sensor.Usage, d sensor.Declaration, detectors *detection.Settings) v1.Sensor {
	assumed := sensor.Measurement
	if 2*u.States > u.Series {
		assumed = sensor.Discrete
	}
	s := v1.Sensor{
		Name: u.Sensor, Setting: u.Setting, Type: string(cmp.Or(d.Type, assumed)), Assumed: d.Type == "",
		Series: u.Series, Stale: u.Stale, Units: slices.Sorted(slices.Values(u.Units)),
		Min: d.Min, Max: d.Max, ErrorCodes: d.ErrorCodes, MinChange: cmp.Or(d.MinChange, detectors.MinChanges[u.Sensor]), Interval: d.Interval,
	}
	if d.Unit != "" && !slices.Contains(s.Units, d.Unit) {
		s.Units = slices.Insert(s.Units, 0, d.Unit)
	}
	if r, ok := detectors.Ranges[u.Sensor]; ok && d.Min == nil && d.Max == nil {
		s.Min, s.Max = &r.Min, &r.Max
	}
	for _, e := range u.Examples {
		s.Examples = append(s.Examples, v1.SeriesName{DeviceID: e.Device, Sensor: e.Series})
	}
	return s
}

// WithDeclarations adds the ranges and minimum changes that are declared for all devices.
func (b *Service) WithDeclarations(ctx context.Context, s *detection.Settings) *detection.Settings {
	all, _ := sensor.Decode(b.Documents.Texts(ctx, sensor.Kind)) // the status names invalid ones
	if len(all) == 0 {
		return s
	}
	view := *s
	view.Ranges = maps.Collect(maps.All(s.Ranges))
	view.MinChanges = maps.Collect(maps.All(s.MinChanges))
	for _, d := range all {
		if d.Devices == "" && d.Min != nil && d.Max != nil {
			view.Ranges[d.Sensor] = detection.Range{Min: *d.Min, Max: *d.Max}
		}
		if d.Devices == "" && d.MinChange > 0 {
			view.MinChanges[d.Sensor] = d.MinChange
		}
	}
	return &view
}
