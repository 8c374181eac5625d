package pushdown

import (
	"context"
	"fmt"
	"math"
	"slices"
	"time"

	"github.com/sluice-iot/sluice/device"
	"github.com/sluice-iot/sluice/internal/background"
	"github.com/sluice-iot/sluice/store"
)

// SeriesSamplesMax bounds the samples of one series in a selector, which must fit into one frame of 32 MiB.
const SeriesSamplesMax = 2_000_000

// Ref identifies a series.
type Ref struct{ Device, Sensor string }

// SampleRequest asks for the samples of series of one shard.
type SampleRequest struct {
	Window Window
	Series []Ref
}

const (
	// A store reads the first readings of many series at once, at most 24 MiB. That is all for most queries.
	seriesAtOnce = 128
	firstPage    = 4096
	// nextPage is the number of readings per further query: about 1 MiB, and a few milliseconds between two yields.
	nextPage = 20_000
	// responseBytes ends a response even though readings of further series have been loaded.
	responseBytes = 4 * pageBytes
)

// ReadFunc returns the readings that each query selects. The queries differ only in device and sensor.
type ReadFunc func([]store.Query) ([][]store.Point, error)

// Read answers a request with one page: the samples of at least its first series.
func Read(ctx context.Context, r *SampleRequest, read ReadFunc) ([]Samples, error) {
	p := pageReader{window: &r.Window, work: background.Query()}
	p.read = func(queries []store.Query) ([][]store.Point, error) {
		if err := ctx.Err(); err != nil || len(queries) == 0 {
			return nil, err
		}
		p.work.Yield()
		return read(queries)
	}
	began := time.Now()
	for series := range slices.Chunk(r.Series, seriesAtOnce) {
		if err := p.add(series); err != nil {
			return nil, err
		}
		if p.bytes >= pageBytes || time.Since(began) >= pageTime {
			break
		}
	}
	return p.out, nil
}

type pageReader struct {
	window *Window
	read   ReadFunc
	work   *background.Work
	out    []Samples
	bytes  int // of out
}

// readEach runs a query for each series that is wanted. The others get no readings.
func (p *pageReader) readEach(series []Ref, q store.Query, wanted func(i int) bool) ([][]store.Point, error) {
	var queries []store.Query
	var positions []int
	for i, ref := range series {
		if q.Device, q.Sensor = ref.Device, ref.Sensor; wanted(i) {
			queries, positions = append(queries, q), append(positions, i)
		}
	}
	found, err := p.read(queries)
	out := make([][]store.Point, len(series))
	for i := range found {
		out[positions[i]] = found[i]
	}
	return out, err
}

func (p *pageReader) add(series []Ref) error {
	w := p.window
	begin, end := w.Bounds()
	q := store.Query{From: micros(w.From - min(w.Lookback, LookbackMin)), To: micros(w.To + 1), Limit: firstPage}
	first, err := p.readEach(series, q, func(int) bool { return true })
	if err != nil {
		return err
	}
	before, err := p.readEach(series, store.Query{From: begin, To: q.From, Limit: intervals + 1, Desc: true},
		func(i int) bool { return begin < q.From && w.needsHistory(first[i]) })
	if err != nil {
		return err
	}
	after, err := p.readEach(series, store.Query{From: q.To, To: end, Limit: 1}, func(int) bool { return w.Lookahead })
	if err != nil {
		return err
	}
	for i := 0; i < len(series) && p.bytes < responseBytes; i++ {
		s := sampler{window: w}
		slices.Reverse(before[i])
		s.add(before[i])
		q.Device, q.Sensor = series[i].Device, series[i].Sensor
		if err := p.addPages(&s, q, first[i]); err != nil {
			return err
		}
		s.emit(math.MaxInt64)
		for _, next := range after[i] {
			s.out.add(Millis(next.Time), next.Value)
		}
		p.out, p.bytes = append(p.out, s.out), p.bytes+len(s.out.Data)
		p.work.Yield()
	}
	return nil
}

// addPages passes the first page of a query to the sampler, and reads the rest.
func (p *pageReader) addPages(s *sampler, q store.Query, page []store.Point) error {
	for {
		if s.add(page); s.out.Count > SeriesSamplesMax {
			return fmt.Errorf("%w: sensor %q of device %s has more than %d samples in the selected period: shorten it, or use sluice query --step",
				device.ErrInvalid, q.Sensor, q.Device, SeriesSamplesMax)
		}
		if len(page) < q.Limit {
			return nil
		}
		q.After, q.Limit = &page[len(page)-1], nextPage
		pages, err := p.read([]store.Query{q})
		if err != nil {
			return err
		}
		page = pages[0]
	}
}
