package machine

import (
	"github.com/sluice-iot/sluice/internal/lib/wire"
	"github.com/sluice-iot/sluice/shard/device"
)

// Times of receipt and the shard's own clock only grow. If the clock of a node was ahead for a
// moment, they would stay there: nobody misses a device that was "last seen" next year, and its
// latest reading stays what it is until then. So a leader that is sure of its clock puts them back.

// aheadMax is how far ahead of the leader's clock the state may be, us: clocks that are held for
// right differ by 2 s.
const aheadMax = 10 * 1_000_000

// ClockEntry says what the time is to whoever believes in a later one. Unlike a TimeEntry, it can
// take time back.
func ClockEntry(now int64) []byte {
	b := appendControl(nil, EntryTime)
	b[1] = clockVersion
	return wire.AppendInt(b, now)
}

// clocked are the components that remember such times.
func (s *state) clocked(yield func(device.Clocked) bool) {
	for i := range s.components {
		if c, ok := s.components[i].State.(device.Clocked); ok && !yield(c) {
			return
		}
	}
}

// AheadDue reports whether something in the state is so far ahead of now that a ClockEntry should
// put it back.
func (m *Machine) AheadDue(now int64) bool {
	m.mu.Lock()
	defer m.mu.Unlock()
	latest := m.now
	for c := range m.clocked {
		latest = max(latest, c.Latest())
	}
	return latest > now+aheadMax
}

func (m *Machine) applyClock(r *wire.Reader) error {
	now := r.Int()
	if r.Err() != nil {
		return r.Err()
	}
	latest := now + aheadMax
	if m.now > latest {
		m.now = now
	}
	for c := range m.clocked {
		c.PutBack(m.at(), now, latest)
	}
	return nil
}
