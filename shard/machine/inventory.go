package machine

import (
	"slices"
	"strings"

	"github.com/sluice-iot/sluice/shard/device"
	"github.com/sluice-iot/sluice/shard/device/states"
	"github.com/sluice-iot/sluice/shard/query/promql/pushdown"
)

// fullNamesKind is the number of the component with the full names of shortened sensors. It takes no requests.
const fullNamesKind device.Kind = 41

// inventoryAtOnce is how many devices, attributes and sensors are copied while apply waits: about 100 us.
const inventoryAtOnce = 2048

// ScanDevices implements pushdown.Inventory. The cursor is a device number.
func (m *Machine) ScanDevices(buf []pushdown.Device, cursor uint32) (_ []pushdown.Device, next uint32) {
	m.mu.Lock()
	defer m.mu.Unlock()
	buf = buf[:0]
	for copied := 0; cursor < m.devices.Devices.Len(); cursor++ {
		if copied >= inventoryAtOnce {
			return buf, cursor
		}
		if copied++; m.devices.Devices.Peek(cursor).ID != "" {
			buf = m.appendInventory(buf, cursor)
			copied += m.attributes.Len(cursor) + int(m.devices.Sensors(cursor))
		}
	}
	return buf, 0
}

// FindDevice implements pushdown.Inventory.
func (m *Machine) FindDevice(buf []pushdown.Device, id string) []pushdown.Device {
	m.mu.Lock()
	defer m.mu.Unlock()
	if dev, ok := m.devices.Find(id); ok {
		return m.appendInventory(buf[:0], dev)
	}
	return buf[:0]
}

func (m *Machine) appendInventory(buf []pushdown.Device, dev uint32) []pushdown.Device {
	buf = slices.Grow(buf, 1)[:len(buf)+1]
	d := &buf[len(buf)-1]
	known, sensors, texts := m.devices.Devices.Peek(dev), m.devices.Sensors(dev), m.readings.States.Of(dev)
	*d = pushdown.Device{
		ID: known.ID, Attributes: d.Attributes[:0], Sensors: d.Sensors[:0], LastSeen: pushdown.Millis(known.LastSeen),
		Full: sensors >= device.SeriesMax, Untracked: sensors == 0 && len(texts) == 0 && known.LastSeen != 0,
		HasHistory: m.attributes.HasHistory(dev),
		FullNames:  m.readings.FullNames.Of(dev), Newest: pushdown.Millis(m.readings.Newest(dev)),
	}
	m.attributes.EachWithVolatility(dev, func(key, value string, volatile bool) {
		// A text reading also sets an attribute, whose present value says nothing about the past.
		i, isText := slices.BinarySearchFunc(texts, key, func(x states.Sensor, key string) int { return strings.Compare(x.Name, key) })
		d.Attributes = append(d.Attributes, pushdown.Attribute{Key: key, Value: value, Volatile: volatile || isText && texts[i].HasChanged()})
	})
	declares := !m.sensors.Empty()
	for n := range m.devices.EachSeries(dev) {
		s := m.devices.Series.Peek(n)
		x := pushdown.Sensor{Name: m.devices.Name(s.Sensor), Known: s.Known, Time: pushdown.Millis(s.Time), Value: s.Value}
		if declares {
			x.Declared = m.sensors.OfSeries(s)
			x.Known = s.Known && (!x.Declared.Declared() || x.Declared.Allows(s.Value) && !s.Absent())
		}
		d.Sensors = append(d.Sensors, x)
	}
	return buf
}
