package machine

import (
	commandstate "github.com/sluice-iot/sluice/internal/features/commands/state"
	"github.com/sluice-iot/sluice/internal/features/hold"
)

func (s *state) newHold(commands *commandstate.State) {
	s.hold = hold.New(hold.Deps{
		Commands: commands, Jobs: s.jobs, Sessions: s.sessions, Shadows: s.shadows, Rules: s.rules,
		IsDevice: func(id string) bool { return s.fleet.Vitals(id).Known },
	})
}

// HoldRequest returns the next request that brings the shard in line with the hold of the cluster, or nil.
func (m *Machine) HoldRequest(r hold.Record) []byte {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.hold.Request(r)
}

// BeginHold withholds the state of a backup from devices, for a restore that began at a time. The index stays.
func (m *Machine) BeginHold(since int64) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.hold.Begin(since, since)
}
