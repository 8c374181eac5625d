package partial

import (
	"slices"

	"github.com/prometheus/prometheus/model/labels"
	"github.com/prometheus/prometheus/promql"

	"github.com/sluice-iot/sluice/internal/lib/wire"
)

// frameBytes ends a frame. The receiver checks its memory and yields between frames.
const frameBytes = 64 << 10

// Frames collects records.
type Frames struct {
	Kind   byte // begins each frame
	done   [][]byte
	buffer []byte
}

// All returns the frames.
func (f *Frames) All() [][]byte {
	f.flush()
	return f.done
}

func (f *Frames) flush() {
	if len(f.buffer) > 0 {
		f.done = append(f.done, slices.Concat([]byte{f.Kind}, f.buffer))
		f.buffer = f.buffer[:0]
	}
}

// endRecord takes the buffer back, after a record was appended to it.
func (f *Frames) endRecord(buffer []byte) {
	if f.buffer = buffer; len(buffer) >= frameBytes {
		f.flush()
	}
}

func (f *Frames) addMatrix(matrix promql.Matrix) {
	for _, s := range matrix {
		f.endRecord(AppendSeries(f.buffer, s))
	}
}

func appendLabels(b []byte, set labels.Labels) []byte {
	b = wire.AppendUint(b, uint64(set.Len()))
	set.Range(func(l labels.Label) { b = wire.AppendString(wire.AppendString(b, l.Name), l.Value) })
	return b
}

func readLabels(in *wire.Reader) labels.Labels {
	list := make([]labels.Label, 0, 16)
	for range in.Count(2) {
		l := labels.Label{Name: in.String(), Value: in.String()}
		if l.Name == "" {
			in.Fail()
			break
		}
		list = append(list, l)
	}
	return labels.New(list...)
}

// AppendSeries encodes a series.
func AppendSeries(b []byte, s promql.Series) []byte {
	b = wire.AppendUint(appendLabels(b, s.Metric), uint64(len(s.Floats)))
	previous := int64(0)
	for _, p := range s.Floats {
		b = wire.AppendFloat(wire.AppendInt(b, p.T-previous), p.F)
		previous = p.T
	}
	return b
}

// ReadSeries is the inverse of AppendSeries. It requires one or more ascending points.
func ReadSeries(in *wire.Reader) promql.Series {
	s := promql.Series{Metric: readLabels(in)}
	if s.Floats = make([]promql.FPoint, in.Count(9)); len(s.Floats) == 0 {
		in.Fail()
	}
	previous := int64(0)
	for i := range s.Floats {
		s.Floats[i] = promql.FPoint{T: previous + in.Int(), F: in.Float()}
		if i > 0 && s.Floats[i].T < previous {
			in.Fail()
		}
		previous = s.Floats[i].T
	}
	return s
}
