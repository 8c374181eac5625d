package machine

// recipients are the devices as their commands see them.
type recipients struct{ s *state }

// Known implements commands.Devices. A device that only listens has nothing but a session.
func (r recipients) Known(id string) bool {
	if _, ok := r.s.devices.Find(id); ok {
		return true
	}
	_, _, session := r.s.sessions.Connection(id)
	return session || r.s.fleet.Vitals(id).Known
}

// Retired implements commands.Devices.
func (r recipients) Retired(id string) bool { return r.s.fleet.Retired(id) }
