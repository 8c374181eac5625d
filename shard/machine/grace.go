package machine

import "github.com/sluice-iot/sluice/shard/device"

// regrouped is called when a device gets other groups, or none because it is deleted without its data.
func (s *state) regrouped(at device.At, dev uint32, from, to string) {
	s.grace.Moved(at, s.devices.Devices.Peek(dev).ID, from, to)
}

// RetentionRules returns the document by which the shard judges changes of groups.
func (m *Machine) RetentionRules() string {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.grace.Text()
}
