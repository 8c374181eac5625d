package machine

import (
	"slices"

	"github.com/sluice-iot/sluice/store/scan"
	"github.com/sluice-iot/sluice/telemetry"
)

// SelectDevices returns the sorted IDs of the shard's devices that a query selects by IDs, After and Where.
func (m *Machine) SelectDevices(q DeviceQuery) (ids []string, err error) {
	sel, err := q.selection()
	if err != nil {
		return nil, err
	}
	m.mu.Lock()
	d := devices{m.state}
	m.mu.Unlock()
	if len(q.IDs) == 0 {
		d.scan(&m.mu, &sel, func(id string) bool { return id > q.After }, func(id string) { ids = append(ids, id) }, func() {})
	}
	x := sel.subject(d.state)
	for part := range slices.Chunk(q.IDs, devicesAtOnce) {
		m.mu.Lock()
		for _, id := range part {
			if id > q.After && x.find(id) && sel.has(x) {
				ids = append(ids, id)
			}
		}
		m.mu.Unlock()
	}
	slices.Sort(ids)
	return slices.Compact(ids), nil
}

// DeviceCount returns the number of the shard's devices.
func (m *Machine) DeviceCount() int {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.devices.Count()
}

// DeletionsOf returns the deletions that affect a scan, and the log indexes at which devices were deleted.
func (m *Machine) DeletionsOf(ids []string) (deleted scan.Deletions, indexes map[int]uint64) {
	deleted, indexes = scan.Deletions{}, map[int]uint64{}
	for first := 0; first < len(ids); first += inventoryAtOnce {
		m.mu.Lock()
		for i := first; i < min(len(ids), first+inventoryAtOnce); i++ {
			ranges := m.readings.Tombstones.Of(ids[i])
			if d := m.devices.Deleted.Of(ids[i]); d != nil {
				deleted[i], indexes[i] = &scan.Deletion{Since: d.Received, Ranges: ranges}, d.Index
			} else if len(ranges) > 0 {
				deleted[i] = &scan.Deletion{Ranges: ranges}
			}
		}
		m.mu.Unlock()
	}
	return deleted, indexes
}

// EarlierOf is Earlier for many devices. It returns their positions by shard.
func (m *Machine) EarlierOf(ids []string) map[telemetry.ShardID][]int {
	m.mu.Lock()
	count, earlier := m.handover.count, m.handover.earlier
	m.mu.Unlock()
	if count == 0 {
		return nil
	}
	out := map[telemetry.ShardID][]int{}
	for i, id := range ids {
		if telemetry.ShardOf(id, count) != m.cfg.Shard {
			continue
		}
		for _, shard := range EarlierShards(id, count, earlier) {
			out[shard] = append(out[shard], i)
		}
	}
	return out
}

// EachAttribute visits the attributes of a few devices while entries wait. state marks a text state that has changed.
func (m *Machine) EachAttribute(ids []string, visit func(device int, name, value string, state bool)) {
	m.mu.Lock()
	defer m.mu.Unlock()
	for i, id := range ids {
		dev, ok := m.devices.Find(id)
		if !ok {
			continue
		}
		m.attributes.EachWithVolatility(dev, func(name, value string, _ bool) {
			text := m.readings.States.Latest(dev, name)
			visit(i, name, value, text != nil && text.HasChanged())
		})
	}
}
