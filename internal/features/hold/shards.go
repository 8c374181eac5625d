package hold

import (
	"context"
	"time"

	"github.com/sluice-iot/sluice/cluster/meta"
	commandstate "github.com/sluice-iot/sluice/internal/features/commands/state"
	"github.com/sluice-iot/sluice/internal/features/components"
	holdstate "github.com/sluice-iot/sluice/internal/features/hold/state"
	jobstate "github.com/sluice-iot/sluice/internal/features/jobs/state"
	shadowstate "github.com/sluice-iot/sluice/internal/features/shadows/state"
	"github.com/sluice-iot/sluice/shard"
	"github.com/sluice-iot/sluice/shard/device"
	"github.com/sluice-iot/sluice/shard/device/session"
	"github.com/sluice-iot/sluice/shard/machine"
)

// Copy is the hold after a restore or rollback, as the shards have it. It is released in steps.
var Copy = &shard.Copy{
	Name:      "hold",
	Documents: []string{holdstate.Name},
	Stepwise:  true,
	Plan: func(m *machine.Machine) shard.Planner {
		return func(state *meta.State) [][]byte {
			record := recordOf(state)
			return shard.RequestIf(components.With(m, func(s *components.State) []byte { return s.Hold.Request(record) }))
		}
	},
}

func recordOf(state *meta.State) holdstate.Record {
	return holdstate.Parse(state.Settings[holdstate.Name].Texts[holdstate.Name])
}

// Policy returns the rules by which shards wait for a hold. begin is shard.HoldPolicy.Begin.
func Policy(begin func(ctx context.Context, detected time.Time) error) shard.HoldPolicy {
	return shard.HoldPolicy{
		Begin:     begin,
		Withholds: []device.Kind{commandstate.Kind, jobstate.Kind, shadowstate.Kind, session.Kind},
		Active:    func(state *meta.State) bool { return recordOf(state).Before() != 0 },
	}
}
