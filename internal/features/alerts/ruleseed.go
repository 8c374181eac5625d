package alerts

import (
	"context"
	"fmt"
	"math"
	"slices"
	"sync/atomic"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/sluice-iot/sluice/internal/features/alerts/rules"
	"github.com/sluice-iot/sluice/internal/lib/clock"
	"github.com/sluice-iot/sluice/internal/lib/duration"
	"github.com/sluice-iot/sluice/shard/device/readings"
	"github.com/sluice-iot/sluice/shard/machine"
	"github.com/sluice-iot/sluice/shard/query/interpret"
	"github.com/sluice-iot/sluice/store"
	"github.com/sluice-iot/sluice/telemetry"
)

const (
	seedTimeout = 25 * time.Second // with ruleInstallMax, less than the minute that clients wait
	seedBatch   = 64               // devices in one log entry: about 50 KiB
	seedBuckets = 100              // more than the steps of a rule plus rules.SeedSamples
)

// SeedRule gives a forecast rule the stored history of devices, so that it need not wait for new readings. The rule works without
// it, so a failure is only a warning.
func (b *Service) SeedRule(ctx context.Context, r *rules.Rule, devices []string) (warnings []string) {
	ctx, cancel := context.WithTimeout(ctx, seedTimeout)
	defer cancel()
	byShard, shards := map[telemetry.ShardID][]string{}, b.Meta.State().Shards
	for _, id := range devices[:min(len(devices), rules.SurveyDevicesMax)] {
		home := telemetry.ShardOf(id, shards)
		byShard[home] = append(byShard[home], id)
	}
	var group errgroup.Group
	var seeded atomic.Int64
	group.SetLimit(backtestWorkers)
	for home, ids := range byShard {
		for batch := range slices.Chunk(ids, seedBatch) {
			group.Go(func() error {
				err := b.seedDevices(ctx, r, home, batch)
				if err == nil {
					seeded.Add(int64(len(batch)))
				}
				return err
			})
		}
	}
	err := group.Wait()
	if err == nil && len(devices) > rules.SurveyDevicesMax {
		err = fmt.Errorf("the limit is %d", rules.SurveyDevicesMax)
	}
	if err != nil {
		warnings = append(warnings, fmt.Sprintf("stored history was loaded for only %d devices (%v); the others learn from new readings", seeded.Load(), err))
	}
	return warnings
}

func (b *Service) seedDevices(ctx context.Context, r *rules.Rule, home telemetry.ShardID, devices []string) error {
	validity, err := interpret.NewValidity(b.Sensors, []string{r.TrendSensor()}, func(selector string) (ids []string, _ error) {
		found, err := b.Shards.Devices(ctx, machine.DeviceQuery{IDs: devices, Where: selector, Tell: machine.TellGroups})
		for i := range found {
			ids = append(ids, found[i].ID)
		}
		return ids, err
	})
	if err != nil {
		return err
	}
	seeds := make([]rules.Seed, len(devices))
	for i, id := range devices {
		samples, err := b.trendHistory(ctx, r, id)
		if err != nil {
			return fmt.Errorf("read device %s: %w", id, err)
		}
		samples = slices.DeleteFunc(samples, func(x rules.Sample) bool { return !validity.Allows(id, r.TrendSensor(), x.Value) })
		seeds[i] = rules.Seed{Device: id, Samples: samples}
	}
	_, err = b.Shards.Call(ctx, home, rules.SeedRequest(r, seeds))
	return err
}

// trendHistory returns the last reading of each step. Unlike a mean, that has an exact time.
func (b *Service) trendHistory(ctx context.Context, r *rules.Rule, id string) (samples []rules.Sample, err error) {
	q := store.Query{Device: id, Sensor: r.TrendSensor(), From: math.MinInt64, To: clock.Micros(time.Now()) + readings.FutureMax, Desc: true, Limit: rules.SeedSamples}
	latest, err := b.Shards.Readings(ctx, q)
	if err != nil || len(latest) == 0 {
		return nil, err
	}
	buckets, err := b.Shards.Buckets(ctx, store.Aggregate{
		Device: id, Sensor: q.Sensor, From: min(latest[0].Time-r.Within.Microseconds(), latest[len(latest)-1].Time), To: latest[0].Time + 1,
		StepMicros: r.TrendStep().Microseconds(), Limit: seedBuckets,
	})
	for _, bucket := range buckets {
		samples = append(samples, rules.Sample{Time: bucket.LastTime, Value: bucket.Last})
	}
	return samples, err
}

// learningWarning describes the devices for which a forecast rule has no trend yet.
func learningWarning(r *rules.Rule, devices int) string {
	count, span := r.TrendHistory()
	return fmt.Sprintf("devices with too little history for a forecast: %d; it needs at least %d readings over %s", devices, count, duration.Approximate(span))
}
