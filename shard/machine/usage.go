package machine

import (
	"runtime"

	"github.com/sluice-iot/sluice/device"
	"github.com/sluice-iot/sluice/device/readings"
	"github.com/sluice-iot/sluice/device/states"
	"github.com/sluice-iot/sluice/internal/lib/memory"
)

const (
	usageStep     = 1024 // devices examined without releasing the lock
	deletionBytes = 200  // the record of a device that was deleted with its data
)

// AddUsage adds the estimated memory of this replica to u. It examines every device.
func (m *Machine) AddUsage(u *memory.Usage) {
	m.mu.Lock()
	defer m.mu.Unlock()
	for dev := uint32(0); dev < m.devices.Devices.Len(); dev++ {
		m.addDeviceUsage(u, dev)
		if dev%usageStep == usageStep-1 {
			m.mu.Unlock()
			runtime.Gosched()
			m.mu.Lock()
		}
	}
	sessions := m.sessions.Usage()
	u.Add("session queues", sessions.QueuedBytes)
	u.Add("sessions and subscriptions", sessions.SessionBytes)
	u.Add("retained messages", sessions.RetainedBytes)
	u.LargestQueue.Offer(sessions.LargestQueue, int64(sessions.LargestQueueBytes))
	u.Add("sensor and attribute names", len(m.devices.Names())*device.NameBytes)
	u.Add("records of deleted devices", m.devices.Deleted.Len()*deletionBytes)
	u.Add("unflushed readings", m.pending.dataBytes+m.pending.marks*readings.MarkBytes)
	for _, c := range m.components {
		if sized, ok := c.Component.(interface{ Bytes() int }); ok {
			u.Add(c.name, sized.Bytes())
		}
	}
}

func (s *state) addDeviceUsage(u *memory.Usage, dev uint32) {
	d := s.devices.Devices.Peek(dev)
	if d.ID == "" {
		return
	}
	series := int(s.devices.Sensors(dev))
	texts := len(s.readings.States.Of(dev))
	bytes := device.DeviceBytes + series*device.SeriesBytes + texts*states.SensorBytes
	bytes += s.attributes.Bytes(dev) + s.readings.WindowBytes(dev)
	u.Devices++
	u.Series += series + texts
	u.DeviceBytes += int64(bytes)
	u.LargestDevice.Offer(d.ID, int64(bytes))
	u.NewestDevice.Offer(d.ID, d.FirstSeen)
}
