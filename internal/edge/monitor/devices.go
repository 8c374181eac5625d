package monitor

import (
	"slices"

	"github.com/sluice-iot/sluice/internal/protocol/edgeproto"
	"github.com/sluice-iot/sluice/shard/device"
	"github.com/sluice-iot/sluice/shard/device/states"
	"github.com/sluice-iot/sluice/telemetry"
)

const (
	problemNoAnalytics = "processing: no local alerts until the cluster has sent its rules"
	problemSensors     = "processing.max_sensors is reached: the cluster monitors some devices"
	problemNotReduced  = "processing.max_sensors is reached: some sensors are not reduced"
)

// responsible reports whether the agent has all settings of the cluster.
func (h *host) responsible() bool { return len(h.Analytics.Scope) > 0 && h.unusable == nil }

func (h *host) inScope(id string) bool {
	return h.Config.Monitor && (len(h.Analytics.Scope) == 0 || h.Analytics.Scope.Contains(id))
}

func (h *host) muted(id string) bool {
	dev, known := h.devices.Find(id)
	return !h.responsible() || h.Analytics.Devices[id].Muted || known && h.locals.Peek(dev).excluded != ""
}

// sensorsOf is the share of a device in Config.MaxSensors.
func (h *host) sensorsOf(dev uint32) int {
	return max(1, int(h.devices.Sensors(dev))+len(h.readings.States.Of(dev)))
}

// admit returns the device of a message, unless the cluster monitors it.
func (h *host) admit(m *edgeproto.Message) (dev uint32, ok bool) {
	if m.Reason != "" {
		return 0, false
	}
	if dev, ok = h.devices.Find(m.Device); !ok {
		if !h.inScope(m.Device) {
			return 0, false
		}
		if h.sensors+max(1, len(m.Readings)) > h.Config.MaxSensors {
			h.problems[problemSensors] = true
			return 0, false
		}
		dev = h.devices.Add(m.Device, h.Now)
		h.sensors++
		h.maintain(dev, m.Device)
	}
	if len(h.Analytics.Scope) == 0 {
		h.problems[problemNoAnalytics] = true
	}
	l := h.locals.At(dev)
	if l.excluded != "" {
		return 0, false
	}
	if l.excluded = problemSensors; !ok || h.fits(dev, m) {
		l.excluded = h.openStreams(dev, m)
	}
	if l.excluded != "" {
		h.problems[l.excluded] = true
		h.mute(dev)
	}
	return dev, l.excluded == ""
}

// fits reports whether there is room for the new sensors of a message.
func (h *host) fits(dev uint32, m *edgeproto.Message) bool {
	room := max(0, h.Config.MaxSensors-h.sensors)
	if room >= len(m.Readings) {
		return true
	}
	for _, r := range m.Readings {
		name := telemetry.SensorOf(r.Sensor)
		if h.devices.FindSeries(dev, name) == device.None && !slices.ContainsFunc(h.readings.States.Of(dev), func(s states.Sensor) bool { return s.Name == name }) {
			room--
		}
	}
	return room >= 0
}

// mute closes all alerts of a device.
func (h *host) mute(dev uint32) {
	at := h.next()
	h.anomalies.Mute(at, dev)
	h.rules.Mute(at, dev)
	for _, s := range h.locals.Peek(dev).streams {
		s.alerts.Open = nil
	}
	h.collect(nil)
}

func (h *host) forget(dev uint32, id string) {
	h.mute(dev)
	h.sensors -= h.sensorsOf(dev)
	at := h.next()
	h.rules.Forget(at, id, true)
	h.readings.States.Forget(at, id, true)
	h.devices.Remove(dev)
	h.reducer.Forget(id)
}
