package machine

import (
	"context"
	"slices"
	"strings"

	"github.com/sluice-iot/sluice/shard/device"
	"github.com/sluice-iot/sluice/shard/device/attributes"
	"github.com/sluice-iot/sluice/shard/device/departed"
	"github.com/sluice-iot/sluice/shard/device/filter"
	"github.com/sluice-iot/sluice/shard/query/aggregate"
	"github.com/sluice-iot/sluice/shard/query/promql/pushdown"
	"github.com/sluice-iot/sluice/telemetry"
)

// Totals by attribute must not change silently when a device is deleted or moves. This file tells queries about both.

// depart records a device that is being deleted without its readings.
func (s *state) depart(at device.At, dev uint32) {
	if replaysWithoutDepartedDevices(at.Level) {
		return
	}
	known := s.devices.Devices.Peek(dev)
	d := &departed.Device{Name: strings.Clone(known.ID), Deleted: at.Now, FirstSeen: known.FirstSeen, LastSeen: known.LastSeen}
	for n := range s.devices.EachSeries(dev) {
		series := s.devices.Series.Peek(n)
		d.Sensors = append(d.Sensors, departed.Sensor{Name: s.devices.Name(series.Sensor), Numeric: true})
		d.Newest = max(d.Newest, series.Time)
	}
	for _, text := range s.readings.States.Of(dev) {
		if s.devices.FindSeries(dev, text.Name) == device.None {
			d.Sensors = append(d.Sensors, departed.Sensor{Name: text.Name})
		}
		d.Newest = max(d.Newest, text.Time)
	}
	if len(d.Sensors) == 0 {
		return
	}
	slices.SortFunc(d.Sensors, func(a, b departed.Sensor) int { return strings.Compare(a.Name, b.Name) })
	d.Attributes = s.attributes.Of(dev)
	s.departed.Add(d)
}

// departedDevices returns those that no new device has replaced.
func (m *Machine) departedDevices() []*departed.Device {
	m.mu.Lock()
	defer m.mu.Unlock()
	return slices.DeleteFunc(m.departed.All(), func(d *departed.Device) bool {
		_, known := m.devices.Find(d.Name)
		return known
	})
}

// Deleted implements aggregate.Past.
func (c deviceCatalog) Deleted(s aggregate.Selection, from int64) (ids []string, dropped int64, _ error) {
	sel, err := (&DeviceQuery{Where: s.Where, Now: s.Now}).selection()
	if err != nil {
		return nil, 0, err
	}
	for _, d := range c.m.departedDevices() {
		_, named := slices.BinarySearch(s.IDs, d.Name)
		if max(d.Deleted, d.Newest) >= from && (named || s.IDs == nil) && (sel.where == nil || sel.where.Matches(d)) {
			ids = append(ids, d.Name)
		}
	}
	c.m.mu.Lock()
	defer c.m.mu.Unlock()
	return ids, c.m.departed.Dropped(), nil
}

// formerSubject is a device with earlier values of some attributes.
type formerSubject struct {
	filter.Device
	names, values []string
}

func (x formerSubject) Attribute(key string) (string, bool) {
	if i := slices.Index(x.names, key); i >= 0 {
		return x.values[i], x.values[i] != ""
	}
	return x.Device.Attribute(key)
}

// Moved implements aggregate.Past.
func (c deviceCatalog) Moved(ctx context.Context, s aggregate.Selection, by []string, from int64, visit func(aggregate.Move) bool) error {
	sel, err := (&DeviceQuery{Where: s.Where, Now: s.Now}).selection()
	if err != nil {
		return err
	}
	names := slices.Clone(by)
	if sel.where != nil {
		names = append(names, sel.where.Attributes()...)
		if len(sel.where.Groups()) > 0 {
			names = append(names, telemetry.FleetGroup)
		}
	}
	affects := func(x *subject, move attributes.Move) bool {
		now := sel.has(x)
		then := sel.where == nil || sel.where.Matches(formerSubject{x, names, move.Values})
		return now != then || now && slices.Contains(by, move.Name)
	}
	for dev, more := uint32(0), len(names) > 0; more && ctx.Err() == nil; {
		c.m.mu.Lock()
		for work := 0; dev < c.m.devices.Devices.Len() && work < 16*devicesAtOnce && more; dev++ {
			work++
			if !c.m.attributes.HasHistory(dev) {
				continue
			}
			work += 16
			x := &subject{s: c.m.state, id: c.m.devices.Devices.Peek(dev).ID, dev: dev}
			if _, named := slices.BinarySearch(s.IDs, x.id); !named && s.IDs != nil || c.m.memberships.Of(x.id, c.viewer) != nil {
				continue
			}
			moves := c.m.attributes.Moves(dev, names, from)
			if i := slices.IndexFunc(moves, func(move attributes.Move) bool { return affects(x, move) }); i >= 0 {
				more = visit(aggregate.Move{Device: x.id, Attribute: moves[i].Name, Time: moves[i].Until})
			}
		}
		more = more && dev < c.m.devices.Devices.Len()
		c.m.mu.Unlock()
	}
	return ctx.Err()
}

// DeletedDevices implements pushdown.Past.
func (m *Machine) DeletedDevices(after int64) (list []pushdown.Device, dropped int64) {
	for _, d := range m.departedDevices() {
		if pushdown.Millis(d.Deleted) <= after {
			continue
		}
		out := pushdown.Device{ID: d.Name, Newest: pushdown.Millis(max(d.Newest, d.Deleted)), LastSeen: pushdown.Millis(d.LastSeen)}
		for _, a := range d.Attributes {
			isText := slices.Contains(d.Sensors, departed.Sensor{Name: a.Key})
			out.Attributes = append(out.Attributes, pushdown.Attribute{Key: a.Key, Value: a.Value, Volatile: isText})
		}
		m.mu.Lock()
		for _, s := range d.Sensors {
			if s.Numeric {
				out.Sensors = append(out.Sensors, pushdown.Sensor{Name: s.Name, Declared: m.sensors.OfAbsent(d, s.Name)})
			}
		}
		m.mu.Unlock()
		list = append(list, out)
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	return list, pushdown.Millis(m.departed.Dropped())
}

// Moves implements pushdown.Past.
func (m *Machine) Moves(id string, names []string, after int64) []attributes.Move {
	m.mu.Lock()
	defer m.mu.Unlock()
	dev, known := m.devices.Find(id)
	if !known {
		return nil
	}
	return m.attributes.Moves(dev, names, after)
}
