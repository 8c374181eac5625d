package machine

import (
	"errors"
	"fmt"
	"slices"
	"sync"

	"github.com/sluice-iot/sluice/internal/lib/wire"
	"github.com/sluice-iot/sluice/shard/device"
	"github.com/sluice-iot/sluice/store/lineage"
	"github.com/sluice-iot/sluice/telemetry"
)

// timelinesKind is the number of the component that holds the history of the log. It takes no requests.
const timelinesKind device.Kind = 25

// TimelineEntry begins the timeline of the leader that proposes it. nonce is random; now is the leader's clock in microseconds.
func TimelineEntry(nonce uint64, now int64) []byte {
	return wire.AppendInt(wire.AppendUint(appendControl(nil, EntryTimeline), nonce), now)
}

func (m *Machine) applyTimeline(r *wire.Reader) error {
	nonce, now := r.Uint(), r.Int()
	if r.Err() != nil {
		return fmt.Errorf("decode timeline: %w", r.Err())
	}
	m.timelines.history = m.timelines.history.Begin(nonce, m.term, m.index, now)
	return nil
}

// ForksEntry replaces the log's memory of other histories. Deletions after the index flushed may have been made while the
// database was unreachable, so they are extended to the readings of those histories.
func ForksEntry(f lineage.Forks, flushed uint64) []byte {
	return wire.AppendUint(f.Append(appendControl(nil, EntryForks)), flushed)
}

func (m *Machine) applyForks(r *wire.Reader) error {
	f, flushed := lineage.ReadForks(r), r.Uint()
	if r.Err() != nil {
		return fmt.Errorf("decode forks: %w", r.Err())
	}
	if f.Until > m.timelines.forks.Until && !m.handover.isSealed() {
		for _, d := range m.devices.Deleted.Behind(flushed) {
			forked := min(f.Until, d.At)
			d.Merge(&telemetry.Deletion{At: forked, Measured: forked})
			m.devices.Deleted.Put(d)
		}
	}
	f.Until = max(f.Until, m.timelines.forks.Until)
	m.timelines.forks = f
	return nil
}

// Forks returns the log's memory of other histories. The caller does not change it.
func (m *Machine) Forks() lineage.Forks {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.timelines.forks
}

// advance makes an entry the last one applied.
func (s *state) advance(index, term uint64) {
	s.index, s.term = index, term
	s.timelines.history.Extend(term, index)
}

// timelineStart is a time of receipt that no row of another history in a database exceeds: such a history ended before the
// current leader was elected. It is 0 without timelines.
func (s *state) timelineStart(at device.At) int64 {
	switch t := s.timelines.history.Latest(); {
	case t.ID == 0:
		return 0
	case t.Term == s.term:
		return min(t.Began, at.Now)
	}
	return at.Now
}

// History returns a copy of the latest timelines of the log. It is empty below feature level 9.
func (m *Machine) History() lineage.History {
	m.mu.Lock()
	defer m.mu.Unlock()
	return slices.Clone(m.timelines.history)
}

// Timeline returns the latest timeline, or zero if there is none.
func (m *Machine) Timeline() lineage.Timeline {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.timelines.history.Latest()
}

// timelines is a component for the sake of its part of a snapshot.
type timelines struct {
	history lineage.History
	forks   lineage.Forks
}

var errNoRequests = errors.New("the log history accepts no requests")

// Apply implements device.Component.
func (t *timelines) Apply(device.At, []byte) ([]byte, error) { return nil, errNoRequests }

// Query implements device.Component.
func (t *timelines) Query(sync.Locker, []byte) ([]byte, error) { return nil, errNoRequests }

// Due implements device.Component.
func (t *timelines) Due(int64, int64) bool { return false }

// Tick implements device.Component.
func (t *timelines) Tick(device.At, int64) {}

// Take implements device.Taker: the history stays with its log. Devices that move may have rows of other histories.
func (t *timelines) Take(from device.Component, m *device.Move) {
	other := from.(*timelines)
	if m.Own {
		t.history, t.forks.Stored = slices.Clone(other.history), other.forks.Stored
	}
	t.forks.Until = max(t.forks.Until, other.forks.Until)
}

// Empty implements device.Sparse.
func (t *timelines) Empty() bool { return len(t.history) == 0 && t.forks.Until == 0 }

// View implements device.Component.
func (t *timelines) View(sync.Locker, uint32) (device.View, uint64) {
	return timelinesView(t.forks.Append(t.history.Append(nil))), 1
}

// Restore implements device.Component.
func (t *timelines) Restore(_ uint64, r device.Reader) error {
	return r.Section("timelines", func(in *wire.Reader) error {
		t.history = lineage.Read(in)
		t.forks = lineage.ReadForks(in)
		return nil
	})
}

type timelinesView []byte

// Write implements device.View.
func (v timelinesView) Write(w device.Writer) error { return w.Section(v) }

// Release implements device.View.
func (timelinesView) Release() {}
