package health

import (
	"slices"
	"sync"
	"time"

	"github.com/sluice-iot/sluice/internal/lib/alarm"
	"github.com/sluice-iot/sluice/telemetry"
)

// stopGrace covers the reboot of a machine.
const stopGrace = 10 * time.Minute

// PlannedStops are the nodes that have announced their stop. The zero value has none. It is safe for concurrent use.
type PlannedStops struct {
	announced sync.Map // time.Time by the subject of the node
}

// Stopping notes the announcement of a node.
func (s *PlannedStops) Stopping(node telemetry.NodeID, now time.Time) {
	s.announced.Store(alarm.Node(node), now)
}

// Started notes that a node is back, so that its next failure is reported at once.
func (s *PlannedStops) Started(node telemetry.NodeID) { s.announced.Delete(alarm.Node(node)) }

// Unexplained returns the alarms without those about nodes that are expected back.
func (s *PlannedStops) Unexplained(list []alarm.Alarm, now time.Time) []alarm.Alarm {
	return slices.DeleteFunc(slices.Clone(list), func(a alarm.Alarm) bool {
		announced, ok := s.announced.Load(a.Subject)
		return ok && a.Code == alarm.NodeDown && now.Sub(announced.(time.Time)) < stopGrace
	})
}
