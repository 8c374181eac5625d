package anomalies

import (
	"cmp"

	"github.com/sluice-iot/sluice/anomaly"
	"github.com/sluice-iot/sluice/shard/device"
	"github.com/sluice-iot/sluice/shard/device/attributes"
	"github.com/sluice-iot/sluice/telemetry"
)

// open lists a new alert, with the attributes of its device.
func (s *State) open(a alert) *alert {
	if dev, known := s.devices.Find(a.Device); known && !s.replaysWithoutTypes() {
		a.Attributes = s.attributesFor(dev, &a)
	}
	return s.add(a)
}

// openNumbered is open for an alert of the detectors.
func (s *State) openNumbered(a telemetry.Anomaly, quiet bool) uint64 {
	return s.open(alert{Anomaly: a, quiet: quiet}).number
}

// add lists an alert, under the next sequence number if it needs one.
func (s *State) add(a alert) *alert {
	if a.section == numbered {
		a.number = s.alerts.next
		s.alerts.next++
	}
	if !s.replaysWithoutTypes() {
		a.Anomaly = a.Typed()
	} else {
		s.alerts.evictNumbered()
	}
	return s.alerts.insert(a)
}

// attributesFor returns the current attributes for a live alert, whatever the clock of its device says. An alert in a
// backlog or an import gets the values of its time, if they are known.
func (s *State) attributesFor(dev uint32, a *alert) telemetry.AlertAttributes {
	list := s.attributes.Append(nil, dev)
	if a.quiet || a.Past() {
		for i := range list {
			list[i].Value = cmp.Or(s.valueAt(dev, list[i].Key, a.Opened), list[i].Value)
		}
	}
	return telemetry.NewAlertAttributes(list)
}

func (s *State) valueAt(dev uint32, key string, time int64) (value string) {
	values := make([]string, 1)
	for from := range s.attributes.History(dev, []string{key}, values) {
		if from > time {
			break
		}
		value = values[0]
	}
	if value == attributes.Unknown {
		return ""
	}
	return value
}

// close ends an open alert at a time of its device.
func (s *State) close(at device.At, a *alert, time int64) {
	a.Closed = cmp.Or(max(a.Opened, time), 1) // history may be from 1970, but 0 means open
	s.changed(at, a, anomaly.Closed)
}

// normalNamed marks an alert as normal that no detector of this shard has raised.
func (s *State) normalNamed(at device.At, a *alert) {
	if a.Normal = true; a.Closed == 0 {
		if !replaysWithoutNormalEndReason(s.level) {
			a.EndReason = telemetry.EndNewNormal
		}
		s.close(at, a, at.Now)
	} else {
		s.changed(at, a, anomaly.Updated)
	}
}
