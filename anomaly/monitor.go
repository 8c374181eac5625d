package anomaly

// Monitor is the complete detector of one device, for callers that have few devices: it does what a shard does with AddLasting
// and FinishLasting. The zero value is a fresh device. The caller numbers the sensors.
type Monitor struct {
	series []monitored // by number
	order  []uint32    // numbers of those that have a reading, by first appearance
	device DeviceState
	trend  DeviceTrend
}

type monitored struct {
	packed Packed
	trend  Trend
	newest Newest
	known  bool
}

// Reading is the value of a sensor in a message.
type Reading struct {
	Sensor uint32 // a small number
	Value  float64
}

// Begin empties the row and takes note of the new sensors of a message, before any of its readings is added.
func (m *Monitor) Begin(r *Row, message []Reading) {
	r.Reset()
	before := len(m.order)
	for _, x := range message {
		m.admit(x.Sensor)
	}
	if len(m.order) > before {
		for _, n := range m.order {
			m.series[n].packed.SetSensors(len(m.order))
		}
	}
}

// admit makes room for a sensor, and reports whether it is new.
func (m *Monitor) admit(n uint32) bool {
	for len(m.series) <= int(n) {
		m.series = append(m.series, monitored{})
	}
	if m.series[n].known {
		return false
	}
	m.series[n].known, m.order = true, append(m.order, n)
	return true
}

// MonitorOf returns a monitor that continues one series as its sensor 0.
func MonitorOf(s *State) *Monitor {
	m := new(Monitor)
	m.admit(0)
	m.series[0].packed.Pack(s)
	m.series[0].newest = Newest{s.last, s.prev}
	return m
}

// Readings is how many readings a sensor has learned from.
func (m *Monitor) Readings(sensor uint32) int {
	if int(sensor) >= len(m.series) {
		return 0
	}
	return int(m.series[sensor].packed.n)
}

// Add is AddLasting for a reading that was passed to Begin.
func (m *Monitor) Add(d *Detector, r *Row, t int64, x Reading) *Verdict {
	s, n := &m.series[x.Sensor], r.Len()
	v := d.AddLasting(r, Sensor{x.Sensor, &s.packed, &s.trend}, s.newest, t, x.Value)
	if r.Len() > n {
		s.newest = Newest{t, x.Value}
	}
	return v
}

// Finish is FinishLasting.
func (m *Monitor) Finish(d *Detector, r *Row, t int64) DeviceVerdict {
	return d.FinishLasting(&m.device, &m.trend, r, m, t)
}

// Step scores a whole message.
func (m *Monitor) Step(d *Detector, r *Row, t int64, message []Reading) DeviceVerdict {
	m.Begin(r, message)
	for _, x := range message {
		m.Add(d, r, t, x)
	}
	return m.Finish(d, r, t)
}

// Len is the number of sensors that have had a reading.
func (m *Monitor) Len() int { return len(m.order) }

// AppendSensors implements Sensors.
func (m *Monitor) AppendSensors(dst []Sensor) []Sensor {
	for _, n := range m.order {
		dst = append(dst, Sensor{n, &m.series[n].packed, &m.series[n].trend})
	}
	return dst
}

// Clone forks the device.
func (m *Monitor) Clone() *Monitor {
	c := *m
	c.series, c.order = append([]monitored(nil), m.series...), append([]uint32(nil), m.order...)
	return &c
}
