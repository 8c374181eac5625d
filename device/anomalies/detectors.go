package anomalies

import (
	"github.com/sluice-iot/sluice/anomaly"
	"github.com/sluice-iot/sluice/device"
	"github.com/sluice-iot/sluice/internal/lib/wire"
)

// detectors are those of a shard's series, by their numbers. They are packed from feature.Packed on. Before that they
// keep all their digits, as those of replicas do that know no other way. Exactly one of the columns is there.
type detectors struct {
	current   *device.Column[anomaly.Series] // from feature.Detection on
	packed    *device.Column[anomaly.Packed]
	unrounded *device.Column[anomaly.State]
}

// column has the methods that do not depend on the form.
type column interface {
	Add() uint32
	Clear(n uint32)
	Trim()
	Prefetch(first, n uint32)
}

func (d *detectors) column() column {
	switch {
	case d.current != nil:
		return d.current
	case d.packed != nil:
		return d.packed
	}
	return d.unrounded
}

// Add is device.Column.Add.
func (d *detectors) Add() uint32 { return d.column().Add() }

// Clear is device.Column.Clear.
func (d *detectors) Clear(n uint32) { d.column().Clear(n) }

// Trim is device.Column.Trim.
func (d *detectors) Trim() { d.column().Trim() }

// pack packs all of them. A view keeps the column that it was taken of.
func (d *detectors) pack() {
	if d.unrounded == nil {
		return
	}
	packed := new(device.Column[anomaly.Packed])
	for n := range d.unrounded.Len() {
		packed.At(packed.Add()).Pack(d.unrounded.Peek(n))
	}
	*d = detectors{packed: packed}
}

// detector is one of them, in either form.
type detector interface {
	SetSensors(n int)
	Excuse(anomaly.Cause)
}

// at returns a detector to be changed.
func (d *detectors) at(n uint32) detector {
	if d.packed != nil {
		return d.packed.At(n)
	}
	return d.unrounded.At(n)
}

// putBack makes now the time of the newest reading. A packed detector takes that from the registry.
func (d *detectors) putBack(n uint32, now int64) {
	if d.unrounded != nil {
		d.unrounded.At(n).PutBack(now)
	}
}

// read reads the detector of a series.
func (d *detectors) read(in *wire.Reader, n uint32) (err error) {
	var rest []byte
	if d.packed != nil {
		rest, err = anomaly.DecodePacked(in.Rest(), d.packed.At(n))
	} else {
		rest, err = anomaly.DecodeState(in.Rest(), d.unrounded.At(n))
	}
	if err != nil {
		return err
	}
	in.Bytes(in.Len() - len(rest))
	return in.Err()
}

// view is the detectors as they are now.
func (d *detectors) view() device.View {
	if d.current != nil {
		return &columnView[anomaly.Series]{d.current, d.current.View(), anomaly.AppendSeries}
	}
	if d.packed != nil {
		return &columnView[anomaly.Packed]{d.packed, d.packed.View(), anomaly.AppendPacked}
	}
	var state anomaly.State // a copy, because encoding writes back what it has read
	return &columnView[anomaly.State]{d.unrounded, d.unrounded.View(), func(b []byte, s *anomaly.State) []byte {
		state = *s
		return anomaly.AppendState(b, &state)
	}}
}

type columnView[T any] struct {
	of     *device.Column[T]
	values device.ColumnView[T]
	append func([]byte, *T) []byte
}

// Release implements device.View.
func (v *columnView[T]) Release() { v.of.Release() }

// Write implements device.View.
func (v *columnView[T]) Write(w device.Writer) error {
	return w.Records(v.values.Len(), func(b []byte, n uint32) []byte { return v.append(b, v.values.At(n)) }, v.values.Pass)
}
