package anomalies

import (
	"cmp"

	"github.com/sluice-iot/sluice/telemetry"
)

// An alert leaves the list only when it is closed and stored. The limits therefore apply to new alerts, and count the
// active ones of the same kind. As a shard fills, it first refuses the devices that have many, then those that have any.
// The detectors are exempt: their target of false alarms limits each device.
const (
	// RuleAlertsMax is the capacity of a shard without devices for each kind of alert.
	RuleAlertsMax = 50_000
	// capacityPerDevice lets two conditions hold for the whole fleet at once.
	capacityPerDevice = 2
	// deviceAlertsMax leaves room for years of imported history between two flushes.
	deviceAlertsMax = 10_000
	// crowdedDeviceAlertsMax applies from half of the capacity on.
	crowdedDeviceAlertsMax = 16

	warningSeverity, criticalSeverity = 50, 75
)

// doneKept is the number of alerts of each section that stay listed when they are done, so that users can still mark them.
var doneKept = [sections]int{numbered: alertsMax, posted: FindingsMax, ruled: FindingsMax}

// quota identifies the alerts that count against one limit: those of a kind, or of one rule or source for a device.
type quota struct {
	kind           telemetry.AlertKind
	device, origin string
}

func deviceQuota(a *telemetry.Anomaly) quota {
	return quota{a.Kind, a.Device, cmp.Or(a.Rule, a.Source())}
}

// Room is the result of checking a new alert against the limits of its shard.
type Room byte

// The results.
const (
	HasRoom    Room = iota
	DeviceFull      // the device has too many alerts of this rule that are not stored yet
	ShardFull       // the shard has no room at this severity
)

// RoomFor reports whether OpenRuleAlert would accept an alert. Room appears only when a flush completes, or when a device
// is added or deleted.
func (s *State) RoomFor(device, rule string, severity float64) Room {
	switch {
	case !s.replaysWithoutTypes():
		return s.room(quota{telemetry.AlertRule, device, rule}, severity)
	case s.alerts.counts[ruled].active >= RuleAlertsMax:
		return ShardFull
	}
	return HasRoom
}

// RuleAlertsFull reports whether the shard refuses even critical alerts of rules.
func (s *State) RuleAlertsFull() bool { return s.RoomFor("", "", criticalSeverity) == ShardFull }

func (s *State) roomForAlert(a *telemetry.Anomaly) Room {
	typed := a.Typed()
	return s.room(deviceQuota(&typed), a.Severity)
}

func (s *State) room(q quota, severity float64) Room {
	capacity := RuleAlertsMax + capacityPerDevice*int(s.devices.Devices.Len())
	reserve := 0
	switch {
	case severity >= criticalSeverity:
		reserve = capacity / 2
	case severity >= warningSeverity:
		reserve = capacity / 4
	}
	switch used, own := s.alerts.active[quota{kind: q.kind}], s.alerts.active[q]; {
	case used >= capacity+reserve:
		return ShardFull
	case own >= deviceAlertsMax,
		own >= crowdedDeviceAlertsMax && used >= capacity/2,
		own > 0 && used >= capacity*3/4+reserve:
		return DeviceFull
	}
	return HasRoom
}

func (l *alerts) oldestDoneExcept(in section, n int, kept func(*alert) bool) (list []*alert) {
	for a := range l.in(in) {
		if len(list) >= n {
			break
		}
		if a.done() && a.waits == 0 && !kept(a) {
			list = append(list, a)
		}
	}
	return list
}

// prune removes the alerts beyond doneKept.
func (s *State) prune() {
	l := &s.alerts
	for in := range sections {
		if s.replaysWithoutTypes() && in != ruled {
			continue
		}
		surplus := l.oldestDoneExcept(in, l.counts[in].listed-l.counts[in].active-doneKept[in], s.mutes)
		for _, a := range surplus {
			if in == posted {
				l.horizons[a.Device] = max(l.horizons[a.Device], a.Opened)
			}
		}
		l.remove(surplus...)
	}
}
