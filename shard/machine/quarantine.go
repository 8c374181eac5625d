package machine

// QuarantineNearlyFull reports whether the quarantine drops its oldest messages, or soon will.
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
