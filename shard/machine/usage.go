package machine

import (
	"cmp"
	"sync"

	"github.com/sluice-iot/sluice/internal/lib/footprint"
	"github.com/sluice-iot/sluice/internal/lib/memory"
	"github.com/sluice-iot/sluice/shard/device"
	"github.com/sluice-iot/sluice/shard/device/readings"
	"github.com/sluice-iot/sluice/shard/device/states"
)

// deletionBytes is the memory of the record of a device that was deleted with its data.
const deletionBytes = 200

// AddUsage adds the estimated memory of this replica to u. It examines every device.
func (m *Machine) AddUsage(u *memory.Usage) {
	m.mu.Lock()
	s := m.state // a snapshot puts another one in its place
	sessions := s.sessions.Usage()
	unflushed := s.pending.dataBytes + s.pending.marks*readings.MarkBytes
	m.mu.Unlock()
	u.LargestQueue.Offer(sessions.LargestQueue, int64(sessions.LargestQueueBytes))
	u.AddHolding(&footprint.Holding{Kind: "unflushed readings", Bytes: int64(unflushed), Ending: "with the next flush"})
	for _, c := range s.components {
		var holdings []footprint.Holding
		if c.Kind == Devices {
			holdings = devices{s}.survey(&m.mu, u)
		} else {
			holdings = c.Holdings(&m.mu)
		}
		for i := range holdings {
			h := &holdings[i]
			h.Kind = cmp.Or(h.Kind, c.Name)
			h.Ending = cmp.Or(h.Ending, c.Ending())
			u.AddHolding(h)
		}
	}
}

// Charged is the growth that the components of this replica have charged, and the memory of those that charge nothing.
func (m *Machine) Charged() int64 {
	m.mu.Lock()
	defer m.mu.Unlock()
	charged := m.devices.Budget.Charged
	for i := range m.components {
		charged += int64(m.components[i].UnchargedBytes())
	}
	return charged
}

// Holdings implements footprint.Accountable. A device includes the columns that other components have for it.
func (d devices) Holdings(lock sync.Locker) []footprint.Holding {
	return d.survey(lock, &memory.Usage{})
}

// UnchargedBytes implements footprint.Accountable.
func (d devices) UnchargedBytes() int { return d.devices.Deleted.Len() * deletionBytes }

// Ending implements footprint.Accountable.
func (devices) Ending() string { return "by deletion, or by the cleanup setting" }

// survey is Holdings, and also adds the devices to the figures of u.
func (d devices) survey(lock sync.Locker, u *memory.Usage) []footprint.Holding {
	fleet := footprint.Holding{Kind: memory.KindDevices, OwnerType: "device"}
	footprint.Count(lock, d.devices.Devices.Len, func(dev uint32) {
		known := d.devices.Devices.Peek(dev)
		if known.ID == "" {
			return
		}
		series := int(d.devices.Sensors(dev))
		texts := len(d.readings.States.Of(dev))
		bytes := device.DeviceBytes + series*device.SeriesBytes + texts*states.SensorBytes
		bytes += d.attributes.Bytes(dev) + d.readings.WindowBytes(dev)
		fleet.Add(known.ID, bytes)
		u.Devices++
		u.Series += series + texts
		u.DeviceBytes += int64(bytes)
		u.LargestDevice.Offer(known.ID, int64(bytes))
		u.NewestDevice.Offer(known.ID, known.FirstSeen)
	})
	lock.Lock()
	defer lock.Unlock()
	names, deleted := int64(len(d.devices.Names())), int64(d.devices.Deleted.Len())
	return []footprint.Holding{
		fleet,
		{Kind: "sensor and attribute names", Entries: names, Bytes: names * device.NameBytes, Ending: "once 256 of a shard are unused"},
		{Kind: "records of deleted devices", Entries: deleted, Bytes: deleted * deletionBytes, Ending: "never, so that deleted data cannot return"},
	}
}
