package anomalies

import (
	"github.com/sluice-iot/sluice/anomaly"
	"github.com/sluice-iot/sluice/device"
	"github.com/sluice-iot/sluice/internal/lib/wire"
)

// From feature.Detection on, each series has an anomaly.Series and each device an anomaly.Incident.

func (s *State) converted() bool { return s.series.current != nil }

// Convert replaces the detectors with those of feature.Detection, which keep their history. Raise calls it. The edge agent, whose
// other state stays at an earlier level, calls it itself.
func (s *State) Convert() {
	if s.converted() {
		return
	}
	s.series.pack()
	s.trends.begin(s.devices)
	packed, joints, trends := s.series.packed, s.joints, s.trends.devices
	s.allocate(true)
	var sensors []anomaly.Sensor
	var newest []anomaly.Newest
	for dev := range s.devices.Devices.Len() {
		if s.devices.Devices.Peek(dev).ID == "" { // deleted
			continue
		}
		sensors, newest = s.sensorsOf(dev).AppendSensors(sensors[:0]), newest[:0]
		for i := range sensors {
			series := s.devices.Series.Peek(sensors[i].ID)
			sensors[i].Packed = packed.Peek(sensors[i].ID)
			newest = append(newest, anomaly.Newest{Time: series.Time, Value: series.Value})
		}
		*s.incidents.At(dev) = s.detector.Convert(joints.Peek(dev), trends.Peek(dev), sensors, newest)
	}
}

// allocate replaces the detectors with fresh ones, converted or packed. A view keeps the columns that it was taken of.
func (s *State) allocate(converted bool) {
	devices, series := s.devices.Devices.Len(), s.devices.Series.Len()
	s.trends.begin(s.devices)
	if converted {
		s.joints.Column, s.trends.devices.Column = nil, nil
		s.incidents.begin(devices)
		s.series = detectors{current: newColumn[anomaly.Series](series)}
	} else {
		s.incidents.Column = nil
		s.grading = grading{}
		s.joints.begin(devices)
		s.trends.devices.begin(devices)
		s.series = detectors{packed: newColumn[anomaly.Packed](series)}
	}
	s.setDetector(s.detector.Params())
}

// acute reports whether the detectors of a device have recent news, rather than only a lasting fault.
func (s *State) acute(dev uint32) bool {
	if s.converted() {
		return s.incidents.Peek(dev).Acute()
	}
	return s.joints.Peek(dev).Open()
}

// detecting reports whether the detectors of a device have an open alert.
func (s *State) detecting(dev uint32) bool {
	if s.converted() {
		return s.incidents.Peek(dev).Open()
	}
	return s.joints.Peek(dev).Open() || s.trends.on() && s.trends.devices.Peek(dev).Open()
}

// writeConverted writes the sections after the head. flat writes the columns of the series as they are in memory.
func (v *view) writeConverted(w device.Writer, flat bool) error {
	if err := v.writeWatches(w); err != nil {
		return err
	}
	series, trends := v.series.Write, v.trends.writeSeries
	if flat {
		series, trends = v.series.(*columnView[anomaly.Series]).values.WriteFlat, v.trends.series.WriteFlat
	}
	if err := series(w); err != nil {
		return err
	}
	if err := v.trends.write(w, trends); err != nil || v.grading == nil {
		return err
	}
	return v.grading.Write(w)
}

func (s *State) restoreConverted(r device.Reader, flat bool) error {
	if err := s.readWatches(r); err != nil {
		return err
	}
	if flat {
		if err := s.series.current.ReadFlat(r, "detectors", (*anomaly.Series).Validate); err != nil {
			return err
		}
		return s.restoreTrends(r, s.trends.readFlat)
	}
	err := r.BorrowedRecords("detectors", s.series.current.Len(), func(in *wire.Reader, n uint32) error {
		rest, err := anomaly.DecodeSeries(in.Rest(), s.series.current.At(n))
		return skipTo(in, rest, err)
	})
	if err != nil {
		return err
	}
	return s.restoreTrends(r, s.trends.readSeries)
}
