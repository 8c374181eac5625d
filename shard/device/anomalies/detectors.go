package anomalies

import (
	"github.com/sluice-iot/sluice/anomaly"
	"github.com/sluice-iot/sluice/shard/device"
)

// detectors are those of a shard's series, by their numbers. Exactly one of the columns is there.
type detectors struct {
	current *device.Column[anomaly.Series]
	earlierColumns
}

// column has the methods that do not depend on the form.
type column interface {
	Add() uint32
	Clear(n uint32)
	Trim()
	Prefetch(first, n uint32)
}

func (d *detectors) column() column {
	if d.current == nil {
		return d.earlierColumn()
	}
	return d.current
}

// Add is device.Column.Add.
func (d *detectors) Add() uint32 { return d.column().Add() }

// Clear is device.Column.Clear.
func (d *detectors) Clear(n uint32) { d.column().Clear(n) }

// Trim is device.Column.Trim.
func (d *detectors) Trim() { d.column().Trim() }

// view is the detectors as they are now.
func (d *detectors) view() device.View {
	if d.current == nil {
		return d.earlierView()
	}
	return &columnView[anomaly.Series]{d.current, d.current.View(), anomaly.AppendSeries}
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
