package million

import (
	"strconv"
)

// profile is how the messages of a group in a load test differ from those of the fixed scenario. They are also dated at
// their scheduled time, so that none precedes the run.
type profile struct {
	prefix    string // of device IDs, which end in the device's number
	sensors   []string
	attribute string // a member of the metadata, in JSON
	retain    bool
}

var defaultProfile = profile{sensors: sensorNames(len(sensors)), attribute: `"firmware_version":"1.2.3"`}

// sensorNames repeats the kinds of sensors: the fifth is temperature_2.
func sensorNames(n int) []string {
	names := make([]string, n)
	for i := range names {
		names[i] = sensors[i%len(sensors)].name
		if i >= len(sensors) {
			names[i] += "_" + strconv.Itoa(i/len(sensors)+1)
		}
	}
	return names
}

// measureSensor returns the set of values that includes a sensor's.
func measureSensor(seed uint64, device int, round int64, sensor int) message {
	return measure(seed+uint64(sensor/len(sensors)), device, round)
}

// appendID writes eight digits, so that IDs sort like their numbers.
func (p *profile) appendID(b []byte, device int) []byte {
	b = appendDigits(append(b, p.prefix...), int64(device/1e6), 2)
	return appendDigits(b, int64(device), 6)
}

func (p *profile) id(device int) string { return string(p.appendID(nil, device)) }

func (c *schedule) appendID(b []byte, device int) []byte {
	if c.profile != nil {
		return c.profile.appendID(b, device)
	}
	return appendID(b, c.seed, device)
}
