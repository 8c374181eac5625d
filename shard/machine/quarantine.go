package machine

import "github.com/sluice-iot/sluice/shard/device/quarantine"

// QuarantineNearlyFull reports whether the quarantine drops messages, or soon will.
func (m *Machine) QuarantineNearlyFull() bool {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.quarantine.NearlyFull()
}

// QuarantinedFor counts the quarantined messages with a reason.
func (m *Machine) QuarantinedFor(reason string) int {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.quarantine.Count(reason)
}

// QuarantineWaiting is quarantine.State.Waiting.
func (m *Machine) QuarantineWaiting() (count int, first quarantine.Message) {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.quarantine.Waiting()
}

// QuarantineInvalid is quarantine.State.Invalid.
func (m *Machine) QuarantineInvalid() (count int, first quarantine.Message) {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.quarantine.Invalid()
}

// QuarantineLargestSender is quarantine.State.LargestSender.
func (m *Machine) QuarantineLargestSender() (sender string, count int) {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.quarantine.LargestSender()
}
