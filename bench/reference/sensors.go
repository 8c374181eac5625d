package reference

import (
	"fmt"
	"math/rand/v2"
)

// The devices of Metered report every MeteredStep seconds for two hours.
const (
	MeteredStep  = 300
	MeteredSteps = 24
)

// SensorType is a sensor of one declared type.
type SensorType struct {
	Sensor      string
	Declaration string // the other fields, as YAML
	Aggregate   string // that gives its total

	// report returns the JSON of a reading, or "" for none, and the growth of the true total.
	report func(*meter) (string, float64)
}

// meter is the physical state of one device.
type meter struct {
	step, used, total int  // used is the consumption since the previous step
	faulty            bool // in this step
	outage            bool // likewise
}

func (m *meter) counted(value any) (string, float64) {
	if m.outage {
		return "", float64(m.used)
	}
	return fmt.Sprint(value), float64(m.used)
}

const stepHours = MeteredStep / 3600.0

// SensorTypes has each type, with its usual faults.
var SensorTypes = []SensorType{
	{"lifetime", "type: lifetime_counter", "increase", func(m *meter) (string, float64) {
		if m.faulty {
			return m.counted(m.used % 2 * 99999)
		}
		return m.counted(1000 + m.total)
	}},
	{"today", "type: resetting_counter", "increase", func(m *meter) (string, float64) {
		if m.faulty {
			m.total, m.used = 0, 0
		}
		return m.counted(m.total)
	}},
	{"pulses", "type: resetting_counter, modulus: 256, error_codes: [-1]", "increase", func(m *meter) (string, float64) {
		if m.faulty {
			return m.counted(-1)
		}
		return m.counted((150 + m.total) % 256)
	}},
	{"rain", "type: amount, min: 0", "increase", func(m *meter) (string, float64) {
		if m.faulty {
			return "-999", 0
		}
		return fmt.Sprint(m.used), float64(m.used)
	}},
	{"kw", "type: measurement, unit: kW, interval: 5m", "integral", func(m *meter) (string, float64) {
		if m.faulty || m.outage {
			return `"unavailable"`, 0
		}
		return fmt.Sprint(m.used), float64(m.used) * stepHours
	}},
	{"mode", "type: state", "duration:running", func(m *meter) (string, float64) {
		switch {
		case m.outage:
			return "null", 0
		case m.total/60%2 == 0:
			return `"idle"`, 0
		}
		return `"running"`, MeteredStep
	}},
	{"setpoint", "type: planned", "integral", func(m *meter) (string, float64) {
		return fmt.Sprint(m.used), float64(m.used) * stepHours
	}},
}

// MeteredDevice has one of the SensorTypes, tagged on every other device, and the field spare, which is always null.
// Every hundredth device also has two cold rooms, whose probes sometimes report ColdErrorCode.
type MeteredDevice struct {
	ID, Sensor string
	Messages   []byte // JSON lines
	Total      float64
	WarmRooms  []string // the series that exceed ColdLimit, once each
}

// The limit and the error code of the sensor cold.
const (
	ColdLimit     = 8
	ColdErrorCode = 85
)

// Metered generates device number i from its true consumption. start is in seconds.
func Metered(i int, start int64) MeteredDevice {
	r, kind := rand.New(rand.NewPCG(uint64(i), 64)), &SensorTypes[i%len(SensorTypes)]
	d := MeteredDevice{ID: fmt.Sprintf("metered-%06d", i), Sensor: kind.Sensor}
	series := kind.Sensor + []string{"", "{phase=a}"}[i%2]
	fault, outage := 3+r.IntN(9), 14+r.IntN(12) // some devices have no outage
	var m meter
	for m.step = range MeteredSteps {
		m.used = min(m.step, 1) * (1 + r.IntN(20))
		m.total += m.used
		m.faulty = m.step == fault
		m.outage = outage <= m.step && m.step < min(outage+4, MeteredSteps-1)
		value, growth := kind.report(&m)
		d.Total += growth
		fields := `"spare":null`
		if value != "" {
			fields += fmt.Sprintf(",%q:%s", series, value)
		}
		if i%100 == 0 {
			fields += d.rooms(&m)
		}
		d.Messages = fmt.Appendf(d.Messages, `{"device_id":%q,"timestamp":%d,"sensors":{%s}}`+"\n", d.ID, start+int64(m.step)*MeteredStep, fields)
	}
	return d
}

// rooms lets the second room become warm while the first one is.
func (d *MeteredDevice) rooms(m *meter) (fields string) {
	for room, warmFrom := range []int{14, 16} {
		series, value := fmt.Sprintf("cold{room=%d}", room), 4
		if m.step == warmFrom {
			d.WarmRooms = append(d.WarmRooms, series)
		}
		if m.faulty {
			value = ColdErrorCode
		} else if m.step >= warmFrom {
			value = ColdLimit + 1
		}
		fields += fmt.Sprintf(",%q:%d", series, value)
	}
	return fields
}
