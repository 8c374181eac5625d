package machine

import (
	"github.com/sluice-iot/sluice/shard/device"
	"github.com/sluice-iot/sluice/shard/device/anomalies"
	"github.com/sluice-iot/sluice/shard/device/attributes"
	"github.com/sluice-iot/sluice/shard/device/credentials"
	"github.com/sluice-iot/sluice/shard/device/departed"
	"github.com/sluice-iot/sluice/shard/device/feed"
	"github.com/sluice-iot/sluice/shard/device/health"
	"github.com/sluice-iot/sluice/shard/device/keeping"
	"github.com/sluice-iot/sluice/shard/device/lifecycle"
	"github.com/sluice-iot/sluice/shard/device/membership"
	"github.com/sluice-iot/sluice/shard/device/quarantine"
	"github.com/sluice-iot/sluice/shard/device/readings"
	"github.com/sluice-iot/sluice/shard/device/sensor"
	"github.com/sluice-iot/sluice/shard/device/session"
	"github.com/sluice-iot/sluice/shard/device/states"
	"github.com/sluice-iot/sluice/shard/device/targets"
	"github.com/sluice-iot/sluice/shard/device/tombstones"
	"github.com/sluice-iot/sluice/shard/extension"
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
	lifecycle   *lifecycle.State
	health      *health.State
	sensors     *sensor.State
	fleet       *targets.Fleet
	handover    *handover
	timelines   *timelines
	feed        *feed.State
	tier        *tierState
	grace       *keeping.Grace
	features    extension.Features
	departed    *departed.State
	memberships *membership.State

	siteRevision uint64 // see SiteRevisionQuery; not replicated
	reclaim      reclaim

	components []extension.Component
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
	shared := &s.devices.Budget
	s.sessions.Budget = shared
	s.credentials.Budget = shared
	s.grace = keeping.NewGrace()
	s.departed = departed.New()
	s.attributes.OnRegroup = s.regrouped
	s.newMemberships()
	s.newSensors()
	s.pending.retain = cfg.Retain
	s.feed = feed.New()
	s.tier = &tierState{&tier.Catalog{}}
	s.readings.HasConsumers = func() bool { return s.feed.Since > 0 }
	s.features = cfg.Features(s.core(cfg.Dir))
	s.components = inSnapshotOrder(append([]extension.Component{
		{Kind: Devices, Name: "devices", Version: 3, State: devices{s}, Keyed: true},
		{Kind: attributes.Kind, Name: "attributes", Version: attributes.VersionHistory, State: s.attributes},
		{Kind: anomalies.Kind, Name: "anomalies", Version: anomalies.VersionFlat + anomalies.VersionGraded + anomalies.VersionTracked, State: s.anomalies},
		{Kind: readings.Kind, Name: "readings", Version: readings.VersionNative, State: s.readings},
		{Kind: quarantine.Kind, Name: "quarantine", Version: 1, State: s.quarantine},
		{Kind: session.Kind, Name: "sessions", Version: 1, State: s.sessions, Keyed: true},
		{Kind: credentials.Kind, Name: "credentials", Version: 1, State: s.credentials, Keyed: true},
		{Kind: lifecycle.Kind, Name: "lifecycle", Version: 1, State: s.lifecycle, Keyed: true},
		{Kind: health.Kind, Name: "health", Version: 1, State: s.health},
		{Kind: Handover, Name: "handover", Version: 1, State: s.handover},
		{Kind: timelinesKind, Name: "timelines", Version: 1, State: s.timelines},
		{Kind: states.Kind, Name: "states", Version: 1, State: s.readings.States},
		{Kind: rangesKind, Name: "range deletions", Version: tombstones.VersionAttributes, State: ranges{s.readings.Tombstones, s}},
		{Kind: feed.Kind, Name: "feed", Version: 1, State: s.feed},
		{Kind: anomalies.EdgeKind, Name: "edge alerts", Version: 1, State: s.anomalies.Edge},
		{Kind: budgetKind, Name: "memory budget", Version: quotasVersion, State: budget{shared, s}},
		{Kind: fullNamesKind, Name: "full names", Version: 1, State: s.readings.FullNames},
		{Kind: tierKind, Name: "tier", Version: 1, State: s.tier},
		{Kind: keeping.Component, Name: "former groups", Version: 1, State: s.grace},
		{Kind: sensor.Component, Name: "sensors", Version: 1, State: s.sensors},
		{Kind: readings.BridgedKind, Name: "bridged topics", Version: 1, State: s.readings.Bridged},
		{Kind: meaningsKind, Name: "meanings", Version: 1, State: meanings{s}},
		{Kind: departed.Kind, Name: "deleted devices", Version: 1, State: s.departed},
		{Kind: membership.Kind, Name: "memberships", Version: 1, State: s.memberships},
	}, s.features.Components()...))
	return s
}

// component finds the one that a request is for.
func (s *state) component(kind device.Kind) (device.Component, error) {
	for i := range s.components {
		if s.components[i].Kind == kind {
			return s.components[i].State, nil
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
