package machine

import (
	"fmt"

	"github.com/sluice-iot/sluice/internal/lib/feature"
	"github.com/sluice-iot/sluice/internal/lib/footprint"
	"github.com/sluice-iot/sluice/internal/lib/wire"
	"github.com/sluice-iot/sluice/shard/device"
)

// idleStep is the number of devices that one request examines: about a millisecond.
const idleStep = 1024

// ReleaseIdle returns a request that frees deduplication windows of devices that were last seen before a time, or nil if there
// are none. Successive calls continue the search.
func (m *Machine) ReleaseIdle(before int64) (request []byte) {
	m.mu.Lock()
	s, start := m.state, m.reclaim.idleFrom
	s.reclaim.idleFrom = 0
	m.mu.Unlock()
	remaining := func() uint32 {
		if request != nil || replaysWithoutIdleRelease(s.level) {
			return 0
		}
		return s.devices.Devices.Len() - start
	}
	footprint.Count(&m.mu, remaining, func(i uint32) {
		if dev := start + i; s.hasIdleWindow(dev, before) {
			request = append(device.Request(budgetKind, feature.Version13), opReleaseIdle)
			request = wire.AppendUint(wire.AppendInt(request, before), uint64(dev))
			s.reclaim.idleFrom = min(dev+idleStep, s.devices.Devices.Len())
		}
	})
	return request
}

// hasIdleWindow excludes a device that was seen only once, because its window is the only proof that it has sent anything.
func (s *state) hasIdleWindow(dev uint32, before int64) bool {
	d := s.devices.Devices.Peek(dev)
	return d.ID != "" && d.LastSeen < before && d.FirstSeen != d.LastSeen && s.readings.HasWindow(dev)
}

func (s *state) releaseIdle(at device.At, r *wire.Reader) error {
	before, first := r.Int(), r.Uint()
	if r.Err() != nil || replaysWithoutIdleRelease(at.Level) {
		return fmt.Errorf("release idle windows at feature level %d: %w", at.Level, device.ErrInvalid)
	}
	for dev := first; dev < uint64(s.devices.Devices.Len()) && dev-first < idleStep; dev++ {
		if s.hasIdleWindow(uint32(dev), before) {
			s.readings.ReleaseWindow(uint32(dev))
		}
	}
	return nil
}
