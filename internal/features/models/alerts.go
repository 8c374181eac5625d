package models

import (
	"context"
	"errors"
	"fmt"
	"math"
	"slices"

	"github.com/sluice-iot/sluice/anomaly/scoring"
	v1 "github.com/sluice-iot/sluice/api/v1"
	"github.com/sluice-iot/sluice/shard/device/anomalies"
	"github.com/sluice-iot/sluice/shard/machine"
	"github.com/sluice-iot/sluice/store"
	"github.com/sluice-iot/sluice/telemetry"
)

// alert posts the anomalies of a detector, and completes its results.
func (w *worker) alert(ctx context.Context, devices []*device) error {
	var quiet, notifying []telemetry.Anomaly
	for _, d := range devices {
		late := 0
		for late < len(d.rows) && d.rows[late].Time < d.lastOutput {
			late++
		}
		past, err := w.observeLate(ctx, d, late)
		if err != nil {
			return err
		}
		live, err := w.observeLive(ctx, d, late)
		if err != nil {
			return err
		}
		for _, a := range slices.Concat(past, live) {
			if d.importedAt(a.Opened) {
				quiet = append(quiet, *a)
			} else {
				notifying = append(notifying, *a)
			}
		}
	}
	if err := w.report(ctx, w.Shards.PostQuietFindings, quiet); err != nil {
		return err
	}
	return w.report(ctx, w.Shards.PostFindings, notifying)
}

// importedAt reports whether the batch has an imported row at a time. The shard knows whether an earlier anomaly is quiet.
func (d *device) importedAt(time int64) bool {
	return slices.ContainsFunc(d.rows, func(r scoring.Row) bool { return r.Time == time && r.Imported })
}

// report posts findings, and records refusals in the model's status.
func (w *worker) report(ctx context.Context, send findingsSender, findings []telemetry.Anomaly) error {
	outcomes, err := post(ctx, send, findings)
	for i, outcome := range outcomes {
		if outcome == anomalies.FindingTooMany || outcome == anomalies.FindingTooOld {
			w.manager.metrics.errors.WithLabelValues(w.name).Inc()
			w.status.note(fmt.Errorf("an anomaly of %s was refused: too many are open, or it is older than the shard remembers", findings[i].Device))
		}
	}
	return err
}

// observe returns the anomalies that the rows change. imported describes the preceding row. An anomaly closes where imported
// history ends, so that a fault that continues in live data opens one that notifies.
func observe(a *scoring.Alerts, imported bool, rows []scoring.Row, results []scoring.Result) (changed []*telemetry.Anomaly) {
	for i := range rows {
		if imported && !rows[i].Imported && a.Open != nil {
			changed = append(changed, a.Close(rows[i].Time))
		}
		imported = rows[i].Imported
		if c := a.Observe(rows[i].Time, &results[i]); c != nil {
			changed = append(changed, c)
		}
	}
	return slices.Compact(changed)
}

// observeLate handles the first n rows, which are older than the device's latest output. They leave no anomaly open, because
// no later row would close it.
func (w *worker) observeLate(ctx context.Context, d *device, n int) ([]*telemetry.Anomaly, error) {
	if n == 0 {
		return nil, nil
	}
	before, err := w.read(ctx, store.Query{Device: d.ID, Sensor: scoring.Series(w.name, scoring.OutputAlert), From: math.MinInt64, To: d.rows[0].Time, Desc: true, Limit: 1})
	if err != nil {
		return nil, fmt.Errorf("read the alert state of %s: %w", d.ID, err)
	}
	reported := len(before) > 0 && before[0].Value == 1
	a := &scoring.Alerts{Model: w.name, Device: d.ID, Active: reported, Silent: reported}
	changed := observe(a, false, d.rows[:n], d.results)
	if open := a.Close(d.rows[n-1].Time); open != nil {
		changed = append(changed, open)
	}
	return slices.Compact(changed), nil
}

// observeLive handles the rows from the given one on. It starts from the state at the device's latest output: a failed attempt may
// have posted later changes.
func (w *worker) observeLive(ctx context.Context, d *device, from int) ([]*telemetry.Anomaly, error) {
	if from == len(d.rows) {
		return nil, nil
	}
	a, imported := &scoring.Alerts{Model: w.name, Device: d.ID}, false
	if state := alertState(w.name, d.Device); state != nil && state.Value == 1 {
		imported = state.Quality&telemetry.QualityImported != 0
		last, err := w.lastAnomaly(ctx, d)
		if err != nil {
			return nil, fmt.Errorf("look up the anomalies of %s: %w", d.ID, err)
		}
		switch a.Active = true; {
		case last == nil:
		case last.Normal:
			a.Silent = true
		case last.Closed == 0 || last.Closed > d.lastOutput:
			a.Open, last.Closed = last, 0
		}
	}
	return observe(a, imported, d.rows[from:], d.results[from:]), nil
}

func alertState(model string, d *machine.Device) *machine.Latest {
	series := scoring.Series(model, scoring.OutputAlert)
	if i := slices.IndexFunc(d.Latest, func(l machine.Latest) bool { return l.Sensor == series }); i >= 0 {
		return &d.Latest[i]
	}
	return nil
}

// lastAnomaly returns the model's open or latest anomaly up to the device's latest output, or nil.
func (w *worker) lastAnomaly(ctx context.Context, d *device) (*telemetry.Anomaly, error) {
	source := scoring.Source(w.name)
	if i := slices.IndexFunc(d.Open, func(a telemetry.Anomaly) bool { return a.Source() == source && a.Opened <= d.lastOutput }); i >= 0 {
		return &d.Open[i], nil
	}
	ctx, cancel := context.WithTimeout(ctx, requestTimeout)
	defer cancel()
	found, err := w.Shards.Anomalies(ctx, anomalies.Filter{Device: d.ID, Source: source, From: math.MinInt64, To: d.lastOutput + 1, Limit: 1})
	if len(found) == 0 {
		return nil, err
	}
	return &found[0], err
}

type findingsSender func(context.Context, []telemetry.Anomaly) ([]anomalies.Outcome, error)

func post(ctx context.Context, send findingsSender, findings []telemetry.Anomaly) (outcomes []anomalies.Outcome, err error) {
	ctx, cancel := context.WithTimeout(ctx, requestTimeout)
	defer cancel()
	for part := range slices.Chunk(findings, v1.FindingsMax) {
		results, err := send(ctx, part)
		if err == nil && slices.Contains(results, anomalies.FindingUnstored) {
			err = errors.New("the findings of a shard are waiting for a flush")
		}
		if err != nil {
			return nil, fmt.Errorf("post anomalies: %w", err)
		}
		outcomes = append(outcomes, results...)
	}
	return outcomes, nil
}

// closeAbandoned closes the anomalies of a model that no row will close: their device is no longer assigned, or has recovered
// without them, because a repeated batch had other results.
func (d *Deps) closeAbandoned(ctx context.Context, model string) error {
	doc, err := parse(model, d.Settings.Texts(ctx, Kind)[model])
	if errors.Is(err, v1.ErrNotFound) {
		doc = &document{}
	} else if err != nil || doc.Kind != scoring.KindDetector {
		return err
	}
	q := anomalies.Filter{Source: scoring.Source(model), Open: new(true), From: math.MinInt64, To: math.MaxInt64, Limit: devicesPerQuery}
	for {
		open, err := d.Shards.Anomalies(ctx, q)
		if err != nil || len(open) == 0 {
			return err
		}
		ids := make([]string, len(open))
		for i := range open {
			ids[i] = open[i].Device
		}
		devices, err := d.describe(ctx, slices.Compact(slices.Sorted(slices.Values(ids))))
		if err != nil {
			return err
		}
		if _, err := post(ctx, d.Shards.PostFindings, abandoned(model, doc, devices)); err != nil || len(open) < q.Limit {
			return err
		}
		q.AfterTime, q.AfterID = open[len(open)-1].Opened, open[len(open)-1].ID
	}
}

// abandoned returns such anomalies, closed at their device's latest output.
func abandoned(model string, doc *document, devices []machine.Device) (closed []telemetry.Anomaly) {
	for i := range devices {
		dev := &devices[i]
		state := alertState(model, dev)
		for _, a := range dev.Open {
			recovered := state != nil && state.Value == 0 && state.Time > a.Opened
			if a.Source() != scoring.Source(model) || doc.assigned(dev) != 0 && !recovered {
				continue
			}
			if a.Closed = a.Opened; state != nil {
				a.Closed = max(a.Opened, state.Time)
			}
			closed = append(closed, a)
		}
	}
	return closed
}
