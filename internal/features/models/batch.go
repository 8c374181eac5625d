package models

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"math"
	"slices"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/sluice-iot/sluice/anomaly/scoring"
	"github.com/sluice-iot/sluice/internal/lib/background"
	"github.com/sluice-iot/sluice/internal/lib/clock"
	"github.com/sluice-iot/sluice/shard/machine"
	"github.com/sluice-iot/sluice/store"
	"github.com/sluice-iot/sluice/telemetry"
)

const (
	devicesPerQuery = 500
	devicesAtOnce   = 8 // whose history is read
	// A model gets as many rows at once as take about sliceTarget, up to rowsPerRun. It cannot yield in between.
	sliceTarget = 500 * time.Microsecond
	rowsPerRun  = 256
	// turnMax is how long a model keeps a core while others may be waiting.
	turnMax = 50 * time.Millisecond
)

// errDeposed abandons a batch that the new leader of one of its shards will score.
var errDeposed = errors.New("the node no longer leads a shard of the batch")

// device is the part of a batch that belongs to one device.
type device struct {
	*machine.Device
	model  *scoring.Model
	points []store.Point // from the feed

	lastInput, lastOutput int64 // latest stored times; math.MinInt64 without any

	rows    []scoring.Row    // to score, in time order
	results []scoring.Result // of rows; without values where the model failed
}

// score stores the outputs and anomalies that a page of the feed leads to. It is harmless to repeat.
func (w *worker) score(ctx context.Context, records []store.Record) error {
	if err := w.refresh(ctx); err != nil {
		return err
	}
	devices, err := w.lookUp(ctx, w.inputs(records))
	if err != nil {
		return err
	}
	group, groupCtx := errgroup.WithContext(ctx)
	group.SetLimit(devicesAtOnce)
	for _, d := range devices {
		t := w.cache.track(d)
		group.Go(func() error { return w.formRows(groupCtx, d, t) })
	}
	if err := group.Wait(); err != nil {
		return err
	}
	start := time.Now()
	if err := w.evaluate(ctx, devices); err != nil {
		return err
	}
	if time.Since(start) > evaluationMax {
		w.query.Limit = max(len(records)/2, pageRecordsMin)
	} else if len(records) == w.query.Limit {
		w.query.Limit = min(2*len(records), pageRecordsMax)
	}
	if slices.ContainsFunc(w.query.Shards, func(id telemetry.ShardID) bool { return !slices.Contains(w.Feed.Led(), id) }) {
		return errDeposed
	}
	if w.doc.Kind == scoring.KindDetector {
		if err := w.alert(ctx, devices); err != nil {
			return err
		}
	}
	return w.publish(ctx, devices)
}

// inputs returns the records that any assigned version reads, by device.
func (w *worker) inputs(records []store.Record) map[string][]store.Point {
	inputs, models := map[string][]store.Point{}, slices.Collect(maps.Values(w.models))
	for i := range records {
		r := &records[i]
		if slices.ContainsFunc(models, func(m *scoring.Model) bool { return m.Features.Takes(&r.Point) }) {
			inputs[r.Device] = append(inputs[r.Device], r.Point)
		}
	}
	return inputs
}

// lookUp returns the devices that the model is assigned to.
func (w *worker) lookUp(ctx context.Context, inputs map[string][]store.Point) (devices []*device, err error) {
	ids := slices.Collect(maps.Keys(inputs))
	if err := w.refreshValidity(ctx, ids); err != nil {
		return nil, err
	}
	for id, points := range inputs {
		for i := range points {
			w.validity.Mark(id, &points[i])
		}
	}
	found, err := w.describe(ctx, ids)
	for i := range found {
		d := &device{Device: &found[i], model: w.models[w.doc.assigned(&found[i])]}
		if d.model == nil || d.scoredAtEdge(inputs[d.ID]) {
			w.cache.remove(d.ID)
			w.status.lacks(d.ID, "")
			continue
		}
		if d.points = slices.DeleteFunc(inputs[d.ID], func(p store.Point) bool { return !d.model.Features.Takes(&p) }); len(d.points) > 0 {
			d.lastInput = latestTime(d.Device, d.model.Features.Uses)
			d.lastOutput = latestTime(d.Device, w.isOutput)
			devices = append(devices, d)
		}
	}
	return devices, err
}

// scoredAtEdge reports whether an agent has run the model on all of the readings.
func (d *device) scoredAtEdge(points []store.Point) bool {
	return !slices.ContainsFunc(points, func(p store.Point) bool {
		return !d.Monitored.Contains(p.Time) || p.Quality&telemetry.QualityImported != 0
	})
}

func (w *worker) isOutput(sensor string) bool {
	return slices.Contains(w.series, telemetry.SensorOf(sensor))
}

// describe omits the devices that do not exist.
func (d *Deps) describe(ctx context.Context, ids []string) (devices []machine.Device, err error) {
	ctx, cancel := context.WithTimeout(ctx, requestTimeout)
	defer cancel()
	for part := range slices.Chunk(ids, devicesPerQuery) {
		found, err := d.Shards.Devices(ctx, machine.DeviceQuery{IDs: part, Tell: machine.TellAll, Now: clock.Micros(time.Now())})
		if err != nil {
			return nil, fmt.Errorf("look up devices: %w", err)
		}
		devices = append(devices, found...)
	}
	return devices, nil
}

func latestTime(d *machine.Device, selects func(sensor string) bool) int64 {
	latest := int64(math.MinInt64)
	for _, l := range d.Latest {
		if selects(l.Sensor) {
			latest = max(latest, l.Time)
		}
	}
	for _, s := range d.States { // a text hides the time of the latest number
		if selects(s.Sensor) {
			latest = max(latest, s.Time)
		}
	}
	return latest
}

// evaluate runs the rows of all devices with the same version together.
func (w *worker) evaluate(ctx context.Context, devices []*device) error {
	byModel := map[*scoring.Model][]*device{}
	for _, d := range devices {
		byModel[d.model] = append(byModel[d.model], d)
	}
	for model, devices := range byModel {
		var rows []scoring.Row
		for _, d := range devices {
			rows = append(rows, d.rows...)
		}
		results, err := w.runModel(ctx, model, rows)
		if err != nil {
			return err
		}
		for _, d := range devices {
			d.results, results = results[:len(d.rows)], results[len(d.rows):]
		}
	}
	return nil
}

// runModel gives a row on which the model fails an empty result, because a retry would fail again.
func (w *worker) runModel(ctx context.Context, model *scoring.Model, rows []scoring.Row) (results []scoring.Result, err error) {
	for n := 1; len(rows) > 0 && err == nil; {
		err = w.manager.compute(ctx, w.name, func(work *background.Work) {
			for turn := time.Now(); len(rows) > 0 && ctx.Err() == nil && time.Since(turn) < turnMax; work.Yield() {
				start, part := time.Now(), rows[:min(n, len(rows))]
				out, failed := model.Run(ctx, part)
				if failed != nil || time.Since(start) > sliceTarget {
					n = max(1, len(part)/2)
				} else {
					n = min(2*n, rowsPerRun)
				}
				if failed != nil && len(part) > 1 {
					continue
				} else if failed != nil {
					w.status.note(fmt.Errorf("run the model: %w", failed))
					out = []scoring.Result{{}}
				}
				results, rows = append(results, out...), rows[len(part):]
			}
		})
	}
	return results, err
}
