package fleetfile

import (
	"fmt"
	"path/filepath"
	"strings"
	"testing"
)

func TestMistakesAreNamed(t *testing.T) {
	const group = "groups: [{kind: sleeping, interval: 1m"
	for text, want := range map[string]string{
		"":                                   "devices is 0",
		"devices: 5":                         "add up to 0%",
		"devices: 5\n---\ndevices: 6":        "several documents",
		"device: 5":                          "field device not found",
		"name: a-b":                          "name is",
		"login: certificate":                 "requires tls",
		"groups: [{interval: 60}]":           "time.Duration",
		group + ", share: 0.5}]":             "use a percentage",
		group + ", share: 90%}]":             "add up to 90%",
		group + ", habits: [sleepy]}]":       "unknown habit",
		group + ", devices_per_gateway: 5}]": "requires kind: gateway",
	} {
		if _, err := Parse([]byte(text)); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%q: %v, want %q", text, err, want)
		}
	}
}

func FuzzGroupsCoverTheFleet(f *testing.F) {
	examples, _ := filepath.Glob("../../examples/fleets/*.yaml")
	for _, path := range examples {
		if _, err := Read(path); err != nil {
			f.Error(err)
		}
	}
	f.Add("devices: 7\ngroups: [{kind: gateway, share: 33.3%, interval: 1s}, {kind: sleeping, share: 66.7%, interval: 1h}]")
	f.Fuzz(func(t *testing.T, text string) {
		fleet, err := Parse([]byte(text))
		if err != nil {
			return
		}
		next := 0
		for _, g := range fleet.Groups {
			if g.First != next || g.Clients() < 1 {
				t.Errorf("group %+v follows device %d", g, next)
			}
			next += g.Devices
		}
		if next != fleet.Devices {
			t.Errorf("the groups have %d of %d devices", next, fleet.Devices)
		}
	})
}

func TestAGroupCanHaveASlowLink(t *testing.T) {
	const file = "devices: 1\ngroups: [{kind: sleeping, interval: 1m, %s}]"
	for keys, want := range map[string]float64{"bandwidth: 2kB/s": 2000, "bandwidth: 9.6 kbit/s": 1200, "round_trip: 4s, handshake_delay: 6s": 0} {
		if f, err := Parse(fmt.Appendf(nil, file, keys)); err != nil || f.Groups[0].BytesPerSecond != want {
			t.Errorf("%s: got %+v, %v, want %v bytes per second", keys, f, err, want)
		}
	}
	for _, keys := range []string{"bandwidth: 2000", "bandwidth: 2kb/s", "bandwidth: 0B/s", "round_trip: -1s", "round_trip: 2m", "handshake_delay: 1h"} {
		key, _, _ := strings.Cut(keys, ":")
		if _, err := Parse(fmt.Appendf(nil, file, keys)); err == nil || !strings.Contains(err.Error(), key) {
			t.Errorf("%s: got %v, want an error that names the key", keys, err)
		}
	}
}
