package readings

import (
	"slices"

	"github.com/sluice-iot/sluice/shard/device"
	"github.com/sluice-iot/sluice/telemetry"
	"github.com/sluice-iot/sluice/telemetry/block"
)

// reasonAttributes is the quarantine's note about a device that has telemetry.AttributesMax attributes.
const reasonAttributes = "the device has 256 attributes, so further names are ignored; its readings are stored"

// Refuses reports whether the budget excludes a message. It changes nothing, so a retry is treated as new.
func (s *State) Refuses(b *block.Block, e *block.Entry) bool {
	switch budget := &s.devices.Budget; {
	case e.Quarantined < 0 && budget.Allows(device.FleetGrowth):
		return false
	case s.isStored(b, e):
		return false
	case e.Quarantined < 0:
		return s.grows(b, e)
	case s.quarantine.NearlyFull(): // a valid message must not displace acknowledged ones
		return budget.Limited && b.Quarantine[e.Quarantined].Reason == telemetry.ReasonNoMemory
	default:
		return !budget.Allows(device.QueueGrowth)
	}
}

// grows reports whether a message would add a device, a series or an attribute.
func (s *State) grows(b *block.Block, e *block.Entry) bool {
	id := b.Devices[e.Device]
	dev, known := s.devices.Find(id)
	if !known {
		return !s.discards(id, e)
	}
	addsSeries := func(r block.Reading) bool { return s.addsSeries(dev, b.Sensors[r.Sensor]) }
	addsAttribute := func(a block.Attribute) bool {
		return !telemetry.IsFullName(b.Keys[a.Key]) && s.attributes.Grows(dev, b.Keys[a.Key], b.Values[a.Value])
	}
	return slices.ContainsFunc(b.ReadingsOf(e), addsSeries) || slices.ContainsFunc(b.AttributesOf(e), addsAttribute)
}

// discards reports whether a message of an unknown device is dropped instead of creating the device.
func (s *State) discards(id string, e *block.Entry) bool {
	return e.Derived && !e.Relayed || s.Barred(id)
}

func (s *State) addsSeries(dev uint32, sensor string) bool {
	if telemetry.IsMarked(sensor) {
		key := telemetry.ParseKey(sensor)
		return key.IsText && !key.IsHint() && (!key.IsAbsent() || replaysWithoutAbsences(s.level)) && s.States.Grows(dev, key.Sensor)
	}
	return s.devices.Sensors(dev) < device.SeriesMax && s.devices.FindSeries(dev, sensor) == device.None
}

// refuse drops the readings of a message. The node that received the message counts the refusal.
func refuse(e *block.Entry, p *Applied) telemetry.Outcome {
	for i := e.Readings.From; i < e.Readings.To; i++ {
		p.Marks[i] = Dropped
	}
	return telemetry.Refused
}

// WindowBytes is the memory of a device's deduplication window.
func (s *State) WindowBytes(dev uint32) int { return cap(s.windows.Peek(dev).bytes) }
