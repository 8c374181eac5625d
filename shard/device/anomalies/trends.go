package anomalies

import (
	"maps"
	"slices"

	"github.com/sluice-iot/sluice/anomaly"
	"github.com/sluice-iot/sluice/internal/lib/wire"
	"github.com/sluice-iot/sluice/shard/device"
)

// trends are what the detectors know of slow and lasting faults.
type trends struct {
	devices optional[anomaly.DeviceTrend]
	series  optional[anomaly.Trend]
	earlier map[uint32]uint64 // by device: the sequence number of its earlier anomaly, see anomaly.DeviceVerdict.Earlier
}

// optional is a column that takes no memory until it begins.
type optional[T any] struct{ *device.Column[T] }

// Add is device.Column.Add.
func (c *optional[T]) Add() uint32 {
	if c.Column == nil {
		return 0
	}
	return c.Column.Add()
}

// Clear is device.Column.Clear.
func (c *optional[T]) Clear(i uint32) {
	if c.Column != nil {
		c.Column.Clear(i)
	}
}

// Trim is device.Column.Trim.
func (c *optional[T]) Trim() {
	if c.Column != nil {
		c.Column.Trim()
	}
}

func (c *optional[T]) begin(n uint32) { c.Column = newColumn[T](n) }

func newColumn[T any](n uint32) *device.Column[T] {
	c := new(device.Column[T])
	for range n {
		c.Add()
	}
	return c
}

func (t *trends) on() bool { return t.series.Column != nil }

func (t *trends) begin(g *device.Registry) {
	if !t.on() {
		t.devices.begin(g.Devices.Len())
		t.series.begin(g.Series.Len())
		t.earlier = map[uint32]uint64{}
	}
}

func (s *State) sensor(n uint32) anomaly.Sensor {
	if s.replaysEarlierDetectors() {
		return s.earlierSensor(n)
	}
	return anomaly.Sensor{
		ID: n, Series: s.series.current.At(n), Trend: s.trends.series.At(n), MinChange: s.minChange(n),
		Candidates: &s.candidates.Candidates, Departures: s.grading.departures, Range: s.grading.rangeOf(n),
	}
}

// deviceSensors are the series of one device.
type deviceSensors struct {
	s   *State
	dev uint32
}

// AppendSensors implements anomaly.Sensors.
func (d *deviceSensors) AppendSensors(dst []anomaly.Sensor) []anomaly.Sensor {
	for n := range d.s.devices.EachSeries(d.dev) {
		if !d.s.devices.Series.Peek(n).Derived() {
			dst = append(dst, d.s.sensor(n))
		}
	}
	return dst
}

// sensorsOf is valid until its next call.
func (s *State) sensorsOf(dev uint32) *deviceSensors {
	s.sensors = deviceSensors{s, dev}
	return &s.sensors
}

// promote makes the earlier anomaly of a device, if it has one, the latest.
func (s *State) promote(dev uint32) {
	s.watches.At(dev).alert = s.trends.earlier[dev]
	delete(s.trends.earlier, dev)
}

// withhold tells the detectors that the latest alert of a device has no anomaly.
func (s *State) withhold(dev uint32) {
	if s.replaysEarlierDetectors() {
		s.earlierWithhold(dev)
		return
	}
	s.incidents.At(dev).Withhold(s.sensorsOf(dev))
	s.promote(dev)
}

// accept ends the alert behind an open anomaly, and reports whether it had a lasting fault, which is now the new normal.
func (s *State) accept(dev uint32, seq uint64) (lasting bool) {
	if s.tracked(dev) {
		key := s.releaseFault(dev, s.alerts.at(seq))
		return key != 0 && s.detector.AcceptAlert(s.incidents.At(dev), s.sensorsOf(dev), key)
	}
	earlier := seq == s.trends.earlier[dev]
	if s.replaysWithoutTrends() || !earlier && seq != s.watches.Peek(dev).alert {
		return false
	}
	if s.replaysEarlierDetectors() {
		lasting = s.detector.Accept(s.trends.devices.At(dev), s.sensorsOf(dev), earlier)
	} else {
		lasting = s.detector.AcceptIncident(s.incidents.At(dev), s.sensorsOf(dev), earlier)
	}
	if earlier {
		delete(s.trends.earlier, dev)
	} else {
		s.promote(dev)
	}
	return lasting
}

func (s *State) takeTrends(other *State, m *device.Move) {
	if s.replaysWithoutTrends() || other.replaysWithoutTrends() {
		return
	}
	for _, dev := range m.Devices {
		take(s.trends.devices.Column, other.trends.devices.Column, dev.To, dev.From)
		if seq := m.Anomaly(other.trends.earlier[dev.From]); seq != 0 {
			s.trends.earlier[dev.To] = seq
		}
	}
	for _, n := range m.Series {
		*s.trends.series.At(n.To) = *other.trends.series.Peek(n.From)
		s.candidates.Copy(n.To, &other.candidates.Candidates, n.From)
	}
	s.backlogs.take(&other.backlogs, m)
}

type trendsView struct {
	head       []byte
	devices    device.View // of anomaly.Incident, or else of anomaly.DeviceTrend
	series     device.ColumnView[anomaly.Trend]
	backlogs   []*backlog
	candidates candidates
}

func (s *State) viewTrends() *trendsView {
	v := &trendsView{series: s.trends.series.View(), backlogs: s.backlogs.view()}
	if s.replaysEarlierDetectors() {
		v.devices = &columnView[anomaly.DeviceTrend]{s.trends.devices.Column, s.trends.devices.View(), anomaly.AppendDeviceTrend}
	} else {
		v.devices = &columnView[anomaly.Incident]{s.incidents.Column, s.incidents.View(), anomaly.AppendIncident}
	}
	for i := range s.parts {
		v.head = wire.AppendBool(wire.AppendInt(v.head, s.parts[i].lasting), s.parts[i].closed)
	}
	v.head = wire.AppendUint(v.head, uint64(len(s.trends.earlier)))
	for _, dev := range slices.Sorted(maps.Keys(s.trends.earlier)) {
		v.head = wire.AppendUint(wire.AppendUint(v.head, uint64(dev)), s.trends.earlier[dev])
	}
	v.head = wire.AppendUint(v.head, uint64(len(v.backlogs)))
	if n := s.candidates.Len(); n > 0 {
		v.candidates.Candidates = s.candidates.Clone()
		v.head = wire.AppendUint(v.head, uint64(n))
	}
	return v
}

func (v *trendsView) writeSeries(w device.Writer) error {
	return w.Records(v.series.Len(), func(b []byte, n uint32) []byte { return anomaly.AppendTrend(b, v.series.At(n)) }, v.series.Pass)
}

func (v *trendsView) write(w device.Writer, writeSeries func(device.Writer) error) error {
	if err := w.Section(v.head); err != nil {
		return err
	}
	if err := v.devices.Write(w); err != nil {
		return err
	}
	if err := writeSeries(w); err != nil {
		return err
	}
	if err := v.candidates.write(w); err != nil {
		return err
	}
	slices.SortFunc(v.backlogs, byDevice)
	return w.Records(uint32(len(v.backlogs)), func(b []byte, i uint32) []byte { return v.backlogs[i].append(b) }, func(uint32) {})
}

func (t *trends) readSeries(r device.Reader) error {
	return r.BorrowedRecords("trends", t.series.Len(), func(in *wire.Reader, n uint32) error {
		rest, err := anomaly.DecodeTrend(in.Rest(), t.series.At(n))
		return skipTo(in, rest, err)
	})
}

func (s *State) restoreTrends(r device.Reader, readSeries func(device.Reader) error) error {
	s.trends.begin(s.devices)
	var backlogs, held uint32
	err := r.Section("lasting faults", func(in *wire.Reader) error {
		for i := range s.parts {
			s.parts[i].lasting, s.parts[i].closed = in.Int(), in.Bool()
		}
		for range in.Count(2) {
			dev := uint32(in.Uint())
			s.trends.earlier[dev] = in.Uint()
		}
		backlogs = uint32(in.Uint())
		if in.Len() > 0 {
			held = uint32(in.Uint())
		}
		return in.Err()
	})
	if err != nil {
		return err
	}
	err = r.BorrowedRecords("device trends", s.watches.Len(), func(in *wire.Reader, dev uint32) error {
		if !s.replaysEarlierDetectors() {
			rest, err := anomaly.DecodeIncident(in.Rest(), s.incidents.At(dev))
			return skipTo(in, rest, err)
		}
		rest, err := anomaly.DecodeDeviceTrend(in.Rest(), s.trends.devices.At(dev))
		return skipTo(in, rest, err)
	})
	if err != nil {
		return err
	}
	if err := readSeries(r); err != nil {
		return err
	}
	if err := s.candidates.read(r, held, s.trends.series.Len()); err != nil {
		return err
	}
	return r.Records("backlogs", backlogs, func(in *wire.Reader, _ uint32) error { return s.backlogs.read(in) })
}

// skipTo moves a reader to the rest that a decoder has left.
func skipTo(in *wire.Reader, rest []byte, err error) error {
	if err != nil {
		return err
	}
	in.Bytes(in.Len() - len(rest))
	return in.Err()
}
