package components

import (
	"github.com/sluice-iot/sluice/shard/extension"
	"github.com/sluice-iot/sluice/telemetry"
)

// recipients are the devices as commands and notifications see them.
type recipients struct{ core *extension.Core }

// Known implements commandstate.Devices. A device that only listens has nothing but a session.
func (r recipients) Known(id string) bool {
	if _, ok := r.core.Devices.Find(id); ok {
		return true
	}
	_, _, session := r.core.Sessions.Connection(id)
	return session || r.core.Fleet.Vitals(id).Known
}

// Retired implements commandstate.Devices.
func (r recipients) Retired(id string) bool { return r.core.Fleet.Retired(id) }

// alertFacts implements alertlog.Devices.
func (r recipients) alertFacts(id string) (groups string, received int64) {
	if dev, ok := r.core.Devices.Find(id); ok {
		groups, _ = r.core.Attributes.Value(dev, telemetry.FleetGroup)
		received = r.core.Devices.Devices.Peek(dev).LastSeen
	}
	return groups, received
}
