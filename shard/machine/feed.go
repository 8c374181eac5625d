package machine

import (
	"slices"

	"github.com/sluice-iot/sluice/shard/device/feed"
	"github.com/sluice-iot/sluice/store/lineage"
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
