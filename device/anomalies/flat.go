package anomalies

import (
	"github.com/sluice-iot/sluice/anomaly"
	"github.com/sluice-iot/sluice/device"
	"github.com/sluice-iot/sluice/internal/lib/feature"
	"github.com/sluice-iot/sluice/internal/lib/wire"
)

// Native implements device.NativeView. It is called with the lock under which the view was taken.
func (v *view) Native() (device.View, uint64, bool) {
	if !v.s.Packed() || v.s.level < feature.Efficiency || !device.FlatSupported() {
		return nil, 0, false
	}
	return flatView{v}, v.version(VersionFlat), true
}

// flatView writes the detectors as they are in memory.
type flatView struct{ *view }

// Write implements device.View.
func (v flatView) Write(w device.Writer) error {
	if err := v.writeHead(w); err != nil {
		return err
	}
	if v.jointsOf == nil {
		return v.writeConverted(w, true)
	}
	if err := v.writeWatches(w); err != nil {
		return err
	}
	if err := v.joints.WriteFlat(w); err != nil {
		return err
	}
	if err := v.series.(*columnView[anomaly.Packed]).values.WriteFlat(w); err != nil {
		return err
	}
	return v.trends.write(w, v.trends.series.WriteFlat)
}

func (v *view) writeWatches(w device.Writer) error {
	return w.Records(v.watches.Len(), func(b []byte, dev uint32) []byte { return v.watches.At(dev).append(b) }, v.watches.Pass)
}

func (s *State) readWatches(r device.Reader) error {
	return r.BorrowedRecords("watches", s.watches.Len(), func(in *wire.Reader, dev uint32) error { return s.watches.At(dev).decode(in) })
}

func (s *State) restoreFlat(r device.Reader) error {
	if err := s.readWatches(r); err != nil {
		return err
	}
	if err := s.joints.ReadFlat(r, "device detectors", (*anomaly.DeviceState).Validate); err != nil {
		return err
	}
	if err := s.series.packed.ReadFlat(r, "detectors", (*anomaly.Packed).Validate); err != nil {
		return err
	}
	return s.restoreTrends(r, s.trends.readFlat)
}

func (t *trends) readFlat(r device.Reader) error {
	return t.series.ReadFlat(r, "trends", (*anomaly.Trend).Validate)
}
