package anomalies

import (
	"slices"

	"github.com/sluice-iot/sluice/anomaly"
	"github.com/sluice-iot/sluice/shard/device"
	"github.com/sluice-iot/sluice/telemetry"
	"github.com/sluice-iot/sluice/telemetry/block"
)

// Edge is the component that records which devices an edge agent monitors, and the alerts that agents have open. The
// anomalies themselves are in the lists of State. See internal/edge/monitor/DESIGN.md.
type Edge struct {
	Rules EdgeRules
	// Barred reports whether an unknown device must not be created.
	Barred func(id string) bool

	s       *State
	devices map[uint32]*edgeDevice
}

// EdgeRules is implemented by the rules on readings.
type EdgeRules interface {
	// Adopt makes the rule of an open anomaly fire, and reports whether the rule exists.
	Adopt(at device.At, dev uint32, a *telemetry.Anomaly) bool
	// Release ends the firing. If the condition has cleared, the rule's action runs.
	Release(at device.At, dev uint32, a *telemetry.Anomaly, cleared bool)
	// SeriesOf returns the tags that tell an alert from the others of its rule and device.
	SeriesOf(*telemetry.Anomaly) string
	// Resume is Adopt without the rule's action.
	Resume(at device.At, dev uint32, a *telemetry.Anomaly) bool
}

// Period is a closed interval of device time.
type Period struct{ From, To int64 }

// Contains reports whether the time lies in the period, which may be nil.
func (p *Period) Contains(time int64) bool { return p != nil && p.From <= time && time <= p.To }

type edgeDevice struct {
	monitored bool
	period    Period // of the latest run of monitored messages
	direct    int64  // time of the latest message that bypassed the agent
	open      []edgeRecord
	seen      []uint64 // hashes of the IDs of the latest alerts
}

const (
	// handoverAfter is the time without monitored messages after which any direct message ends the monitoring.
	handoverAfter = 3600 * 1_000_000
	// clockSkewMax is the usual bound on how far a device's clock is ahead of its agent's.
	clockSkewMax = 10 * 60 * 1_000_000
)

// Period returns the times of the latest run of monitored messages, or nil.
func (g *Edge) Period(dev uint32) *Period {
	if d := g.devices[dev]; d != nil {
		return new(d.period)
	}
	return nil
}

func (g *Edge) device(dev uint32, time int64) *edgeDevice {
	if g.devices[dev] == nil {
		g.devices[dev] = &edgeDevice{period: Period{time, time}}
	}
	return g.devices[dev]
}

// Observe is called for each new message before it is scored, with the series of its readings.
func (g *Edge) Observe(at *device.At, dev uint32, e *block.Entry, series []uint32) {
	if e.Relayed || len(g.devices) > 0 {
		g.observe(at, dev, e, series)
	}
}

func (g *Edge) observe(at *device.At, dev uint32, e *block.Entry, series []uint32) {
	if e.Quiet || e.Derived {
		return
	}
	switch d := g.devices[dev]; {
	case e.Monitored:
		d = g.monitor(dev, e.Time)
		// The agent closes it too, unless the device has moved to another site.
		g.closeIf(*at, dev, e.Time, func(r *edgeRecord) bool { return isMissing(&r.Anomaly) && e.Time > r.Opened+clockSkewMax })
		d.period.To = max(d.period.To, e.Time)
	case d == nil || e.Time <= d.period.To:
	case !d.monitored || e.Relayed || d.direct > d.period.To+handoverAfter || g.replaces(d, series):
		g.closeIf(*at, dev, e.Time, func(r *edgeRecord) bool { return !r.adopted })
		d.monitored, d.open, d.direct = false, nil, e.Time
	default:
		d.direct = e.Time
	}
}

// HeardRelayed follows Heard for a relayed message. Batches and outages say nothing about the reporting rate, so it is
// learned anew once the device connects directly. Until then the device is never silent.
func (s *State) HeardRelayed(dev uint32, time int64) {
	if w := s.watches.At(dev); w.heard() < silentHeard || s.isNewest(dev, time) {
		w.learn(w.gap(), 0)
	}
	if !replaysWithoutRelayedFlag(s.level) {
		s.watches.At(dev).rhythm |= relayedBit
	}
}

// The flag of a device whose latest message has come through an edge agent.
const (
	relayedBit     = 1 << 62              // in watch.rhythm
	relayedEncoded = importedEncoded << 1 // in the message count of a snapshot
)

// Relayed reports whether a device is behind an edge agent.
func (s *State) Relayed(dev uint32) bool {
	d := s.Edge.devices[dev]
	return d != nil && d.monitored || s.watches.Peek(dev).rhythm&relayedBit != 0
}

func (s *State) isNewest(dev uint32, time int64) bool {
	for n := range s.devices.EachSeries(dev) {
		if x := s.devices.Series.Peek(n); x.Known && x.Time > time {
			return false
		}
	}
	return true
}

// monitor notes that an agent monitored a device at a time.
func (g *Edge) monitor(dev uint32, time int64) *edgeDevice {
	d := g.device(dev, time)
	if !d.monitored && g.s.isNewest(dev, time) {
		d.monitored, d.period = true, Period{time, time}
	}
	d.period.From = min(d.period.From, time)
	return d
}

// replaces reports whether one of the series was last written through the agent. Otherwise a direct message is only a
// second source, such as the history of a shadow.
func (g *Edge) replaces(d *edgeDevice, series []uint32) bool {
	return slices.ContainsFunc(series, func(n uint32) bool {
		return n != device.None && g.s.devices.Series.Peek(n).Known && g.s.devices.Series.Peek(n).Time > d.direct
	})
}

func isMissing(a *telemetry.Anomaly) bool { return a.Cause == anomaly.CauseMissing.String() }
