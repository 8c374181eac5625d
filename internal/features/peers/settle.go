package peers

import (
	"context"
	"errors"
	"fmt"
	"math"
	"slices"
	"time"

	"github.com/sluice-iot/sluice/anomaly/peers"
	"github.com/sluice-iot/sluice/internal/lib/retry"
	"github.com/sluice-iot/sluice/shard/device/anomalies"
	"github.com/sluice-iot/sluice/telemetry"
)

const (
	// peersWait lets devices that report every ten seconds show whether they do the same.
	peersWait      = 10 * time.Second
	settleInterval = 2 * time.Second
	pendingMax     = 10_000 // at once
)

// settleLoop decides whether the anomalies of the detectors are shared by peers.
func (s *Service) settleLoop(ctx context.Context) {
	for pause := settleInterval; retry.Wait(ctx, pause); {
		workers, began := s.running(), time.Now()
		if len(workers) == 0 {
			continue
		}
		more, err := s.settlePending(ctx, workers)
		for _, w := range workers {
			err = errors.Join(err, w.sweep(ctx))
		}
		if pause = max(settleInterval, min(time.Since(began), peersWait)); err != nil && ctx.Err() == nil {
			s.logger.Warn("cannot compare anomalies with peers", "err", err)
			pause = peersWait
		} else if more {
			pause = time.Millisecond
		}
	}
}

func (s *Service) settlePending(ctx context.Context, workers []*worker) (more bool, err error) {
	ctx, cancel := context.WithTimeout(ctx, queryTimeout)
	defer cancel()
	pending, err := s.Shards.Anomalies(ctx, anomalies.Filter{PendingBefore: now() - peersWait.Microseconds(), Limit: pendingMax})
	if err != nil || len(pending) == 0 {
		return false, err
	}
	undecided := map[string]bool{}
	for _, w := range workers {
		if err := w.explain(ctx, pending, undecided); err != nil {
			return false, err
		}
	}
	pending = slices.DeleteFunc(pending, func(a telemetry.Anomaly) bool { return a.Wave == "" && undecided[a.ID] })
	return len(pending) > pendingMax/2, s.settle(ctx, pending)
}

func (s *Service) settle(ctx context.Context, list []telemetry.Anomaly) error {
	return s.Shards.WithShards(ctx, func(shards uint32) (err error) {
		parts := map[telemetry.ShardID][]telemetry.Anomaly{}
		for _, a := range list {
			shard := telemetry.ShardOf(a.Device, shards)
			parts[shard] = append(parts[shard], a)
		}
		for shard, all := range parts {
			for part := range slices.Chunk(all, 2000) {
				_, failed := s.Shards.Call(ctx, shard, anomalies.Settle(part))
				err = errors.Join(err, failed)
			}
		}
		return err
	})
}

// explain sets the Wave of shared anomalies, given newest first. It marks those as undecided whose peers have not reported yet.
func (w *worker) explain(ctx context.Context, list []telemetry.Anomaly, undecided map[string]bool) error {
	r, groups := w.result.Load(), map[*sample][]*telemetry.Anomaly{}
	for i := range slices.Backward(list) {
		switch a := &list[i]; {
		case a.Wave != "" || !slices.Contains(w.Sensors, a.Sensor):
		case r == nil || r.sampleFor(a.Device, a.Sensor) == nil:
			undecided[a.ID] = undecided[a.ID] || r == nil || w.historic(a) // an import may have brought the device
		default:
			of := r.sampleFor(a.Device, a.Sensor)
			groups[of] = append(groups[of], a)
		}
	}
	if len(groups) == 0 {
		return nil
	}
	events, err := w.events(ctx, r)
	for of, all := range groups {
		for len(all) > 0 && err == nil { // one wrong clock must not stretch the query over years
			n := slices.IndexFunc(all, func(a *telemetry.Anomaly) bool { return a.Opened > all[0].Opened+peers.Lookback*w.subject.Step })
			if n < 0 {
				n = len(all)
			}
			err = w.explainGroup(ctx, of, all[:n], events, undecided)
			all = all[n:]
		}
	}
	return err
}

// historic reports whether an anomaly is too old to come from live readings.
func (w *worker) historic(a *telemetry.Anomaly) bool {
	return a.Opened < now()-max(peers.Window*w.subject.Step, time.Hour.Microseconds())
}

// events lists the shared events by the label of their group. It closes those whose device is no longer compared.
func (w *worker) events(ctx context.Context, r *result) (map[string][]*telemetry.Anomaly, error) {
	known, err := w.alerts(ctx, w.subject.Source, math.MinInt64)
	events := map[string][]*telemetry.Anomaly{}
	var abandoned []telemetry.Anomaly
	for _, a := range known {
		switch of := r.sampleFor(a.Device, a.Sensor); {
		case a.Cause != peers.CauseShared:
		case of != nil:
			if a.Normal { // marking it has closed it, but not ended it
				a.Closed += peers.Window * w.subject.Step
			}
			events[of.Subject.Label] = append(events[of.Subject.Label], &a)
		case a.Closed == 0:
			a.Closed = now()
			abandoned = append(abandoned, a)
		}
	}
	return events, errors.Join(err, w.post(ctx, abandoned))
}

// explainGroup takes anomalies oldest first. It reads the long history only if the peers have had similar values.
func (w *worker) explainGroup(ctx context.Context, of *sample, list []*telemetry.Anomaly, events map[string][]*telemetry.Anomaly, undecided map[string]bool) error {
	from := w.subject.StepOf(list[0].Opened)
	_, to := w.subject.Steps(&telemetry.Anomaly{Opened: list[len(list)-1].Opened}, w.subject.StepOf(now()))
	h, err := w.history(ctx, of, from-1, to)
	if err != nil {
		return err
	}
	for _, a := range list {
		if _, reported := h.Bands[w.subject.StepOf(a.Opened)]; !reported {
			undecided[a.ID] = true
		}
	}
	if !slices.ContainsFunc(list, func(a *telemetry.Anomaly) bool { return !undecided[a.ID] && h.Reaches(a) }) {
		return nil
	}
	if h, err = w.history(ctx, of, from-peers.Lookback, to); err != nil {
		return err
	}
	label := of.Subject.Label
	for _, a := range list {
		e := h.Explain(a, events[label])
		if e == nil {
			continue
		}
		switch listed, err := w.postEvent(ctx, e); {
		case err != nil:
			return err
		case !listed:
			a.Wave = ""
		case !slices.Contains(events[label], e):
			events[label] = append(events[label], e)
		}
	}
	return nil
}

// postEvent reports false if the event cannot stand for anomalies, for example because its device is in maintenance.
func (w *worker) postEvent(ctx context.Context, e *telemetry.Anomaly) (listed bool, err error) {
	send := w.Shards.PostFindings
	if e.Closed != 0 && w.historic(e) {
		send = w.Shards.PostQuietFindings
	}
	outcomes, err := send(ctx, []telemetry.Anomaly{*e})
	if err != nil {
		return false, fmt.Errorf("post an event: %w", err)
	}
	return outcomes[0] <= anomalies.FindingNormal, nil
}

// sweep runs once per step. It closes the events that are over, and adds to the others the anomalies that were released before
// most peers had followed.
func (w *worker) sweep(ctx context.Context) error {
	r := w.result.Load()
	if r == nil || w.swept == w.subject.StepOf(int64(*r.status.Until)) {
		return nil
	}
	step := w.subject.StepOf(int64(*r.status.Until))
	events, err := w.events(ctx, r)
	if err != nil {
		return err
	}
	if len(events) == 0 { // the recent alerts can be those of the whole fleet
		w.swept = step
		return nil
	}
	for _, list := range events {
		for _, e := range list {
			if err := w.closeEvent(ctx, r, e, step); err != nil {
				return err
			}
		}
	}
	recent, err := w.alerts(ctx, telemetry.OwnSource, (step-2)*w.subject.Step)
	if err != nil {
		return err
	}
	recent = slices.DeleteFunc(recent, func(a telemetry.Anomaly) bool { return len(events[r.labels[a.Device]]) == 0 })
	if err := w.explain(ctx, recent, map[string]bool{}); err != nil {
		return err
	}
	w.swept = step
	return w.settle(ctx, slices.DeleteFunc(recent, func(a telemetry.Anomaly) bool { return a.Wave == "" }))
}

func (w *worker) closeEvent(ctx context.Context, r *result, e *telemetry.Anomaly, step int64) error {
	if e.Closed != 0 {
		return nil
	}
	from, to := w.subject.Steps(e, step)
	h, err := w.history(ctx, r.sampleFor(e.Device, e.Sensor), from-peers.Lookback, to)
	if err != nil {
		return err
	}
	if e.Closed = h.End(e); e.Closed == 0 && to < step {
		e.Closed = to * w.subject.Step
	}
	if e.Closed == 0 {
		return nil
	}
	return w.post(ctx, []telemetry.Anomaly{*e})
}
