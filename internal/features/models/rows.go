package models

import (
	"cmp"
	"context"
	"fmt"
	"slices"

	"github.com/sluice-iot/sluice/anomaly/scoring"
	"github.com/sluice-iot/sluice/internal/lib/background"
	"github.com/sluice-iot/sluice/store"
	"github.com/sluice-iot/sluice/telemetry"
)

const replayPointsMax = 20_000 // per read of the store

// collector picks the rows of a device that a batch has to score.
type collector struct {
	*device
	stream *scoring.Stream
	times  []int64        // of the batch's readings, sorted
	scored map[int64]bool // times with a stored output, as far as they were read
}

func (c *collector) inBatch(time int64) bool {
	_, found := slices.BinarySearch(c.times, time)
	return found
}

// ended keeps a row of the batch, and an incomplete row of an earlier batch that a reading of the time next ends.
func (c *collector) ended(next int64) {
	if t := c.stream.Time(); c.inBatch(t) || t > c.lastOutput && c.inBatch(next) {
		row := c.stream.Row()
		row.Imported = row.Imported || c.Imported // readings from before the first feed consumer have no flag
		c.rows = append(c.rows, row)
	}
}

func (w *worker) collect(ctx context.Context, c *collector, points []store.Point) error {
	return w.manager.compute(ctx, w.name, func(work *background.Work) {
		var p *store.Point
		ended := func() {
			c.ended(p.Time)
			work.Yield()
		}
		for i := range points {
			if p = &points[i]; w.isOutput(p.Sensor) {
				c.scored[p.Time] = true
			}
			c.stream.Add(p, ended)
		}
	})
}

// formRows sets d.rows to those that the device's records complete, and that have no output yet.
func (w *worker) formRows(ctx context.Context, d *device, t *track) (err error) {
	slices.SortStableFunc(d.points, func(a, b store.Point) int { return cmp.Compare(a.Time, b.Time) })
	c := &collector{device: d, stream: t.stream, scored: map[int64]bool{d.lastOutput: true}}
	for _, p := range d.points {
		c.times = append(c.times, p.Time)
	}
	c.times = slices.Compact(c.times)
	if t.stream != nil && t.stream.Time() >= max(t.passed, d.lastOutput) && c.times[0] >= t.stream.Time() {
		err = w.collect(ctx, c, d.points)
	} else {
		err = w.replay(ctx, c)
	}
	if err != nil {
		return err
	}
	t.stream, t.passed = c.stream, max(t.passed, c.times[len(c.times)-1])
	if c.stream.Time() < c.lastInput && c.stream.Lacks() != "" { // a late row has ended unscored, and its other sensors may follow
		t.stream = nil
	}
	d.rows = slices.DeleteFunc(d.rows, func(r scoring.Row) bool { return c.scored[r.Time] || d.Monitored.Contains(r.Time) && !r.Imported })
	w.status.lacks(d.ID, c.stream.Lacks())
	return nil
}

// replay takes the readings from the store instead of the feed. It jumps over long ranges without a time of the batch.
func (w *worker) replay(ctx context.Context, c *collector) (err error) {
	last := c.times[len(c.times)-1]
	q := store.Query{Device: c.ID, To: last + 1, Limit: replayPointsMax, Include: telemetry.QualityText} // a label may be the only output
	jump := c.stream == nil || c.stream.Time() > c.times[0]
	if !jump {
		q.From = c.stream.Time()
	}
	for ahead := c.times; ; {
		if jump {
			w.manager.metrics.resumes.WithLabelValues(w.name).Inc()
			if c.stream, err = c.model.Features.Resume(ctx, w.read, c.ID, ahead[0]); err != nil {
				return err
			}
			q.From, q.After = ahead[0], nil
		}
		page, err := w.read(ctx, q)
		if err != nil {
			return fmt.Errorf("read the history of %s: %w", c.ID, err)
		}
		if err := w.collect(ctx, c, page); err != nil {
			return err
		}
		if len(page) < q.Limit {
			break
		}
		q.After = &page[len(page)-1]
		jump = ahead[0] > q.After.Time && !c.inBatch(c.stream.Time()) // the row of a batch may not have ended yet
		passed, _ := slices.BinarySearch(ahead, q.After.Time)
		ahead = ahead[passed:]
	}
	if c.stream.Time() < c.lastInput { // a later reading is stored, and the feed may have delivered it already
		c.stream.Flush(func() { c.ended(last) })
	}
	return nil
}

func (w *worker) read(ctx context.Context, q store.Query) ([]store.Point, error) {
	ctx, cancel := context.WithTimeout(ctx, requestTimeout)
	defer cancel()
	return w.validity.Reader(w.Shards.Readings)(ctx, q)
}
