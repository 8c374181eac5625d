package machine

// QuarantineNearlyFull reports whether the quarantine drops its oldest messages, or soon will.
func (m *Machine) QuarantineNearlyFull() bool {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.quarantine.NearlyFull()
}
