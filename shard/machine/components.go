package machine

import (
	"github.com/sluice-iot/sluice/internal/features/alerts/alertlog"
	"github.com/sluice-iot/sluice/internal/features/alerts/rules"
	"github.com/sluice-iot/sluice/internal/features/apply/ownership"
	"github.com/sluice-iot/sluice/internal/features/audit/state/chain"
	commandstate "github.com/sluice-iot/sluice/internal/features/commands/state"
	"github.com/sluice-iot/sluice/internal/features/firmware/state/actions"
	"github.com/sluice-iot/sluice/internal/features/firmware/state/watch"
	"github.com/sluice-iot/sluice/internal/features/hold"
	jobstate "github.com/sluice-iot/sluice/internal/features/jobs/state"
	"github.com/sluice-iot/sluice/internal/features/jobs/state/catalog"
	shadowstate "github.com/sluice-iot/sluice/internal/features/shadows/state"
	"github.com/sluice-iot/sluice/internal/lib/footprint"
	"github.com/sluice-iot/sluice/shard/device"
	"github.com/sluice-iot/sluice/shard/device/anomalies"
	"github.com/sluice-iot/sluice/shard/device/attributes"
	"github.com/sluice-iot/sluice/shard/device/credentials"
	"github.com/sluice-iot/sluice/shard/device/departed"
	"github.com/sluice-iot/sluice/shard/device/feed"
	"github.com/sluice-iot/sluice/shard/device/health"
	"github.com/sluice-iot/sluice/shard/device/keeping"
	"github.com/sluice-iot/sluice/shard/device/lifecycle"
	"github.com/sluice-iot/sluice/shard/device/quarantine"
	"github.com/sluice-iot/sluice/shard/device/readings"
	"github.com/sluice-iot/sluice/shard/device/sensor"
	"github.com/sluice-iot/sluice/shard/device/session"
	"github.com/sluice-iot/sluice/shard/device/states"
	"github.com/sluice-iot/sluice/shard/device/targets"
	"github.com/sluice-iot/sluice/shard/device/tombstones"
	"github.com/sluice-iot/sluice/store/tier"
	"github.com/sluice-iot/sluice/telemetry"
)

// state is what a snapshot replaces as a whole.
type state struct {
	shard       telemetry.ShardID
	index, term uint64 // last entry applied
	now         int64  // clock of the shard, microseconds
	level       uint32 // feature level, see feature.go
	meanings    earlierMeanings
	once        once
	devices     *device.Registry
	attributes  *attributes.State
	anomalies   *anomalies.State
	quarantine  *quarantine.State
	readings    *readings.State
	sessions    *session.Component
	credentials *credentials.Accounts
	shadows     *shadowstate.State
	lifecycle   *lifecycle.State
	health      *health.State
	rules       *rules.State
	sensors     *sensor.State
	fleet       *targets.Fleet
	jobs        *jobstate.State
	handover    *handover
	timelines   *timelines
	feed        *feed.State
	tier        *tierState
	grace       *keeping.Grace
	departed    *departed.State
	hold        *hold.State

	siteRevision uint64 // see SiteRevisionQuery; not replicated
	reclaim      reclaim

	components []component
	pending    pending
	parking    *parking // of the snapshot that was restored; nil: it fitted into memory
}

func newState(cfg *Config) *state {
	s := &state{shard: cfg.Shard, devices: device.NewRegistry(), quarantine: &quarantine.State{}, sessions: &session.Component{State: session.New()}}
	s.handover, s.timelines = &handover{}, &timelines{}
	s.attributes = attributes.New(s.devices)
	s.anomalies = anomalies.New(cfg.Shard, cfg.Detector, s.devices, s.attributes)
	s.readings = readings.New(cfg.Shard, cfg.History, s.devices, s.attributes, s.anomalies, s.quarantine)
	s.credentials = credentials.New(func(at device.At, id string) { s.forget(at, id, false) })
	s.sessions.Admit, s.readings.Barred, s.credentials.Left = s.credentials.Admit, s.credentials.Deleted, s.sessions.Clear
	s.newFleet()
	s.jobs = jobstate.New(s.fleet, s.notify)
	s.shadows = shadowstate.New(cfg.Dir, s.notify)
	queues := commandstate.New(recipients{s}, s.notify)
	shared := &s.devices.Budget
	s.sessions.Budget, s.credentials.Budget, s.shadows.Budget, queues.Budget = shared, shared, shared, shared
	records := catalog.New(s.notify)
	s.jobs.Budget, records.Budget = shared, shared
	s.grace = keeping.NewGrace()
	s.departed = departed.New()
	s.attributes.OnRegroup = s.regrouped
	s.newSensors()
	s.newRules(queues)
	s.newHold(queues)
	s.pending.retain = cfg.Retain
	s.feed = feed.New()
	s.tier = &tierState{&tier.Catalog{}}
	s.readings.HasConsumers = func() bool { return s.feed.Since > 0 }
	rollouts := watch.New(s.devices, s.fleet, s.jobs)
	s.anomalies.Listener = rollouts
	alerts := alertlog.New(s.anomalies, s.alertFacts)
	s.anomalies.Observer = alerts.Observe
	// What a shard hosts. A new feature needs a line here, and nothing else in this package. Those that refer to
	// devices by their numbers come behind them. The type of the list demands owners, a charge and an end of each.
	s.components = []component{
		{Devices, "devices", 3, devices{s}},
		{attributes.Kind, "attributes", attributes.VersionHistory, s.attributes},
		{anomalies.Kind, "anomalies", anomalies.VersionFlat + anomalies.VersionGraded + anomalies.VersionTracked, s.anomalies},
		{readings.Kind, "readings", readings.VersionNative, s.readings},
		{quarantine.Kind, "quarantine", 1, s.quarantine},
		{session.Kind, "sessions", 1, s.sessions},
		{credentials.Kind, "credentials", 1, s.credentials},
		{chain.Kind, "audit", 1, chain.New()},
		{jobstate.Kind, "jobs", 1, s.jobs},
		{catalog.Kind, "job catalog", 1, records},
		{commandstate.Kind, "commands", 1, queues},
		{shadowstate.Kind, "shadows", 1, s.shadows},
		{watch.Kind, "rollouts", 1, rollouts},
		{actions.Kind, "hawkbit", 1, actions.New()},
		{lifecycle.Kind, "lifecycle", 1, s.lifecycle},
		{health.Kind, "health", 1, s.health},
		{rules.Kind, "rules", rules.VersionPlans, s.rules},
		{rules.NoDataKind, "inputs of rules", 1, rules.NewNoData(s.rules)},
		{alertlog.Kind, "alert log", alertlog.Version, alerts},
		{Handover, "handover", 1, s.handover},
		{timelinesKind, "timelines", 1, s.timelines},
		{states.Kind, "states", 1, s.readings.States},
		{rangesKind, "range deletions", tombstones.VersionAttributes, ranges{s.readings.Tombstones, s}},
		{feed.Kind, "feed", 1, s.feed},
		{anomalies.EdgeKind, "edge alerts", 1, s.anomalies.Edge},
		{budgetKind, "memory budget", quotasVersion, budget{shared, s}},
		{fullNamesKind, "full names", 1, s.readings.FullNames},
		{tierKind, "tier", 1, s.tier},
		{keeping.Component, "former groups", 1, s.grace},
		{ownership.Kind, "membership claims", 1, ownership.NewClaims()},
		{sensor.Component, "sensors", 1, s.sensors},
		{readings.BridgedKind, "bridged topics", 1, s.readings.Bridged},
		{meaningsKind, "meanings", 1, meanings{s}},
		{departed.Kind, "deleted devices", 1, s.departed},
		{hold.Component, "hold", 1, s.hold},
	}
	return s
}

// notify is the device.Notify of the components.
func (s *state) notify(at device.At, n device.Notice) { s.sessions.Notify(at, n) }

// component is one of them, with the name of its part of a snapshot and the latest version that can be read.
type component struct {
	kind    device.Kind
	name    string
	version uint64
	Component
}

// Component is what a shard demands of a feature's state.
type Component interface {
	device.Component
	device.Taker
	footprint.Accountable
}

// component finds the one that a request is for.
func (s *state) component(kind device.Kind) (device.Component, error) {
	for i := range s.components {
		if s.components[i].kind == kind {
			return s.components[i].Component, nil
		}
	}
	return nil, &KindError{Kind: EntryKind(kind)}
}

// Query asks a component. The answer is that of this replica, whether it leads or not.
func (m *Machine) Query(kind device.Kind, request []byte) ([]byte, error) {
	if kind == Handover {
		return m.queryHandover(request)
	}
	m.mu.Lock()
	c, err := m.component(kind)
	m.mu.Unlock()
	if err != nil {
		return nil, err
	}
	return c.Query(&m.mu, request)
}

// Due reports whether some component needs the clock, which a TimeEntry brings; since is when the
// leader began to listen to devices.
func (m *Machine) Due(now, since int64) bool {
	m.mu.Lock()
	defer m.mu.Unlock()
	for i := range m.components {
		if !m.handover.isSealed() && m.components[i].Due(now, since) {
			return true
		}
	}
	return false
}
