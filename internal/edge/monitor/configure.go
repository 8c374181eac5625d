package monitor

import (
	"cmp"
	"fmt"
	"maps"
	"slices"

	"github.com/sluice-iot/sluice/internal/features/alerts/rules"
	"github.com/sluice-iot/sluice/internal/protocol/edgeproto"
	"github.com/sluice-iot/sluice/shard/device/anomalies"
)

func (h *host) configure(cfg Config, a edgeproto.Analytics) {
	sameModels := slices.EqualFunc(a.Models, h.Analytics.Models, func(x, y edgeproto.Model) bool {
		return sameModel(&x, &y) && x.Default == y.Default && slices.Equal(x.Devices, y.Devices)
	})
	readmit := !sameModels || cfg.MaxSensors != h.Config.MaxSensors || cfg.ModelMemory != h.Config.ModelMemory ||
		cfg.Monitor != h.Config.Monitor || !slices.Equal(a.Scope, h.Analytics.Scope)
	previous := h.Analytics.Devices
	shrink := cfg.MaxSensors < h.Config.MaxSensors
	if h.Config, h.Analytics = cfg, a; readmit {
		clear(h.problems)
	}
	delete(h.problems, problemNotReduced)
	h.loadSettings()
	for dev, id := range h.each {
		if !h.inScope(id) || readmit && h.locals.Peek(dev).excluded != "" || shrink && h.sensors > cfg.MaxSensors {
			h.forget(dev, id)
			continue
		}
		if h.muted(id) {
			h.mute(dev)
		}
		if was, is := previous[id], a.Devices[id]; !maps.Equal(was.Attributes, is.Attributes) || !maps.Equal(was.Shadow, is.Shadow) {
			h.rules.Changed(dev)
		}
		h.maintain(dev, id)
		h.updateStreams(dev, id)
		for _, alert := range a.Devices[id].Normal {
			h.markNormal(dev, alert)
		}
	}
	h.collect(nil)
}

// loadSettings applies the settings that are common to all devices.
func (h *host) loadSettings() {
	h.declared.Replace(h.Analytics.Sensors)
	h.unusable = cmp.Or(h.loadDetection(), h.loadRules())
	h.loadModels()
	h.reducer.Configure(h.Config.Reduce, h.Config.MaxSensors)
}

func (h *host) loadDetection() error {
	err := h.request(anomalies.Target(h.Analytics.AlarmsPerDeviceMonth))
	_, ranges := h.anomalies.Settings()
	for _, r := range ranges {
		err = cmp.Or(err, h.request(anomalies.Measures(r, false)))
	}
	for _, sensor := range slices.Sorted(maps.Keys(h.Analytics.Ranges)) {
		r := h.Analytics.Ranges[sensor]
		err = cmp.Or(err, h.request(anomalies.Measures(anomalies.Range{Sensor: sensor, Min: r[0], Max: r[1]}, true)))
	}
	settings := map[string]anomalies.SensorSetting{}
	for sensor, change := range h.Analytics.MinChanges {
		settings[sensor] = anomalies.SensorSetting{MinChange: change}
	}
	return cmp.Or(err, h.request(anomalies.SetSensorSettings(settings)))
}

func (h *host) loadRules() (err error) {
	parsed := map[string]*rules.Rule{}
	for _, name := range slices.Sorted(maps.Keys(h.Analytics.Rules)) {
		if parsed[name], err = rules.Parse(name, h.Analytics.Rules[name]); err != nil {
			return fmt.Errorf("rule %.140q: %w", name, err)
		}
	}
	for name, text := range h.Analytics.ExtendedRules {
		if r, err := rules.Parse(name, text); err == nil && !r.Polled() { // otherwise the cluster evaluates it
			parsed[name] = r
		}
	}
	h.rules.Replace(h.next(), parsed)
	return nil
}

func (h *host) maintain(dev uint32, id string) {
	if until := h.Analytics.Devices[id].MaintenanceUntil; until != h.anomalies.MaintenanceUntil(dev) {
		_ = h.request(anomalies.Maintain(id, until)) // it fails only for an unknown device
	}
}
