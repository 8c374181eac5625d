package anomaly

// A backlog is readings that arrive after newer ones. The detector of the device cannot learn from them, so a fork scores them.

// Fork returns a monitor that knows what a device knows, but has no alert and no fault. Its sensors are numbered in the order
// of the list, and newest has the newest reading of each.
func Fork(s *DeviceState, w *DeviceTrend, sensors []Sensor, newest []Newest) *Monitor {
	m := &Monitor{device: *s, series: make([]monitored, len(sensors))}
	m.device.any, m.device.calm, m.device.top = false, 0, 0
	m.device.alarm.clear()
	for i, sensor := range sensors {
		m.admit(uint32(i))
		x := &m.series[i]
		x.packed, x.trend, x.newest = *sensor.Packed, *sensor.Trend, newest[i]
		if h := w.holds[x.trend.alert()]; x.trend.is(flagHeld) && h != nil && !x.trend.is(flagCounter) {
			x.packed = *h.before
		}
		if x.trend.is(flagsAlert) {
			x.trend.recover()
		}
		x.trend.discard()
		x.trend.flags &^= flagsAlert | flagEarlier
		var state State
		x.packed.Unpack(&state, x.newest)
		state.alarm.clear()
		state.short, state.long, state.spread, state.side, state.run = 0, 0, 1, 0, 0
		x.packed.Pack(&state)
	}
	return m
}

// ForkSeries is Fork from feature level 19 on.
func ForkSeries(w *Incident, sensors []Sensor, newest []Newest) *Monitor {
	m := &Monitor{converted: true, incident: Incident{last: w.last, start: w.last, habit: w.habit}, series: make([]monitored, len(sensors))}
	for i, sensor := range sensors {
		m.admit(uint32(i))
		x := &m.series[i]
		x.series, x.trend, x.newest = *sensor.Series, *sensor.Trend, newest[i]
		if sensor.Range != nil {
			x.learned = *sensor.Range
		}
		x.series.resume(&x.trend)
		x.series.peak, x.series.run, x.series.began = [signals]uint16{}, 0, 0
		x.trend.flags &^= flagEarlier
	}
	return m
}

func (s *alarm) clear() { s.open, s.quiet, s.worst, s.peak = false, 0, 0, 0 }

// Rewind prepares for a message that may be older than the one before: its readings are then scored as if they had come just as
// much later. So a backlog can arrive oldest first, newest first, or in several parts. Call it after Begin.
func (m *Monitor) Rewind(t int64, message []Reading) {
	if w, back := &m.incident, m.incident.last-t; m.converted && back > 0 {
		w.last, w.start, w.since, w.earlierSince = t-back, w.start-2*back, w.since-2*back, w.earlierSince-2*back
	}
	if back := m.device.last - t; back > 0 {
		m.device.last = t - back
		if w := &m.trend; w.start != 0 {
			w.start, w.since, w.earlierSince = w.start-2*back, w.since-2*back, w.earlierSince-int32(2*back/minute)
		}
	}
	for _, x := range message {
		s := &m.series[x.Sensor]
		back := s.newest.Time - t
		if back <= 0 || m.Readings(x.Sensor) == 0 {
			continue
		}
		s.newest.Time = t - back
		switch sensor := m.sensor(x.Sensor); {
		case s.trend.is(flagCounter):
			s.newest.Value = x.Value - larger(s.newest.Value-x.Value, 0)
		case float64(back) > mul(gapFactor, sensor.cadence()): // what was before it is unknown
			s.newest.Value = x.Value
		}
	}
}
