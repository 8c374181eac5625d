package machine

import "github.com/sluice-iot/sluice/shard/device"

// A restart loads the last snapshot and replays the log, so it needs the memory of the largest state since that snapshot. After
// an operator has freed a full node, only a new snapshot makes the next start fit.

const (
	// shrunkBytesMin and a quarter of the largest state must be freed for a snapshot.
	shrunkBytesMin = 1 << 20
	// queueDiscount keeps the ordinary filling and draining of queues from causing snapshots.
	queueDiscount = 16
)

// removableBytes estimates the state that an operator can remove. It takes constant time.
func (s *state) removableBytes() int {
	return s.features.RemovableBytes() + s.devices.Count()*(device.DeviceBytes+device.SeriesBytes) + s.sessions.StandingBytes() + s.sessions.QueuedBytes()/queueDiscount
}

// Shrunk reports whether the state is much smaller than it has been since the last Checkpoint.
func (m *Machine) Shrunk() bool {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.reclaim.peakBytes-m.removableBytes() >= max(shrunkBytesMin, m.reclaim.peakBytes/4)
}
