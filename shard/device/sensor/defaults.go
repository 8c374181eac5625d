package sensor

import (
	"encoding/json"
	"maps"
	"slices"
)

// defaultPrefix begins the name of a default. The name of a setting has no spaces.
const defaultPrefix = "mapping "

// defaults belong to the built-in mappings. They apply to all devices, so only names that identify their firmware are listed.
var defaults = []struct {
	mapping string
	Declaration
}{
	{"tasmota", Declaration{Sensor: "ENERGY.Total", Type: LifetimeCounter, Unit: "kWh"}},
	{"tasmota", Declaration{Sensor: "ENERGY.Today", Type: ResettingCounter, Unit: "kWh"}},
	{"tasmota", Declaration{Sensor: "ENERGY.Period", Type: Amount, Unit: "Wh"}},
	{"tasmota", Declaration{Sensor: "ENERGY.Power", Unit: "W"}},
	{"tasmota", Declaration{Sensor: "UptimeSec", Type: ResettingCounter, Unit: "s"}},
	{"shelly", Declaration{Sensor: "relay.*.energy", Type: ResettingCounter, Unit: "W·min"}},
	{"shelly", Declaration{Sensor: "emeter.*.total", Type: LifetimeCounter, Unit: "Wh"}},
	{"shelly", Declaration{Sensor: "*.aenergy.total", Type: LifetimeCounter, Unit: "Wh"}},
	{"shelly", Declaration{Sensor: "*.apower", Unit: "W"}},
	{"telegraf", Declaration{Sensor: "net.bytes_*", Type: ResettingCounter, Unit: "B"}},
	{"telegraf", Declaration{Sensor: "diskio.*_bytes", Type: ResettingCounter, Unit: "B"}},
}

func defaultsOf(mappings map[string]string) (list []setting) {
	for _, d := range defaults {
		if mappings[d.mapping] != "" {
			list = append(list, setting{d.Declaration, defaultPrefix + d.mapping + " " + d.Sensor})
		}
	}
	return list
}

// WithDefaults returns the documents together with the defaults of the installed mappings.
func WithDefaults(texts, mappings map[string]string) map[string]string {
	all := maps.Collect(maps.All(texts))
	for _, d := range defaultsOf(mappings) {
		text, _ := json.Marshal(d.Declaration) // it has only strings
		all[d.name] = string(text)
	}
	return all
}

// Attributes returns the keys of the attributes by which documents select devices.
func Attributes(texts map[string]string) (keys []string) {
	for _, d := range compile(texts) {
		if d.selector != nil {
			keys = append(keys, d.selector.Attributes()...)
		}
	}
	slices.Sort(keys)
	return slices.Compact(keys)
}
