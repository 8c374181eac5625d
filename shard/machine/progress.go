package machine

import (
	"math"
	"slices"

	"github.com/sluice-iot/sluice/telemetry"
)

// Progress is how far the rows of a shard are on their way to the store.
type Progress struct {
	Applied    uint64                  // index of the last entry
	Term       uint64                  // of that entry
	Watermarks telemetry.Watermarks    // replicated: decided (embedded) or committed (shared database)
	Durable    uint64                  // the store this replica reads from has all up to here
	Kept       uint64                  // every block behind it is still here
	Last       uint64                  // index of the newest block, or the live watermark
	LastLate   uint64                  // index of the newest block with late rows
	Rows       [telemetry.Lanes]uint64 // behind the watermark of each lane
	GapRows    uint64                  // of the live lane in its gap
	Messages   uint64                  // applied and not flushed
	Decided    int                     // decisions that are not written here
	Devices    int                     // that the shard has room for, deleted ones included
}

// Progress returns the present progress.
func (m *Machine) Progress() Progress {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.progress()
}

func (m *Machine) progress() Progress {
	p := &m.pending
	return Progress{
		Applied: m.index, Term: m.term, Watermarks: p.watermarks, Durable: p.durable, Kept: p.kept, Last: p.last(), LastLate: p.newestLate,
		Rows: p.rows, GapRows: p.gapRows, Messages: m.readings.Counts.Applied - m.readings.Counts.Flushed, Decided: len(p.decided),
		Devices: int(m.devices.Devices.Len()),
	}
}

// Resizes identifies the latest attempt to change the number of shards that has ended here; 0 before any.
func (m *Machine) Resizes() uint64 {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.handover.ended
}

// ResizedIn reports whether the shard has switched to another number of shards at an entry with from < index <= to.
func (m *Machine) ResizedIn(from, to uint64) bool {
	m.mu.Lock()
	defer m.mu.Unlock()
	return slices.ContainsFunc(m.handover.eras, func(e era) bool { return from < e.behind && e.behind <= to })
}

// FlushedBeforeResize reports whether all rows from before the latest resize are stored. They are, unless a restore has made
// them pending again.
func (m *Machine) FlushedBeforeResize() bool {
	m.mu.Lock()
	defer m.mu.Unlock()
	if n := len(m.handover.eras); n > 0 && m.handover.adopted == 0 {
		for b := range m.pending.between(m.pending.durable, m.handover.eras[n-1].behind).All() {
			if b.Lacks(m.pending.watermarks) {
				return false
			}
		}
	}
	return true
}

// Blocks are the blocks with from < index <= to that are still here.
func (m *Machine) Blocks(from, to uint64) Blocks {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.pending.between(from, to).clone()
}

// Cut returns the end of a shorter range with about most rows, but at least one block. rows
// counts the rows of a block and is called under the lock.
func (m *Machine) Cut(from, to uint64, most int, rows func(*Block) int) uint64 {
	m.mu.Lock()
	defer m.mu.Unlock()
	n := 0
	for b := range m.pending.between(from, to).All() {
		if n += rows(b); n >= most {
			return b.index
		}
	}
	return to
}

// GapEnd returns where a gap in the live lane should end that begins at from, so that about
// edge of the waiting rows are behind it; 0 if nothing before to can be left out.
func (m *Machine) GapEnd(from, to uint64, edge float64) uint64 {
	m.mu.Lock()
	defer m.mu.Unlock()
	p := &m.pending
	waiting, end := p.rows[telemetry.LaneLive], uint64(0)
	for _, run := range p.between(from, to).runs { // whole runs first, without reading those in files
		if run.first <= from || run.last >= to || float64(waiting-run.rows[telemetry.LaneLive]) < edge {
			break
		}
		waiting, end = waiting-run.rows[telemetry.LaneLive], run.last
	}
	for b := range p.between(max(from, end), to).All() {
		if end > 0 && float64(waiting) < edge {
			break
		}
		waiting -= uint64(b.rows[telemetry.LaneLive])
		if b.index < to {
			end = b.index
		}
	}
	return end
}

// Decided is the oldest range that is decided and not written to the store of this
// replica, with its blocks; false when there is none.
func (m *Machine) Decided() (Decision, Blocks, bool) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if len(m.pending.decided) == 0 {
		return Decision{}, Blocks{}, false
	}
	d := m.pending.decided[0]
	return *d, m.pending.between(d.From, d.To).clone(), true
}

// Stored says that the store of this replica holds the decided ranges up to an index.
func (m *Machine) Stored(to uint64) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.pending.stored(to)
	m.observeStored(telemetry.Watermarks{To: [telemetry.Lanes]uint64{to, to}})
}

// Crowded returns the index behind which there are about n blocks that the store has; 0 if
// there are no more than n in all.
func (m *Machine) Crowded(n int) uint64 {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.pending.crowded(n)
}

// Trim drops the stored blocks up to an index.
func (m *Machine) Trim(to uint64) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.pending.trim(to)
}

// Changes lists the devices and anomalies that changed since the last flush, sorted,
// in their present state.
func (m *Machine) Changes() ([]telemetry.DeviceUpdate, []telemetry.Anomaly) {
	m.mu.Lock()
	u, list := m.updatesOf(m.devices.Changes()), m.anomalies.Changes()
	m.mu.Unlock()
	return byDevice(u), list
}

// NewDevices lists the changed devices that the store may lack entirely, in no order.
func (m *Machine) NewDevices() []telemetry.DeviceUpdate {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.updatesOf(slices.DeleteFunc(slices.Clone(m.devices.Changes()), m.devices.Stored))
}

// Everything lists all devices and listed anomalies as Changes would: for a database
// that has lost some.
func (m *Machine) Everything() ([]telemetry.DeviceUpdate, []telemetry.Anomaly) {
	m.mu.Lock()
	all := make([]uint32, 0, m.devices.Devices.Len())
	for i := range m.devices.Devices.Len() {
		if m.devices.Devices.Peek(i).ID != "" {
			all = append(all, i)
		}
	}
	u, list := m.updatesOf(all), m.anomalies.All()
	m.mu.Unlock()
	return byDevice(u), list
}

// Unflushed are the blocks that the store may lack at a moment.
type Unflushed struct {
	Progress
	Blocks Blocks
}

// Unflushed looks at what the store may lack.
func (m *Machine) Unflushed() Unflushed {
	m.mu.Lock()
	defer m.mu.Unlock()
	return Unflushed{m.progress(), m.pending.between(m.pending.durable, math.MaxUint64).clone()}
}

// Behind returns the blocks that a database with these watermarks lacks; u was taken before
// the database answered. Usually it is ahead of what the log knows. One that has lost its
// latest rows lacks blocks that are retained for it. false means that some of the blocks were
// pending neither when u was taken nor now.
func (m *Machine) Behind(u Unflushed, have telemetry.Watermarks) (Blocks, bool) {
	low, late := have.Low(), have.To[telemetry.LaneLate]
	fell := low < u.Durable || late < u.Watermarks.To[telemetry.LaneLate]
	ahead := max(have.To[telemetry.LaneLive], late) > u.Applied
	if !fell && !ahead {
		return u.Blocks, true
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	p := &m.pending
	if fell {
		return p.between(min(low, late), math.MaxUint64).clone(), true
	}
	from := min(low, p.durable) // what is durable lacks no late rows that the log knows of
	if late < p.watermarks.To[telemetry.LaneLate] {
		from = min(from, max(late, u.Durable))
	}
	return p.between(from, math.MaxUint64).clone(), p.kept <= from
}
