package anomalies

import (
	"sync"

	"github.com/sluice-iot/sluice/internal/lib/footprint"
)

// alertBytes is the estimated memory of a listed alert or an event.
const alertBytes = 512

// Holdings implements footprint.Accountable.
func (s *State) Holdings(lock sync.Locker) []footprint.Holding {
	h := footprint.ByDevice()
	lock.Lock()
	defer lock.Unlock()
	for id, list := range s.alerts.devices {
		h.AddMany(id, len(list), len(list)*alertBytes)
	}
	h.Bytes += int64(len(s.outbox)*alertBytes + s.Bytes())
	return []footprint.Holding{h}
}

// UnchargedBytes implements footprint.Accountable.
func (s *State) UnchargedBytes() int { return (s.alerts.tree.Len() + len(s.outbox)) * alertBytes }

// Ending implements footprint.Accountable.
func (*State) Ending() string { return "closed ones when newer ones replace them" }

// edgeDeviceBytes is the estimated memory of a device of an edge agent.
const edgeDeviceBytes = 256

// Holdings implements footprint.Accountable.
func (g *Edge) Holdings(lock sync.Locker) []footprint.Holding {
	h := footprint.ByDevice()
	lock.Lock()
	defer lock.Unlock()
	for dev, d := range g.devices {
		h.Add(g.s.devices.Devices.Peek(dev).ID, edgeDeviceBytes+len(d.open)*alertBytes)
	}
	return []footprint.Holding{h}
}

// UnchargedBytes implements footprint.Accountable.
func (g *Edge) UnchargedBytes() int { return len(g.devices) * edgeDeviceBytes }

// Ending implements footprint.Accountable.
func (*Edge) Ending() string { return footprint.WithDevice }
