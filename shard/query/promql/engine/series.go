package engine

import (
	"github.com/prometheus/prometheus/model/histogram"
	"github.com/prometheus/prometheus/model/labels"
	"github.com/prometheus/prometheus/storage"
	"github.com/prometheus/prometheus/tsdb/chunkenc"
	"github.com/prometheus/prometheus/util/annotations"

	"github.com/sluice-iot/sluice/internal/lib/background"
	"github.com/sluice-iot/sluice/shard/query/promql/pushdown"
)

// series implements storage.Series.
type series struct {
	*pushdown.Series
	work *background.Work
}

func (s *series) Labels() labels.Labels { return s.Series.Labels }

func (s *series) Iterator(reuse chunkenc.Iterator) chunkenc.Iterator {
	it, ok := reuse.(*iterator)
	if !ok {
		it = new(iterator)
	}
	it.samples, it.at, it.work = s.Samples, -1, s.work
	return it
}

// seriesSet implements storage.SeriesSet.
type seriesSet struct {
	current storage.Series
	rest    []storage.Series
}

func (s *seriesSet) Next() bool {
	if len(s.rest) == 0 {
		return false
	}
	s.current, s.rest = s.rest[0], s.rest[1:]
	return true
}

func (s *seriesSet) At() storage.Series              { return s.current }
func (*seriesSet) Err() error                        { return nil }
func (*seriesSet) Warnings() annotations.Annotations { return nil }

// yieldSamples is the number of samples between two looks at the clock.
const yieldSamples = 256

// iterator implements chunkenc.Iterator. It makes the evaluation yield, for which Prometheus' engine has no hook.
type iterator struct {
	samples []pushdown.Sample
	at      int
	read    uint // also of earlier series
	work    *background.Work
}

func (it *iterator) Next() chunkenc.ValueType {
	if it.read++; it.read%yieldSamples == 0 {
		it.work.Yield()
	}
	if it.at++; it.at < len(it.samples) {
		return chunkenc.ValFloat
	}
	return chunkenc.ValNone
}

// timestamp is in milliseconds. The alias keeps go vet from taking Seek for that of io.Seeker.
type timestamp = int64

func (it *iterator) Seek(t timestamp) chunkenc.ValueType {
	for it.at < 0 || it.at >= len(it.samples) || it.samples[it.at].Time < t {
		if it.Next() == chunkenc.ValNone {
			return chunkenc.ValNone
		}
	}
	return chunkenc.ValFloat
}

func (it *iterator) At() (int64, float64) { return it.samples[it.at].Time, it.samples[it.at].Value }
func (it *iterator) AtT() int64           { return it.samples[it.at].Time }
func (*iterator) AtST() int64             { return 0 }
func (*iterator) Err() error              { return nil }

func (*iterator) AtHistogram(*histogram.Histogram) (int64, *histogram.Histogram) { return 0, nil }

func (*iterator) AtFloatHistogram(*histogram.FloatHistogram) (int64, *histogram.FloatHistogram) {
	return 0, nil
}
