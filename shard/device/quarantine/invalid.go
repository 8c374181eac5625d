package quarantine

import "github.com/sluice-iot/sluice/telemetry"

// Invalid counts the messages whose payload or topic needs a correction, and returns the first. It omits notes and the
// messages of deleted devices, which are not meant to be stored.
func (q *State) Invalid() (count int, first Message) {
	for i := range q.items {
		m := &q.items[i]
		isNote := m.Topic == "" && len(m.Payload) == 0
		if isNote || m.Reason == telemetry.ReasonAfterDeletion || IsWaitingOn(m.Topic, m.Reason) {
			continue
		}
		if count == 0 {
			first = *m
		}
		count++
	}
	return count, first
}
