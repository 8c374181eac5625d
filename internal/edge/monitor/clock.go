package monitor

import (
	"github.com/sluice-iot/sluice/internal/protocol/edgeproto"
	"github.com/sluice-iot/sluice/shard/device/readings"
	"github.com/sluice-iot/sluice/shard/device/sensor"
)

// leapMax is the largest credible step of a device's clock that the agent's clock cannot confirm, in microseconds.
const leapMax = 31 * 24 * 3600 * 1_000_000

// setClock advances the time. No time passes for the timers between two epochs, because a jump looks like downtime.
func (h *host) setClock(now int64, epoch uint32) {
	now = max(now, 1) // the components take 0 for never
	if epoch == h.Epoch && h.Since != 0 {
		h.Now = max(h.Now, now)
		return
	}
	jump := now - h.Now
	h.Now, h.Since, h.Epoch = now, now, epoch
	h.anomalies.PutBack(h.next(), now, now)
	for dev := range h.each {
		if d := h.devices.Devices.At(dev); d.LastSeen != 0 {
			d.FirstSeen, d.LastSeen = d.FirstSeen+jump, max(1, d.LastSeen+jump)
		}
		if h.locals.Peek(dev).agentTime {
			h.rules.Shift(dev, jump, jump)
		} else {
			h.rules.Shift(dev, jump, 0)
		}
	}
}

// date prepares a device for the time of a message. It reports whether a time in the future is to be believed: the agent's
// clock may be years behind, so only a declaration or the device's previous message can contradict it.
func (h *host) date(dev uint32, m *edgeproto.Message) (believed bool) {
	l, horizon := h.locals.At(dev), h.Now+readings.FutureMax
	current := l.latest != 0 && l.epoch == h.Epoch
	silence := h.Now - h.devices.Devices.Peek(dev).LastSeen
	switch {
	case m.Time > horizon && h.hasPlannedValue(dev, m):
		return false
	case current && m.Time > horizon && m.Epoch == 0 && !l.agentTime && (l.latest <= horizon-silence || m.Time > l.latest+silence+leapMax):
		return false
	case m.Time > l.latest:
	case m.Epoch != 0 && l.agentTime && !current:
		h.putBack(dev, m.Time)
	case l.latest > horizon && m.Time < l.latest-readings.FutureMax && (m.Time <= horizon || m.Time < l.latest-leapMax): // latest was wrong
		h.putBack(dev, m.Time)
	default: // late
		return true
	}
	l.latest, l.epoch, l.agentTime = m.Time, h.Epoch, m.Epoch != 0
	return true
}

func (h *host) hasPlannedValue(dev uint32, m *edgeproto.Message) bool {
	for _, r := range m.Readings {
		if h.declared.Of(dev, r.Sensor).Type == sensor.Planned {
			return true
		}
	}
	return false
}

// putBack makes a time the newest of a device. Otherwise its readings would be late until the clock has caught up.
func (h *host) putBack(dev uint32, time int64) {
	d := h.devices.Devices.At(dev)
	first, last := d.FirstSeen, d.LastSeen
	h.readings.PutBackDevice(h.next(), dev, time-1)
	d.FirstSeen, d.LastSeen = first, last
	for _, s := range h.locals.Peek(dev).streams {
		s.rewind = true
	}
}
