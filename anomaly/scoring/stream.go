package scoring

import (
	"fmt"
	"math"

	"github.com/sluice-iot/sluice/store"
	"github.com/sluice-iot/sluice/telemetry"
)

// Row is the input of a model at one time.
type Row struct {
	Time     int64
	Received int64       // of the row's earliest reading
	Window   [][]float64 // the features of the latest rows, ending with this one; read-only
	Imported bool        // all of its readings have telemetry.QualityImported
}

// Values returns the features of the row itself.
func (r *Row) Values() []float64 { return r.Window[len(r.Window)-1] }

// history is what a Stream keeps of one sensor.
type history struct {
	time          int64 // of the latest reading
	first, latest []float64
}

// Stream forms the rows of one device. Every time at which an input has a reading is a row. It ends when all inputs have
// a reading of that time, or else with the first reading of a later time.
type Stream struct {
	features *Features
	sensors  []history
	rows     [][]float64 // the latest ones, if the model reads several

	time, received int64
	reported       int  // sensors with a reading in the current row
	open           bool // the current row has not ended
	imported       bool
}

// NewStream returns a Stream without history.
func (f *Features) NewStream() *Stream {
	s := &Stream{features: f, sensors: make([]history, len(f.Sensors)), time: math.MinInt64}
	for i := range s.sensors {
		s.sensors[i].time = math.MinInt64
	}
	return s
}

// Time is that of the current row, or math.MinInt64 before the first.
func (s *Stream) Time() int64 { return s.time }

// Takes reports whether a reading is an input. Those dated in the future are not, because they would hold up all others.
func (f *Features) Takes(p *store.Point) bool {
	return p.Quality&(telemetry.QualityFuture|telemetry.QualityMarked) == 0 && f.Uses(p.Sensor)
}

// Add takes the next reading. It ignores readings that are no inputs or older than the current row, and further values of a
// sensor at the same time. It calls ended for each row that ends and has enough history; ended may call Time and Row.
func (s *Stream) Add(p *store.Point, ended func()) {
	if !s.features.Takes(p) || p.Time < s.time {
		return
	}
	if p.Time > s.time {
		s.Flush(ended)
		s.time, s.received, s.reported, s.open, s.imported = p.Time, p.Received, 0, true, true
	}
	i := s.features.index[p.Sensor]
	h, need := &s.sensors[i], s.features.needs[i]
	if h.time == p.Time {
		return
	}
	h.time, h.latest = p.Time, slide(h.latest, p.Value, need.latest)
	if len(h.first) < need.first {
		h.first = append(h.first, p.Value)
	}
	s.received = min(s.received, p.Received)
	s.imported = s.imported && p.Quality&telemetry.QualityImported != 0
	if s.reported++; s.reported == len(s.sensors) {
		s.Flush(ended)
	}
}

// slide never overwrites an element, so earlier results stay valid.
func slide[T any](window []T, next T, n int) []T {
	return append(window[max(0, len(window)+1-n):], next)
}

// Flush ends the current row, like a reading of a later time.
func (s *Stream) Flush(ended func()) {
	if !s.open {
		return
	}
	if s.open = false; s.short() >= 0 {
		return
	}
	if n := s.features.window; n > 1 {
		s.rows = slide(s.rows, s.values(), n)
	}
	ended()
}

// Row returns the row that has just ended.
func (s *Stream) Row() Row {
	if s.features.window == 1 {
		return Row{s.time, s.received, [][]float64{s.values()}, s.imported}
	}
	return Row{s.time, s.received, s.rows, s.imported}
}

func (s *Stream) values() []float64 {
	values := make([]float64, len(s.features.list))
	for i, x := range s.features.list {
		switch h := &s.sensors[x.sensor]; {
		case x.function != nil:
			values[i] = x.function(h.first[:min(x.readings, len(h.first))], h.latest[len(h.latest)-x.readings:])
		case s.features.nan && h.time != s.time:
			values[i] = math.NaN()
		default:
			values[i] = h.latest[len(h.latest)-1]
		}
	}
	return values
}

// short returns a sensor with too few readings, or -1.
func (s *Stream) short() int {
	for i, need := range s.features.needs {
		if len(s.sensors[i].latest) < need.latest && (need.latest > 1 || !s.features.nan) {
			return i
		}
	}
	return -1
}

// Lacks describes the history that is missing for a row, or returns "".
func (s *Stream) Lacks() string {
	f := s.features
	switch i := s.short(); {
	case i >= 0 && len(s.sensors[i].latest) == 0:
		return fmt.Sprintf("sensor %q has no valid readings", f.Sensors[i])
	case i >= 0:
		return fmt.Sprintf("sensor %q has %d of the %d readings needed", f.Sensors[i], len(s.sensors[i].latest), f.needs[i].latest)
	}
	return ""
}
