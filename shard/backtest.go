package shard

import (
	"context"
	"encoding/json"
	"fmt"
	"sync"

	"github.com/sluice-iot/sluice/internal/features/alerts/rules"
	"github.com/sluice-iot/sluice/shard/device"
)

// backtest serves rpc.StreamBacktest.
func (q *streamQuery) backtest(ctx context.Context) error {
	var request rules.BacktestRequest
	if err := json.Unmarshal(q.request, &request); err != nil {
		return fmt.Errorf("decode backtest: %w", err)
	}
	rule, err := rules.Parse("backtest", request.Rule)
	if err != nil {
		return fmt.Errorf("%w: %w", device.ErrInvalid, err)
	}
	targets := q.machine.RuleDevices(rule)
	release, err := q.admit(ctx, len(targets))
	if err != nil {
		return err
	}
	release = sync.OnceFunc(release)
	defer release()
	result, err := rule.Backtest(ctx, q.machine.ValidReadings(q.rows), targets, request)
	release()
	if err != nil {
		return err
	}
	frame, err := json.Marshal(result)
	if err != nil {
		return err
	}
	return q.out.Write(frame)
}
