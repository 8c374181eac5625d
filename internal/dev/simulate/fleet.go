package simulate

import (
	"time"

	v1 "github.com/sluice-iot/sluice/api/v1"
)

// Fleet generates the measurements of simulated devices for a caller that chooses the times and sends the messages itself.
// Different devices may be used concurrently. The times of one device must increase.
type Fleet struct {
	weather     weather
	devices     []*device
	faultChance float64 // per message
}

// NewFleet creates the devices of a configuration. It ignores the settings of connections.
func NewFleet(cfg Config) *Fleet {
	cfg.defaults()
	f := &Fleet{weather: newWeather(cfg.Seed), faultChance: cfg.Interval.Seconds() / cfg.FaultEvery.Seconds()}
	for i := range cfg.Devices {
		f.devices = append(f.devices, newDevice(&cfg, i))
	}
	return f
}

// ID returns the ID of device i.
func (f *Fleet) ID(i int) string { return f.devices[i].id }

// Measure returns the next values of device i, before rounding.
func (f *Fleet) Measure(i int, at time.Time) (temperature, humidity, pressure, battery float64) {
	v := f.devices[i].measure(&f.weather, at, f.faultChance)
	return v.temperature, v.humidity, v.pressure, v.battery
}

// AppendMessage appends the next measurement of device i as JSON.
func (f *Fleet) AppendMessage(b []byte, i int, at time.Time) []byte {
	d := f.devices[i]
	return d.appendMessage(b, at, d.measure(&f.weather, at, f.faultChance))
}

// DemoPanels returns the dashboard that `sluice dev` creates for simulated devices.
func DemoPanels() []v1.Panel {
	return []v1.Panel{
		{Title: "Temperature by site", PromQL: "avg by (site) (temperature)", Period: "5m"},
		{Title: "Humidity by site", PromQL: "avg by (site) (humidity)", Period: "5m"},
		{Title: "Lowest batteries", Sensors: []string{"battery"}, Where: "battery < 35", Period: "5m"},
		{Title: "Temperature of three devices", Sensors: []string{"temperature"}, Where: `id in ("sim-00000", "sim-00001", "sim-00002")`, Period: "5m"},
	}
}
