package alerts

import (
	"context"
	"encoding/json"
	"fmt"
	"sync"

	"github.com/sluice-iot/sluice/cluster/meta"
	"github.com/sluice-iot/sluice/internal/features/alerts/history"
	"github.com/sluice-iot/sluice/internal/features/alerts/rules"
	"github.com/sluice-iot/sluice/internal/features/components"
	"github.com/sluice-iot/sluice/shard"
	"github.com/sluice-iot/sluice/shard/device"
	"github.com/sluice-iot/sluice/shard/device/health"
	"github.com/sluice-iot/sluice/shard/machine"
	"github.com/sluice-iot/sluice/shard/rpc"
)

// RuleCopy is the alert rules, as the shards have them.
var RuleCopy = &shard.Copy{
	Name:      "rules",
	Documents: []string{health.Settings},
	Plan:      planRules,
	Check: &shard.CopyCheck{
		Component: rules.Kind,
		Query:     rules.DigestQuery(),
		Answer: func(state *meta.State) []byte {
			return []byte(rules.Digest(rules.Valid(state.Settings[health.Settings].Texts)))
		},
	},
}

func planRules(m *machine.Machine) shard.Planner {
	// The rules of the shard were equal to those of the cluster at these values.
	var equalSet rules.Set
	var equalVersion uint64
	return func(state *meta.State) [][]byte {
		documents := state.Settings[health.Settings]
		has := components.With(m, func(s *components.State) rules.Set { return s.Rules.Installed() })
		if has == equalSet && documents.Version == equalVersion {
			return nil
		}
		request := has.Next(documents.Texts)
		if request == nil {
			equalSet = has
			equalVersion = documents.Version
		}
		return shard.RequestIf(request)
	}
}

// Streams returns the queries about alerts that the leaders of shards answer.
func Streams() map[rpc.StreamKind]func(context.Context, shard.Stream) error {
	return map[rpc.StreamKind]func(context.Context, shard.Stream) error{rpc.StreamAlerts: serveHistory, rpc.StreamBacktest: serveBacktest}
}

func serveHistory(ctx context.Context, q shard.Stream) error {
	list, lock, owns := q.Machine.AlertList()
	source := &history.Shard{List: list, Lock: lock, Owns: owns, Files: q.Rows.StoredAlerts, Deleted: q.Rows.AlertDeleted, Periods: q.Machine.LockedPeriods}
	return history.Serve(ctx, source, q.Request, q.Write)
}

func serveBacktest(ctx context.Context, q shard.Stream) error {
	var request rules.BacktestRequest
	if err := json.Unmarshal(q.Request, &request); err != nil {
		return fmt.Errorf("decode backtest: %w", err)
	}
	rule, err := rules.Parse("backtest", request.Rule)
	if err != nil {
		return fmt.Errorf("%w: %w", device.ErrInvalid, err)
	}
	state, lock := components.Of(q.Machine.Machine)
	targets := state.Rules.Targets(lock, rule)
	release, err := q.Admit(ctx, len(targets))
	if err != nil {
		return err
	}
	release = sync.OnceFunc(release)
	defer release()
	result, err := rule.Backtest(ctx, q.Machine.ValidReadings(q.Machine.Limit(q.Rows)), targets, request)
	release()
	if err != nil {
		return err
	}
	frame, err := json.Marshal(result)
	if err != nil {
		return err
	}
	return q.Write(frame)
}
