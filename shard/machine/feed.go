package machine

import (
	"slices"

	"github.com/sluice-iot/sluice/shard/device/feed"
	"github.com/sluice-iot/sluice/store/lineage"
	"github.com/sluice-iot/sluice/telemetry"
)

// Feed is what a reader of the feed needs to know of the state at one entry.
type Feed struct {
	feed.State
	Progress
	History  lineage.History
	Switches []uint64 // the entries at which the number of shards changed, ascending
}

// Feed returns a copy of that state.
func (m *Machine) Feed() Feed {
	m.mu.Lock()
	defer m.mu.Unlock()
	f := Feed{State: m.feed.Clone(), Progress: m.progress(), History: slices.Clone(m.timelines.history)}
	for _, e := range m.handover.eras {
		f.Switches = append(f.Switches, e.behind)
	}
	return f
}

// NeedsEntryIndex reports whether a flush that ends at an entry needs an entry index, because the feed has consumers.
func (m *Machine) NeedsEntryIndex(to uint64) bool {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.feed.Since > 0 && to >= m.feed.Since
}

// OwnDeletions returns the deletions that users have requested from this shard in the entries (from, to]. It omits the copies that
// resizes cause. ok is false if the replica has not applied these entries.
func (m *Machine) OwnDeletions(from, to uint64) (devices []telemetry.Deletion, ranges []telemetry.RangeDeletion, ok bool) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if max(m.devices.Deleted.Latest(), m.readings.Tombstones.Latest()) <= from {
		return nil, nil, m.index >= to
	}
	foreign := func(id string, index uint64) bool {
		e := m.handover.eraOf(index + 1)
		return index > to || e.behind == index || e.count > 0 && telemetry.ShardOf(id, e.count) != m.shard
	}
	devices = slices.DeleteFunc(m.devices.Deleted.Behind(from), func(d telemetry.Deletion) bool { return foreign(d.Device, d.Index) })
	ranges = slices.DeleteFunc(m.readings.Tombstones.Between(from, to), func(d telemetry.RangeDeletion) bool { return foreign(d.Device, d.Index) })
	return devices, ranges, m.index >= to
}
