package machine

import (
	"fmt"

	"github.com/sluice-iot/sluice/internal/lib/feature"
	"github.com/sluice-iot/sluice/internal/lib/format"
	"github.com/sluice-iot/sluice/internal/lib/wire"
)

// Replicas of different versions must decide alike. So what a later version decides differently
// begins at an entry of the log that names the feature level of the meta group, which every node
// has reached then.

// FeatureLevel is the highest level that this program knows.
const FeatureLevel = feature.Latest

// FeatureEntry makes the shard use what a level of the meta group brings.
func FeatureEntry(level uint32) []byte {
	return wire.AppendUint(appendControl(nil, EntryFeature), uint64(level))
}

// FeatureDue returns the level that a FeatureEntry should name when the meta group has reached one,
// 0 if none is needed.
func (m *Machine) FeatureDue(reached uint32) uint32 {
	m.mu.Lock()
	defer m.mu.Unlock()
	if level := min(reached, FeatureLevel); !replaysWithoutTimes(level) && level > m.level {
		return level
	}
	return 0
}

// NamesKnown reports whether a [FlushEntry] may name rows that the store has already, and a
// [FlushedKnownEntry] be written.
func (m *Machine) NamesKnown() bool {
	m.mu.Lock()
	defer m.mu.Unlock()
	return !replaysWithoutTimes(m.level)
}

func (m *Machine) applyFeature(r *wire.Reader) error {
	level := r.Uint()
	switch {
	case r.Err() != nil:
		return fmt.Errorf("decode feature level: %w", r.Err())
	case level > FeatureLevel:
		return format.Unknown("feature level %d", level)
	}
	m.convertEarlierState(uint32(level))
	m.raise(uint32(level))
	return nil
}

func (s *state) raise(level uint32) {
	s.level = max(s.level, level)
	s.devices.Raise(s.level)
	s.readings.Raise(s.level)
	s.anomalies.Raise(s.at())
}
