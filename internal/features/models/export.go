package models

import (
	"context"
	"fmt"
	"maps"
	"math"
	"slices"
	"sync"

	"github.com/sluice-iot/sluice/anomaly/scoring"
	"github.com/sluice-iot/sluice/internal/protocol/edgeproto"
	"github.com/sluice-iot/sluice/shard/machine"
	"github.com/sluice-iot/sluice/telemetry"
)

// exportCacheBytesMax bounds an Exporter, which starts over beyond it.
const exportCacheBytesMax = 64 << 20

// Exporter prepares models for edge agents. It is safe for concurrent use.
type Exporter struct {
	*Deps

	mu    sync.Mutex
	cache map[string]any // files and earliest readings
	bytes int
}

func cached[T any](e *Exporter, key string, bytes int, load func() (T, error)) (value T, err error) {
	e.mu.Lock()
	value, ok := e.cache[key].(T)
	e.mu.Unlock()
	if ok {
		return value, nil
	}
	if value, err = load(); err != nil {
		return value, err
	}
	e.mu.Lock()
	defer e.mu.Unlock()
	if e.bytes += bytes; e.cache == nil || e.bytes > exportCacheBytesMax {
		e.cache, e.bytes = map[string]any{}, bytes
	}
	e.cache[key] = value
	return value, nil
}

// Export returns the versions that run on the devices in a scope. groups has telemetry.FleetGroup of each known device.
func (e *Exporter) Export(ctx context.Context, texts map[string]string, scope edgeproto.Devices, groups map[string]string) (models []edgeproto.Model, err error) {
	docs, _ := parseAll(texts) // the cluster's status names those that are invalid
	room := int64(edgeproto.ModelBytesMax)
	for _, d := range docs {
		devices, standard := d.devicesByVersion(scope, groups), d.assigned(&machine.Device{ID: "*"})
		for i := range d.Versions {
			v := &d.Versions[i]
			m := edgeproto.Model{Name: d.name, Version: v.Version, Features: v.Features, Outputs: v.Outputs, Missing: v.Missing, Sensors: d.sensors(v)}
			if m.Default = v.Version == standard; !m.Default {
				if m.Devices = devices[v.Version]; m.Devices == nil {
					continue
				}
			}
			if v.Size <= room {
				room -= v.Size
				if err := e.load(ctx, &m, v, devices[v.Version]); err != nil {
					return nil, fmt.Errorf("export model %s: %w", d.name, err)
				}
			}
			models = append(models, m)
		}
	}
	return models, nil
}

func (d *document) devicesByVersion(scope edgeproto.Devices, groups map[string]string) map[int][]string {
	ids := slices.Collect(maps.Keys(groups))
	for _, a := range d.Assignments {
		if a.Device != "" && scope.Contains(a.Device) {
			ids = append(ids, a.Device)
		}
	}
	slices.Sort(ids)
	devices := map[int][]string{}
	for _, id := range slices.Compact(ids) {
		number := d.assigned(&machine.Device{ID: id, Attributes: []telemetry.Attribute{{Key: telemetry.FleetGroup, Value: groups[id]}}})
		devices[number] = append(devices[number], id)
	}
	return devices
}

// load adds the file, and the earliest readings of the devices if a feature needs them.
func (e *Exporter) load(ctx context.Context, m *edgeproto.Model, v *version, devices []string) (err error) {
	m.File, err = cached(e, v.SHA256, int(v.Size), func() ([]byte, error) { return e.readFile(ctx, v) })
	features, invalid := scoring.ParseFeatures(v.Features, v.Missing) // loading the model reports it
	if err != nil || invalid != nil || !features.UsesFirst() {
		return err
	}
	declared := e.declarationsKey(features.Sensors)
	validity, err := e.validityOf(ctx, features.Sensors, devices)
	if err != nil {
		return err
	}
	m.First = map[string]map[string][]float64{}
	for _, id := range devices {
		first, err := cached(e, fmt.Sprintln(m.Name, v.Created, id, declared), features.StreamBytes(), func() (map[string][]float64, error) {
			s, err := features.Resume(ctx, validity.Reader(e.Shards.Readings), id, math.MaxInt64)
			if err != nil {
				return nil, err
			}
			return s.First(), nil
		})
		if err != nil {
			return err
		}
		if len(first) > 0 {
			m.First[id] = first
		}
	}
	return nil
}
