package anomalies

import (
	"github.com/sluice-iot/sluice/anomaly"
	"github.com/sluice-iot/sluice/internal/lib/wire"
	"github.com/sluice-iot/sluice/shard/device"
)

// Native implements device.NativeView. It is called with the lock under which the view was taken.
func (v *view) Native() (device.View, uint64, bool) {
	if !v.s.Packed() || replaysWithoutFlatSnapshots(v.s.level) || !device.FlatSupported() {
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
	if v.jointsOf != nil {
		return v.earlierWriteFlat(w)
	}
	return v.writeConverted(w, true)
}

func (v *view) writeWatches(w device.Writer) error {
	return w.Records(v.watches.Len(), func(b []byte, dev uint32) []byte { return v.watches.At(dev).append(b) }, v.watches.Pass)
}

func (s *State) readWatches(r device.Reader) error {
	return r.BorrowedRecords("watches", s.watches.Len(), func(in *wire.Reader, dev uint32) error { return s.watches.At(dev).decode(in) })
}

func (t *trends) readFlat(r device.Reader) error {
	return t.series.ReadFlat(r, "trends", (*anomaly.Trend).Validate)
}
