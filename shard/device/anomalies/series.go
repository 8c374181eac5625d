package anomalies

import (
	"github.com/sluice-iot/sluice/anomaly"
	"github.com/sluice-iot/sluice/internal/lib/wire"
	"github.com/sluice-iot/sluice/shard/device"
)

// Each series has an anomaly.Series and each device an anomaly.Incident.

// acute reports whether the detectors of a device have recent news, rather than only a lasting fault.
func (s *State) acute(dev uint32) bool {
	if s.replaysEarlierDetectors() {
		return s.earlierAcute(dev)
	}
	return s.incidents.Peek(dev).Acute()
}

// detecting reports whether the detectors of a device have an open alert.
func (s *State) detecting(dev uint32) bool {
	if s.replaysEarlierDetectors() {
		return s.earlierDetecting(dev)
	}
	return s.incidents.Peek(dev).Open()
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
