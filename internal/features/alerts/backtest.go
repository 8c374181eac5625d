package alerts

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"sync"
	"time"

	"golang.org/x/sync/errgroup"

	v1 "github.com/sluice-iot/sluice/api/v1"
	"github.com/sluice-iot/sluice/internal/control/coordinator"
	"github.com/sluice-iot/sluice/internal/features/alerts/rules"
	"github.com/sluice-iot/sluice/internal/lib/clock"
	"github.com/sluice-iot/sluice/shard/rpc"
	"github.com/sluice-iot/sluice/telemetry"
)

const (
	backtestPeriod  = 24 * time.Hour   // by default
	backtestTimeout = 50 * time.Second // clients wait a minute for an answer
	backtestWorkers = 4                // shards or devices read at once
	backtestRemedy  = "shorten the period, or select fewer devices"
)

// TestRule evaluates a rule on stored readings.
func (b *Service) TestRule(ctx context.Context, req v1.RuleTestRequest) (v1.Backtest, error) {
	r, err := b.CompileCurrent("backtest", &req.RuleDefinition)
	if err != nil {
		return v1.Backtest{}, err
	}
	return b.backtest(ctx, r, req.From, req.To)
}

func (b *Service) backtest(ctx context.Context, r *rules.Rule, from, to *v1.Time) (out v1.Backtest, err error) {
	if r.Polled() {
		return out, coordinator.WithKind(errors.New("of the health fields, only battery and signal have a history to test: "+
			"sluice device health --where lists the devices that match now"), v1.ErrInvalid)
	}
	out.To = *cmp.Or(to, new(v1.Time(clock.Micros(time.Now()))))
	out.From = *cmp.Or(from, new(out.To-v1.Time(backtestPeriod.Microseconds())))
	if out.From >= out.To {
		return out, coordinator.WithKind(fmt.Errorf("from (%v) must be before to (%v)", out.From, out.To), v1.ErrInvalid)
	}
	survey, err := b.SurveyRule(ctx, r)
	if err != nil {
		return out, err
	}
	out.Warnings = survey.Warnings(r)
	return out, b.replay(ctx, r, &out)
}

func (b *Service) replay(ctx context.Context, r *rules.Rule, out *v1.Backtest) error {
	limited, cancel := context.WithTimeout(ctx, backtestTimeout)
	defer cancel()
	request := rules.BacktestRequest{Rule: r.Text, From: int64(out.From), To: int64(out.To), Limit: v1.BacktestAlertsMax}
	request.Now = clock.Micros(time.Now())
	result, err := b.replayOnShards(limited, request)
	if err != nil && ctx.Err() == nil && limited.Err() != nil {
		return coordinator.WithKind(fmt.Errorf("the backtest timed out after %v: %s", backtestTimeout, backtestRemedy), v1.ErrInvalid)
	}
	out.Devices, out.FiringDevices = result.Devices, result.FiringDevices
	out.Readings, out.Total = result.Readings, result.Total
	out.NoData = result.NoData
	if result.Expired != 0 {
		out.Warnings = append(out.Warnings, fmt.Sprintf("readings up to %v have expired and were not tested: start later", v1.Time(result.Expired)))
	}
	for _, a := range result.Alerts {
		out.Alerts = append(out.Alerts, v1.BacktestAlert{
			DeviceID: a.Device, Sensor: a.Sensor, Detail: a.Detail,
			Opened: v1.Time(a.Opened), Closed: (*v1.Time)(a.Closed),
			Value: (*v1.Float)(a.Value), Threshold: (*v1.Float)(a.Threshold),
		})
	}
	return err
}

func (b *Service) replayOnShards(ctx context.Context, request rules.BacktestRequest) (sum rules.Backtest, err error) {
	body, err := json.Marshal(request)
	if err != nil {
		return sum, err
	}
	var mu sync.Mutex
	add := func(frame []byte) error {
		var part rules.Backtest
		err := json.Unmarshal(frame, &part)
		mu.Lock()
		defer mu.Unlock()
		sum.Add(&part, request.Limit)
		return err
	}
	err = b.Shards.WithShards(ctx, func(shards uint32) error {
		group, ctx := errgroup.WithContext(ctx)
		group.SetLimit(backtestWorkers)
		for id := range telemetry.ShardID(shards) {
			group.Go(func() error { return b.Shards.EachFrame(ctx, id, rpc.StreamBacktest, body, add) })
		}
		return group.Wait()
	})
	return sum, err
}
