package pushdown

import (
	"fmt"
	"math"
	"sync"

	"github.com/prometheus/prometheus/model/labels"

	"github.com/sluice-iot/sluice/shard/device"
	"github.com/sluice-iot/sluice/shard/device/sensor"
	"github.com/sluice-iot/sluice/shard/query/interpret"
	"github.com/sluice-iot/sluice/store/scan"
)

// SeriesSamplesMax bounds the samples of one series in a selector.
const SeriesSamplesMax = 2_000_000

// SampleBytes is the memory of a Sample.
const SampleBytes = 16

// loadingBytes is the memory of a series and its builder, and of the readings of a lookup.
const loadingBytes = 1024

// Ref identifies a series.
type Ref = scan.Ref

// Series is the data of one sensor for one selector.
type Series struct {
	Ref
	Selector int // position in Query.Selectors
	Labels   labels.Labels
	Samples  []Sample
	// Weights has the number of readings for each sample that is the sum of several. See Selector.Function.
	Weights []Sample

	builder *builder // while the store is read
}

// builder collects the samples of a series.
type builder struct {
	sampler
	rolled []Sample // from rollups; not passed to the sampler yet

	newest, lastSeen int64 // of the device

	declared      *sensor.Declaration // nil without one
	counted       bool                // the samples become the corrected counter
	before, after []scan.Reading      // see addContext
	mixed         error               // about a rollup that may have invalid readings
}

// A query of a million series reuses the memory of a few thousand.
var (
	seriesPool  = sync.Pool{New: func() any { return new(Series) }}
	builderPool = sync.Pool{New: func() any { return new(builder) }}
)

// Release allows the reuse of a series and its samples. Its labels stay valid.
func (s *Series) Release() {
	*s = Series{Samples: s.Samples[:0]}
	seriesPool.Put(s)
}

// begin prepares the series for add.
func (s *Series) begin(w *Window) {
	s.builder = builderPool.Get().(*builder)
	*s.builder = builder{sampler: sampler{window: w, out: s.Samples}, newest: math.MaxInt64}
}

// add takes the readings of the next slice. It reports whether rollups make the selector's result approximate.
func (s *Series) add(sel *Selector, in *scan.Series) (approximate bool, _ error) {
	b := s.builder
	from, to := b.window.recent()
	for i := range in.Summaries {
		if r := &in.Summaries[i]; firstTime(r) < to && r.LastTime >= from {
			if b.declared != nil && interpret.Mixed(b.declared, r) {
				b.mixed = s.mixedWarning(r)
			}
			if b.counted {
				approximate = !s.addCountedPiece(sel, r) || approximate
			} else {
				approximate = !s.addRollup(sel, r) || approximate
			}
		}
	}
	done := max(0, len(b.out)-1)
	lo, hi := in.Within(0, len(in.Times), from, to)
	for ; lo < hi && len(b.rolled) > 0; lo++ {
		t := Millis(in.Times[lo])
		for ; len(b.rolled) > 0 && b.rolled[0].Time <= t; b.rolled = b.rolled[1:] {
			approximate = approximate || b.rolled[0].Time == t // a late reading replaces the sample
			b.add(b.rolled[0])
		}
		b.add(Sample{t, in.Values[lo]})
	}
	b.addAll(in.Times[lo:hi], in.Values[lo:hi])
	b.out = b.out[:done+len(sel.thin(b.out[done:]))]
	if b.size() > SeriesSamplesMax {
		return false, fmt.Errorf("%w: sensor %q of device %s has more than %d samples in the selected period: shorten it, or use sluice query --step",
			device.ErrInvalid, s.Sensor, s.Device, SeriesSamplesMax)
	}
	return approximate, nil
}

func (b *builder) size() int { return len(b.out) + len(b.rolled) }

// finish follows the last add. It reports whether the series needs readings outside Window.recent.
func (s *Series) finish() (incomplete bool) {
	b := s.builder
	for _, sample := range b.rolled {
		b.add(sample)
	}
	b.rolled = nil
	b.finish()
	return b.needsHistory() || b.window.Lookahead || b.needsContext()
}

// seal sets Samples.
func (s *Series) seal() {
	if s.builder != nil {
		s.Samples, s.builder.out = s.builder.out, nil
		builderPool.Put(s.builder)
		s.builder = nil
	}
}
