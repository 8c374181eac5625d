package anomalies

import (
	"github.com/sluice-iot/sluice/anomaly"
	"github.com/sluice-iot/sluice/device"
	"github.com/sluice-iot/sluice/internal/lib/feature"
	"github.com/sluice-iot/sluice/internal/lib/wire"
)

// Native implements device.NativeView. It is called with the lock under which the view was taken.
func (v *view) Native() (device.View, uint64, bool) {
	series, packed := v.series.(*columnView[anomaly.Packed])
	if !packed || v.s.level < feature.Efficiency || !device.FlatSupported() {
		return nil, 0, false
	}
	return flatView{v, &series.values}, VersionFlat, true
}

// flatView writes the detectors as they are in memory.
type flatView struct {
	*view
	packed *device.ColumnView[anomaly.Packed]
}

// Write implements device.View.
func (v flatView) Write(w device.Writer) error {
	if err := v.writeHead(w); err != nil {
		return err
	}
	err := w.Records(v.watches.Len(), func(b []byte, dev uint32) []byte { return v.watches.At(dev).append(b) }, v.watches.Pass)
	if err != nil {
		return err
	}
	if err := v.joints.WriteFlat(w); err != nil {
		return err
	}
	if err := v.packed.WriteFlat(w); err != nil {
		return err
	}
	return v.trends.write(w, v.trends.series.WriteFlat)
}

func (s *State) restoreFlat(r device.Reader) error {
	err := r.BorrowedRecords("watches", s.watches.Len(), func(in *wire.Reader, dev uint32) error { return s.watches.At(dev).decode(in) })
	if err != nil {
		return err
	}
	if err := s.joints.ReadFlat(r, "device detectors", (*anomaly.DeviceState).Validate); err != nil {
		return err
	}
	if err := s.series.packed.ReadFlat(r, "detectors", (*anomaly.Packed).Validate); err != nil {
		return err
	}
	return s.restoreTrends(r, func(r device.Reader) error {
		return s.trends.series.ReadFlat(r, "trends", (*anomaly.Trend).Validate)
	})
}
