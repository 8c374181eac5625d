package machine

import (
	"math"
	"slices"

	"github.com/sluice-iot/sluice/shard/device"
	"github.com/sluice-iot/sluice/shard/device/credentials"
	"github.com/sluice-iot/sluice/shard/device/filter"
	"github.com/sluice-iot/sluice/shard/device/health"
	"github.com/sluice-iot/sluice/shard/device/lifecycle"
	"github.com/sluice-iot/sluice/telemetry"
)

// subject is a device with what all components know of it, as expressions see it.
type subject struct {
	s   *state
	id  string
	dev uint32 // device.None: it has nothing but credentials
	// viewer has the groups of a Viewer. With former, a device that has left them appears as their member.
	viewer []string
	former bool
}

// find makes x the device with an id, and reports whether the shard knows it.
func (x *subject) find(id string) (known bool) {
	x.id = id
	if x.dev, known = x.s.devices.Find(id); known {
		return true
	}
	account, ok := x.s.credentials.StateOf(id)
	return ok && account != credentials.Deleted
}

// ID implements filter.Device.
func (x *subject) ID() string { return x.id }

// Seen implements filter.Device.
func (x *subject) Seen() (first, last int64) {
	if x.dev == device.None {
		return 0, 0
	}
	d := x.s.devices.Devices.Peek(x.dev)
	if periods := x.periods(); x.former && len(periods) > 0 {
		return d.FirstSeen, min(d.LastSeen, periods[len(periods)-1].To)
	}
	return d.FirstSeen, d.LastSeen
}

// Attribute implements filter.Device.
func (x *subject) Attribute(key string) (string, bool) {
	if x.dev == device.None {
		return "", false
	}
	if periods := x.periods(); periods != nil {
		return x.datedAttribute(key, periods)
	}
	return x.s.attributes.Value(x.dev, key)
}

func (x *subject) open() []telemetry.Anomaly {
	if x.dev == device.None {
		return nil
	}
	periods := x.periods()
	open := x.s.health.AppendOpen(x.s.anomalies.Open(x.dev), x.dev)
	return slices.DeleteFunc(open, func(a telemetry.Anomaly) bool { return !periods.Contains(a.Opened) })
}

// Worst implements filter.Device.
func (x *subject) Worst() (severity float64, open bool) {
	for _, a := range x.open() {
		severity, open = max(severity, a.Severity), true
	}
	return severity, open
}

// hasSent reports whether a message has come from the device. The registry has others too, which an operator has given attributes: it
// takes that for the time when they were seen.
func (x *subject) hasSent() bool {
	first, last := x.Seen()
	return x.dev != device.None && (first != last || x.s.readings.HasSent(x.dev) || x.s.attributes.Reported(x.dev))
}

// State implements filter.Device.
func (x *subject) State() string {
	if r := x.s.lifecycle.Of(x.id); r != nil {
		return r.Stage.String()
	}
	switch {
	case x.s.disabled(x.id):
		return lifecycle.Suspended.String()
	case x.hasSent():
		return lifecycle.Active.String()
	}
	return lifecycle.Made.String()
}

// Measure implements filter.Device.
func (x *subject) Measure(m filter.Measure, now int64) (float64, bool) {
	if x.dev == device.None || x.periods().Current() == math.MaxInt64 {
		return 0, false
	}
	if m == filter.Rate {
		return x.s.readings.Rate(x.dev, now)
	}
	g, ok := x.s.health.Gauge(x.dev, health.PartOf(m))
	switch m {
	case filter.BatteryTrend, filter.SignalTrend:
		return g.Trend, g.HasTrend
	case filter.BatteryDays:
		return g.Days()
	default:
		return g.Value, ok
	}
}

// Life is the state and the health of a device.
type Life struct {
	State           string
	Since           int64         `json:",omitempty"` // when an operator has set the state, microseconds
	Reason          string        `json:",omitempty"`
	HasSent         bool          `json:",omitempty"`
	Rate            *float64      `json:",omitempty"` // messages an hour
	Battery, Signal *health.Gauge `json:",omitempty"`
	Severity        float64       `json:",omitempty"` // of the worst open anomaly
	Silent          bool          `json:",omitempty"`
	SilentAfter     int64         `json:",omitempty"` // microseconds without a message; 0 from earlier versions
}

func (x *subject) life(now int64) *Life {
	out := &Life{State: x.State(), HasSent: x.hasSent()}
	out.Severity, _ = x.Worst()
	if r := x.s.lifecycle.Of(x.id); r != nil {
		out.Since, out.Reason = r.Since, r.Reason
	}
	if !out.HasSent {
		return out
	}
	out.Silent = x.silent(now)
	out.SilentAfter = x.s.anomalies.SilentAfter(x.dev)
	if rate, ok := x.s.readings.Rate(x.dev, now); ok {
		out.Rate = &rate
	}
	if g, ok := x.s.health.Gauge(x.dev, health.Battery); ok {
		out.Battery = &g
	}
	if g, ok := x.s.health.Gauge(x.dev, health.Signal); ok {
		out.Signal = &g
	}
	return out
}
