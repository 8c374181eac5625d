package anomaly

// Monitor is the complete detector of one device, for callers that have few devices: it does what a shard does with AddSeries
// and FinishIncident. The zero value is a fresh device. The caller numbers the sensors.
type Monitor struct {
	series []monitored // by number
	order  []uint32    // numbers of those that have a reading, by first appearance
	device DeviceState
	trend  DeviceTrend

	incident   Incident
	candidates Candidates
	departures Departures
	converted  bool // incident and monitored.series have replaced device, trend and monitored.packed
}

type monitored struct {
	packed    Packed
	series    Series
	minChange float64
	trend     Trend
	learned   Range
	newest    Newest
	known     bool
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
			m.series[n].series.SetSensors(len(m.order))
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
	if m.converted {
		return int(m.series[sensor].series.n)
	}
	return int(m.series[sensor].packed.n)
}

// SetMinChange sets Sensor.MinChange for a sensor that was passed to Begin. It is not serialised.
func (m *Monitor) SetMinChange(sensor uint32, change float64) { m.series[sensor].minChange = change }

func (m *Monitor) sensor(n uint32) Sensor {
	s := &m.series[n]
	if m.converted {
		return Sensor{
			ID: n, Packed: &s.packed, Trend: &s.trend, Series: &s.series, MinChange: s.minChange,
			Candidates: &m.candidates, Departures: &m.departures, Range: &s.learned,
		}
	}
	return Sensor{ID: n, Packed: &s.packed, Trend: &s.trend}
}

func (m *Monitor) convert(d *Detector) {
	newest := make([]Newest, len(m.order))
	for i, n := range m.order {
		newest[i] = m.series[n].newest
	}
	m.converted = true
	m.incident = d.Convert(&m.device, &m.trend, m.AppendSensors(nil), newest)
}

// Add scores a reading that was passed to Begin.
func (m *Monitor) Add(d *Detector, r *Row, t int64, x Reading) (v *Verdict) {
	if !m.converted && !d.level18 {
		m.convert(d)
	}
	s, n := &m.series[x.Sensor], r.Len()
	if m.converted {
		sensor := m.sensor(x.Sensor)
		if d.level20 {
			sensor.Departures = nil
		}
		v = d.AddSeries(r, sensor, s.newest, t, x.Value)
	} else {
		v = d.AddLasting(r, m.sensor(x.Sensor), s.newest, t, x.Value)
	}
	if r.Len() > n {
		s.newest = Newest{t, x.Value}
	}
	return v
}

// Finish ends a message.
func (m *Monitor) Finish(d *Detector, r *Row, t int64) DeviceVerdict {
	if m.converted {
		return d.FinishIncident(&m.incident, r, m, t)
	}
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
		dst = append(dst, m.sensor(n))
	}
	return dst
}

// Clone forks the device.
func (m *Monitor) Clone() *Monitor {
	c := *m
	c.series, c.order = append([]monitored(nil), m.series...), append([]uint32(nil), m.order...)
	c.candidates = m.candidates.Clone()
	c.departures = m.departures.Clone()
	return &c
}
