package components

import (
	"time"

	"github.com/sluice-iot/sluice/internal/features/alerts/alertlog"
	"github.com/sluice-iot/sluice/internal/features/alerts/rules"
	"github.com/sluice-iot/sluice/internal/features/apply/ownership"
	"github.com/sluice-iot/sluice/internal/features/audit/state/chain"
	commandstate "github.com/sluice-iot/sluice/internal/features/commands/state"
	"github.com/sluice-iot/sluice/internal/features/firmware/state/actions"
	"github.com/sluice-iot/sluice/internal/features/firmware/state/watch"
	holdstate "github.com/sluice-iot/sluice/internal/features/hold/state"
	jobstate "github.com/sluice-iot/sluice/internal/features/jobs/state"
	"github.com/sluice-iot/sluice/internal/features/jobs/state/catalog"
	shadowstate "github.com/sluice-iot/sluice/internal/features/shadows/state"
	"github.com/sluice-iot/sluice/shard/device"
	"github.com/sluice-iot/sluice/shard/device/filter"
	"github.com/sluice-iot/sluice/shard/extension"
	"github.com/sluice-iot/sluice/telemetry"
)

// executionCost is the CPU time of replaying one change of an execution of a job, with its notices. See machine.ApplyCost.
const executionCost = 10 * time.Microsecond

// State implements extension.Features.
type State struct {
	Commands *commandstate.State
	Hold     *holdstate.State
	Jobs     *jobstate.State
	Rules    *rules.State
	Shadows  *shadowstate.State

	list []extension.Component
}

// New is the extension.Factory of all shards.
func New(core *extension.Core) extension.Features {
	notify := func(at device.At, n device.Notice) { core.Sessions.Notify(at, n) } // a restore replaces the embedded state
	s := &State{
		Commands: commandstate.New(recipients{core}, notify),
		Jobs:     jobstate.New(core.Fleet, notify),
		Shadows:  shadowstate.New(core.Dir, notify),
	}
	records := catalog.New(notify)
	budget := &core.Devices.Budget
	s.Commands.Budget = budget
	s.Jobs.Budget = budget
	s.Shadows.Budget = budget
	records.Budget = budget

	s.addRules(core)
	s.Hold = holdstate.New(holdstate.Deps{
		Commands: s.Commands, Jobs: s.Jobs, Sessions: core.Sessions, Shadows: s.Shadows, Rules: s.Rules,
		IsDevice: func(id string) bool { return core.Fleet.Vitals(id).Known },
	})
	rollouts := watch.New(core.Devices, core.Fleet, s.Jobs)
	core.Anomalies.Listener = rollouts
	alerts := alertlog.New(core.Anomalies, recipients{core}.alertFacts)
	core.Anomalies.Observer = alerts.Observe

	s.list = []extension.Component{
		{Kind: chain.Kind, Name: "audit", Version: 1, State: chain.New()},
		{Kind: jobstate.Kind, Name: "jobs", Version: 1, State: s.Jobs},
		{Kind: catalog.Kind, Name: "job catalog", Version: 1, State: records},
		{Kind: commandstate.Kind, Name: "commands", Version: 1, State: s.Commands, Keyed: true},
		{Kind: shadowstate.Kind, Name: "shadows", Version: 1, State: s.Shadows, Keyed: true},
		{Kind: watch.Kind, Name: "rollouts", Version: 1, State: rollouts},
		{Kind: actions.Kind, Name: "hawkbit", Version: 1, State: actions.New()},
		{Kind: rules.Kind, Name: "rules", Version: rules.VersionPlans, State: s.Rules},
		{Kind: rules.NoDataKind, Name: "inputs of rules", Version: 1, State: rules.NewNoData(s.Rules)},
		{Kind: alertlog.Kind, Name: "alert log", Version: alertlog.Version, State: alerts},
		{Kind: ownership.Kind, Name: "membership claims", Version: 1, State: ownership.NewClaims()},
		{Kind: holdstate.Component, Name: "hold", Version: 1, State: s.Hold},
	}
	return s
}

func (s *State) addRules(core *extension.Core) {
	s.Rules = rules.New(rules.Deps{
		Devices: core.Devices, Attributes: core.Attributes, Texts: core.Readings.States, Anomalies: core.Anomalies,
		Commands: s.Commands, Shadows: s.Shadows, Health: core.Health, Sensors: core.Sensors, Meanings: core.Meanings,
		Level: core.Level, Shadow: s.ShadowValue, RecentTimes: core.Readings.RecentTimes, Registered: core.Registered, Device: core.Device,
	})
	core.Readings.Observer = s.Rules
	core.Anomalies.Muting = s.Rules
	core.Anomalies.Edge.Rules = s.Rules
	core.Anomalies.Edge.Barred = core.Credentials.Deleted
	core.Sensors.OnChange = s.Rules.Redeclared
	core.Attributes.OnChange = s.Rules.AttributeChanged
	s.Shadows.Changed = func(id string) {
		if s.Rules.ShadowChanged(id) {
			core.SiteChanged()
		}
	}
}

// Components implements extension.Features.
func (s *State) Components() []extension.Component { return s.list }

// HasDevice implements extension.Features.
func (s *State) HasDevice(id string) bool { return s.Shadows.Has(id) }

// ShadowValue implements extension.Features.
func (s *State) ShadowValue(id, key string) (string, bool) {
	name, path := filter.SplitShadowKey(key)
	return s.Shadows.Value(shadowstate.ID{Thing: id, Name: name}, path)
}

// HasRules implements extension.Features.
func (s *State) HasRules(documents map[string]string) bool {
	return s.Rules.Installed().Next(documents) == nil
}

// RemovableBytes implements extension.Features.
func (s *State) RemovableBytes() int { return s.Jobs.Bytes() }

// TakeCost implements extension.Features.
func (s *State) TakeCost() time.Duration { return time.Duration(s.Jobs.TakeChanges()) * executionCost }

// Mute implements extension.Features.
func (s *State) Mute(at device.At, dev uint32) { s.Rules.Mute(at, dev) }

// DeleteRange implements extension.Features.
func (s *State) DeleteRange(dev uint32, deletion *telemetry.RangeDeletion) {
	s.Rules.DeleteRange(dev, deletion)
}

// MeaningsChanged implements extension.Features.
func (s *State) MeaningsChanged() { s.Rules.MeaningsChanged() }
