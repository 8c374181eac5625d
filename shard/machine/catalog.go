package machine

import (
	"context"
	"math"
	"slices"

	"github.com/sluice-iot/sluice/internal/lib/feature"
	"github.com/sluice-iot/sluice/shard/device"
	"github.com/sluice-iot/sluice/shard/device/lifecycle"
	"github.com/sluice-iot/sluice/shard/query/aggregate"
	"github.com/sluice-iot/sluice/store/scan"
)

// Catalog describes the shard's devices to package aggregate.
func (m *Machine) Catalog() aggregate.Devices { return deviceCatalog{m: m} }

// AggregateShard describes the shard to package aggregate, with its readings from a source.
func (m *Machine) AggregateShard(source scan.Source) *aggregate.Shard {
	catalog := deviceCatalog{m: m}
	return &aggregate.Shard{Devices: catalog, Past: catalog, Retirements: catalog, Source: source}
}

type deviceCatalog struct {
	m      *Machine
	viewer []string // see Viewer
}

func (c deviceCatalog) Select(_ context.Context, s aggregate.Selection, after string, limit int) ([]string, error) {
	q := DeviceQuery{IDs: s.IDs, Where: s.Where, Now: s.Now, After: after, viewer: c.viewer, former: true}
	if s.IDs != nil || limit == math.MaxInt {
		return c.m.SelectDevices(q)
	}
	sel, err := q.selection()
	if err != nil {
		return nil, err
	}
	c.m.mu.Lock()
	d := devices{c.m.state}
	c.m.mu.Unlock()
	return d.first(&c.m.mu, &sel, after, limit), nil
}

// each calls visit under the lock, which it releases often. visit returns the number of items that it has handled.
func (c deviceCatalog) each(ctx context.Context, ids []string, visit func(i int, dev uint32, known bool) int) error {
	i := 0
	visitSome := func() {
		c.m.mu.Lock()
		defer c.m.mu.Unlock()
		for work := 0; i < len(ids) && work < 2*devicesAtOnce; i++ {
			dev, known := c.m.devices.Find(ids[i])
			work += 1 + visit(i, dev, known)
		}
	}
	for i < len(ids) && ctx.Err() == nil {
		visitSome()
	}
	return ctx.Err()
}

func (c deviceCatalog) Sensors(ctx context.Context, ids []string, visit func(int, []string, []string, bool)) error {
	var names, numeric []string
	return c.each(ctx, ids, func(i int, dev uint32, known bool) int {
		if !known {
			names, numeric = names[:0], numeric[:0]
			d := c.m.departed.Of(ids[i])
			for k := 0; d != nil && k < len(d.Sensors); k++ {
				if names = append(names, d.Sensors[k].Name); d.Sensors[k].Numeric {
					numeric = append(numeric, d.Sensors[k].Name)
				}
			}
			visit(i, names, numeric, d != nil && len(numeric) < device.SeriesMax)
			return len(names)
		}
		registry := c.m.devices
		names = names[:0]
		for n := range registry.EachSeries(dev) {
			names = append(names, registry.Name(registry.Series.Peek(n).Sensor))
		}
		slices.Sort(names)
		numeric = append(numeric[:0], names...)
		for _, text := range c.m.readings.States.Of(dev) {
			names = append(names, text.Name)
		}
		slices.Sort(names)
		visit(i, slices.Compact(names), numeric, registry.Sensors(dev) < device.SeriesMax)
		return len(names)
	})
}

func (c deviceCatalog) Attributes(ctx context.Context, ids, names []string, history bool, visit func(int, int64, []string)) error {
	c.m.mu.Lock()
	level := c.m.at().Level
	c.m.mu.Unlock()
	if history && replaysWithoutAttributeHistory(level) {
		return &aggregate.RefusedError{Reason: "the attribute history is not recorded yet: " + feature.Remedy}
	}
	values := make([]string, len(names))
	return c.each(ctx, ids, func(i int, dev uint32, known bool) (work int) {
		x := subject{s: c.m.state, id: ids[i], dev: dev, viewer: c.viewer, former: true}
		if known && history {
			for from := range x.history(names, values) {
				visit(i, from, values)
				work += len(names)
			}
			return work
		}
		clear(values)
		for n := 0; known && n < len(names); n++ {
			values[n], _ = x.Attribute(names[n])
		}
		if !known && c.m.departed.Of(ids[i]) != nil {
			for n, name := range names {
				if isFleet(name) || x.periods().Contains(math.MinInt64) { // its attributes have no times
					values[n], _ = c.m.departed.Of(ids[i]).Attribute(name)
				}
			}
		}
		visit(i, math.MinInt64, values)
		return len(names)
	})
}

// Retired implements aggregate.Retirements.
func (c deviceCatalog) Retired(ctx context.Context, ids []string) (map[string]int64, error) {
	times := map[string]int64{}
	return times, c.each(ctx, ids, func(i int, _ uint32, known bool) int {
		if !known && c.m.departed.Of(ids[i]) != nil {
			times[ids[i]] = c.m.departed.Of(ids[i]).Deleted
		}
		if r := c.m.lifecycle.Of(ids[i]); r != nil && r.Stage == lifecycle.Retired {
			times[ids[i]] = r.Since
		}
		return 0
	})
}
