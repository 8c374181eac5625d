package machine

import (
	"fmt"

	"github.com/sluice-iot/sluice/internal/lib/wire"
	"github.com/sluice-iot/sluice/shard/device"
	"github.com/sluice-iot/sluice/shard/device/readings"
)

// unusedNamesMin is the number of unused sensor and attribute names that justifies a pass over all series.
const unusedNamesMin = 256

// reclaim tracks memory that may be unused. It is not replicated.
type reclaim struct {
	trimmed      bool   // no device was removed since Trim
	namesChecked bool   // no name has lost a user since NamesDue found too few
	numberedPuts uint64 // pending puts up to this index may refer to names by number
	idleFrom     uint32 // the device at which ReleaseIdle continues
	peakBytes    int    // the largest removableBytes since the last Checkpoint
}

// CompactNames is a request that frees the names that nothing refers to.
func CompactNames() []byte { return budgetRequest(opCompactNames) }

// FreeRemoved frees the memory of removed devices in this replica.
func (m *Machine) FreeRemoved() {
	m.mu.Lock()
	defer m.mu.Unlock()
	if !m.reclaim.trimmed {
		m.devices.Trim()
		m.reclaim.trimmed = true
	}
}

// NamesDue reports whether the leader should propose CompactNames.
func (m *Machine) NamesDue() bool {
	m.mu.Lock()
	defer m.mu.Unlock()
	if replaysWithoutNameReclaim(m.level) || m.reclaim.namesChecked || len(m.devices.Names()) < unusedNamesMin {
		return false
	}
	if m.cfg.History {
		for range m.pending.between(0, m.reclaim.numberedPuts).All() {
			return false
		}
	}
	unused := 0
	for _, used := range m.usedNames() {
		if !used {
			unused++
		}
	}
	m.reclaim.namesChecked = unused < unusedNamesMin
	return unused >= unusedNamesMin
}

func (s *state) usedNames() []bool {
	used := make([]bool, len(s.devices.Names()))
	s.devices.MarkNames(used)
	for _, c := range s.components {
		if holder, ok := c.State.(device.NameHolder); ok {
			holder.MarkNames(used)
		}
	}
	return used
}

func (s *state) compactNames() {
	numbers := s.devices.CompactNames(s.usedNames())
	for _, c := range s.components {
		if holder, ok := c.State.(device.NameHolder); ok {
			holder.RenumberNames(numbers)
		}
	}
}

// spelledOut begins the marks of a put that contain names instead of their numbers, which may change before the flush.
// No shard has this many names.
const spelledOut = 1 << 30

// changes marks the attributes that a put has changed, if a store keeps their history.
func (m *Machine) changes(names []uint32) (marks []readings.Mark) {
	if !m.cfg.History || len(names) == 0 {
		return nil
	}
	if replaysWithoutNameReclaim(m.level) {
		m.reclaim.numberedPuts = m.index
		for _, n := range names {
			marks = append(marks, readings.Change(n))
		}
		return marks
	}
	marks = append(marks, readings.Change(spelledOut))
	for _, n := range names {
		for _, c := range wire.AppendString(nil, m.devices.Name(n)) {
			marks = append(marks, readings.Change(uint32(c)))
		}
	}
	return marks
}

// changedKeys is the inverse of changes. It takes the lock.
func (m *Machine) changedKeys(marks []readings.Mark) (keys []string, err error) {
	if len(marks) > 0 && marks[0].Attribute() == spelledOut {
		return spelledKeys(marks[1:])
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	names := m.devices.Names()
	for _, mark := range marks {
		n := mark.Attribute()
		if int64(n) >= int64(len(names)) {
			return nil, fmt.Errorf("it changes key %d, of %d that are known", n, len(names))
		}
		keys = append(keys, names[n])
	}
	return keys, nil
}

func spelledKeys(marks []readings.Mark) (keys []string, err error) {
	encoded := make([]byte, len(marks))
	for i, mark := range marks {
		encoded[i] = byte(mark.Attribute())
	}
	r := wire.NewReader(encoded)
	for r.Len() > 0 && r.Err() == nil {
		keys = append(keys, r.String())
	}
	return keys, r.Err()
}
