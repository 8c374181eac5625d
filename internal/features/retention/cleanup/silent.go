package cleanup

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"math"
	"slices"
	"time"

	"github.com/sluice-iot/sluice/shard/device"
	"github.com/sluice-iot/sluice/shard/machine"
	"github.com/sluice-iot/sluice/store"
	"github.com/sluice-iot/sluice/telemetry"
)

// Shards reaches the shards and, through them, the store. It is implemented by *route.Router.
type Shards interface {
	Call(ctx context.Context, id telemetry.ShardID, request []byte) ([]byte, error)
	Query(ctx context.Context, id telemetry.ShardID, kind device.Kind, request []byte) ([]byte, error)
	Readings(context.Context, store.Query) ([]store.Point, error)
	Buckets(context.Context, store.Aggregate) ([]store.Bucket, error)
}

// requestTimeout bounds each query and request of a pass.
const requestTimeout = time.Minute

// sweep is the part of a pass that forgets devices and series.
type sweep struct {
	*Worker
	limits Limits
	query  machine.SilentQuery
	total  machine.Forgotten
}

func (w *Worker) forgetSilent(ctx context.Context, limits Limits) (machine.Forgotten, error) {
	now, age := w.deps.Now(), limits.SilentDevices
	s := &sweep{Worker: w, limits: limits}
	if age == 0 {
		age = min(fullSeriesAge, cmp.Or(w.deps.Retention(), fullSeriesAge))
		s.query.OnlyFull = true
	} else if retention := w.deps.Retention(); retention > 0 {
		s.query.AlertsBefore = now.Add(-max(age, retention)).UnixMicro()
	}
	s.query.Before = now.Add(-age).UnixMicro()
	s.query.Age = age.Microseconds()
	var errs []error
	for id := range telemetry.ShardID(w.deps.Count()) {
		if err := s.shard(ctx, id); err != nil {
			errs = append(errs, fmt.Errorf("shard %d: %w", id, err))
		}
	}
	return s.total, errors.Join(errs...)
}

func (s *sweep) shard(ctx context.Context, id telemetry.ShardID) error {
	for q := s.query; ; {
		var page machine.SilentPage
		err := exchange(ctx, &page, func(ctx context.Context) ([]byte, error) {
			return s.deps.Shards.Query(ctx, id, machine.BudgetKind, q.Question())
		})
		if err != nil {
			return fmt.Errorf("list the silent devices: %w", err)
		}
		if err := s.keepStored(ctx, &page.Silent); err != nil {
			return err
		}
		if err := s.forget(ctx, id, page.Silent); err != nil || page.Next == 0 {
			return err
		}
		q.From = page.Next
	}
}

func exchange(ctx context.Context, response any, send func(context.Context) ([]byte, error)) error {
	ctx, cancel := context.WithTimeout(ctx, requestTimeout)
	defer cancel()
	body, err := send(ctx)
	if err != nil {
		return err
	}
	return json.Unmarshal(body, response)
}

// keepStored takes everything out of the lists that still has readings.
func (s *sweep) keepStored(ctx context.Context, silent *machine.Silent) (err error) {
	stored := func(id, sensor string) bool {
		if err != nil {
			return true
		}
		var found bool
		if found, err = s.hasReadings(ctx, id, sensor); err != nil {
			err = fmt.Errorf("look for readings of %s: %w", id, err)
		}
		return found || err != nil
	}
	whole := func(id string) bool { return stored(id, "") }
	silent.Devices = slices.DeleteFunc(silent.Devices, whole)
	silent.Departed = slices.DeleteFunc(silent.Departed, whole)
	for i := range silent.Series {
		series := &silent.Series[i]
		series.Sensors = slices.DeleteFunc(series.Sensors, func(sensor string) bool { return stored(series.Device, sensor) })
	}
	silent.Series = slices.DeleteFunc(silent.Series, func(x machine.SilentSeries) bool { return len(x.Sensors) == 0 })
	return err
}

// hasReadings also finds texts, bad readings and hourly rollups. Those may be kept for ever, so they do not keep a crowded
// device from getting room.
func (s *sweep) hasReadings(ctx context.Context, id, sensor string) (bool, error) {
	ctx, cancel := context.WithTimeout(ctx, requestTimeout)
	defer cancel()
	points, err := s.deps.Shards.Readings(ctx, store.Query{
		Device: id, Sensor: sensor, From: math.MinInt64, To: math.MaxInt64, Limit: 1, Include: telemetry.QualityMarked,
	})
	if err != nil || len(points) > 0 || s.query.OnlyFull {
		return len(points) > 0, err
	}
	buckets, err := s.deps.Shards.Buckets(ctx, store.Aggregate{
		Device: id, Sensor: sensor, From: math.MinInt64, To: math.MaxInt64, StepMicros: time.Hour.Microseconds(), Limit: 1,
	})
	return len(buckets) > 0, err
}

func (s *sweep) forget(ctx context.Context, id telemetry.ShardID, rest machine.Silent) error {
	for rest.Alerts || len(rest.Devices)+len(rest.Series)+len(rest.Departed) > 0 {
		if limits, _ := s.Worker.limits(); limits != s.limits || !s.deps.Active() { // a long pass must not outlive its setting
			return nil
		}
		part := machine.Silent{Devices: take(&rest.Devices), Series: take(&rest.Series), Departed: take(&rest.Departed), Alerts: rest.Alerts}
		rest.Alerts = false
		var done machine.Forgotten
		err := exchange(ctx, &done, func(ctx context.Context) ([]byte, error) {
			return s.deps.Shards.Call(ctx, id, machine.ForgetSilent(s.query, part))
		})
		if err != nil {
			return fmt.Errorf("forget the silent devices: %w", err)
		}
		s.total.Devices += done.Devices
		s.total.Series += done.Series
	}
	return nil
}

// take removes as many entries from a list as one request may have.
func take[T any](list *[]T) []T {
	n := min(len(*list), machine.DeletesMax)
	first := (*list)[:n]
	*list = (*list)[n:]
	return first
}
