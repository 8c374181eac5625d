package node

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"log/slog"
	"net/http"
	"os"
	"path/filepath"
	"sync"
	"sync/atomic"
	"syscall"
	"time"

	"github.com/hashicorp/go-hclog"
	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/collectors"

	"github.com/sluice-iot/sluice/anomaly"
	"github.com/sluice-iot/sluice/broker"
	"github.com/sluice-iot/sluice/broker/awsiot"
	"github.com/sluice-iot/sluice/broker/ingest"
	"github.com/sluice-iot/sluice/broker/ingest/admission"
	"github.com/sluice-iot/sluice/broker/pubsub"
	"github.com/sluice-iot/sluice/broker/restraint"
	"github.com/sluice-iot/sluice/broker/tap"
	"github.com/sluice-iot/sluice/cluster"
	"github.com/sluice-iot/sluice/cluster/detector"
	"github.com/sluice-iot/sluice/cluster/gossip"
	"github.com/sluice-iot/sluice/cluster/meta"
	"github.com/sluice-iot/sluice/cluster/mux"
	"github.com/sluice-iot/sluice/cluster/noderpc"
	"github.com/sluice-iot/sluice/cluster/raftgroup"
	"github.com/sluice-iot/sluice/cluster/settings"
	"github.com/sluice-iot/sluice/cluster/snapfile"
	"github.com/sluice-iot/sluice/internal/auth/httpauth"
	"github.com/sluice-iot/sluice/internal/auth/policy"
	"github.com/sluice-iot/sluice/internal/auth/token"
	"github.com/sluice-iot/sluice/internal/control/agreement"
	"github.com/sluice-iot/sluice/internal/control/coordinator"
	"github.com/sluice-iot/sluice/internal/control/fitness"
	"github.com/sluice-iot/sluice/internal/control/headroom"
	"github.com/sluice-iot/sluice/internal/control/health"
	"github.com/sluice-iot/sluice/internal/control/limits"
	"github.com/sluice-iot/sluice/internal/control/rebalance"
	"github.com/sluice-iot/sluice/internal/features/alerts"
	"github.com/sluice-iot/sluice/internal/features/alerts/live"
	"github.com/sluice-iot/sluice/internal/features/alerts/notify"
	"github.com/sluice-iot/sluice/internal/features/apply/kinds"
	"github.com/sluice-iot/sluice/internal/features/audit"
	backuphost "github.com/sluice-iot/sluice/internal/features/backup/host"
	"github.com/sluice-iot/sluice/internal/features/commands"
	"github.com/sluice-iot/sluice/internal/features/components"
	"github.com/sluice-iot/sluice/internal/features/connectors"
	"github.com/sluice-iot/sluice/internal/features/feed"
	"github.com/sluice-iot/sluice/internal/features/hold"
	"github.com/sluice-iot/sluice/internal/features/identity/access"
	"github.com/sluice-iot/sluice/internal/features/identity/devices"
	"github.com/sluice-iot/sluice/internal/features/identity/people"
	"github.com/sluice-iot/sluice/internal/features/identity/provision"
	"github.com/sluice-iot/sluice/internal/features/identity/sso"
	"github.com/sluice-iot/sluice/internal/features/jobs"
	"github.com/sluice-iot/sluice/internal/features/migration"
	"github.com/sluice-iot/sluice/internal/features/models"
	comparing "github.com/sluice-iot/sluice/internal/features/peers"
	"github.com/sluice-iot/sluice/internal/features/retention"
	"github.com/sluice-iot/sluice/internal/features/retention/cleanup"
	"github.com/sluice-iot/sluice/internal/features/retention/tiering"
	shadowstate "github.com/sluice-iot/sluice/internal/features/shadows/state"
	"github.com/sluice-iot/sluice/internal/features/sites"
	"github.com/sluice-iot/sluice/internal/features/sites/analytics"
	"github.com/sluice-iot/sluice/internal/features/sites/desired"
	"github.com/sluice-iot/sluice/internal/features/tables"
	"github.com/sluice-iot/sluice/internal/httpapi"
	"github.com/sluice-iot/sluice/internal/lib/atrest"
	"github.com/sluice-iot/sluice/internal/lib/clock"
	"github.com/sluice-iot/sluice/internal/lib/feature"
	"github.com/sluice-iot/sluice/internal/lib/memory"
	"github.com/sluice-iot/sluice/internal/lib/obs"
	"github.com/sluice-iot/sluice/internal/lib/tickets"
	"github.com/sluice-iot/sluice/internal/lib/tlsfiles"
	"github.com/sluice-iot/sluice/shard"
	"github.com/sluice-iot/sluice/shard/detection"
	devicehealth "github.com/sluice-iot/sluice/shard/device/health"
	"github.com/sluice-iot/sluice/shard/device/sensor"
	"github.com/sluice-iot/sluice/shard/flush"
	"github.com/sluice-iot/sluice/shard/route"
	"github.com/sluice-iot/sluice/shard/trace"
	"github.com/sluice-iot/sluice/shard/transport"
	"github.com/sluice-iot/sluice/store/archive"
	"github.com/sluice-iot/sluice/telemetry/devicetag"
	"github.com/sluice-iot/sluice/telemetry/mapping"
	"github.com/sluice-iot/sluice/wal"
)

// node is everything one process runs. Fields are in the order they start;
// they stop in the opposite order.
type node struct {
	version  string
	started  time.Time // of this run
	cfg      Config
	sys      system
	logger   *slog.Logger
	registry *prometheus.Registry

	identity    *cluster.Identity  // locks the data directory
	keyring     *atrest.Keyring    // of snapshots and other files; nil without keys
	audit       *audit.Log         // who did what, on its way to the shard that keeps it
	log         *wal.Log           // of every raft group
	admission   *admission.Control // whether there is room for telemetry
	memory      *memory.Meter      // whether the shards may grow
	rooms       memory.Reports     // the same for other nodes
	headroom    headroom.Meter
	stores      stores            // where rows go
	retention   *retention.Worker // applies retention rules to them
	tier        *tiering.Worker   // nil without a store
	tierRules   *retention.Worker
	migration   *migration.Service   // moves them to a database
	clocks      *clock.Keeper        // this machine's and those of the other nodes
	fence       fence                // keeps clones and old copies out of the raft groups
	mux         *mux.Mux             // between nodes
	peers       *transport.Transport // the mux behind the interfaces of the other packages
	nodes       *noderpc.Nodes       // the same, for requests to nodes
	gossip      *gossip.Gossip       // who is there
	detector    *detector.Detector   // who is gone
	fitness     *fitness.Monitor     // which running nodes to avoid
	meta        *meta.Meta           // what all nodes agree on
	trace       *trace.Recorder      // the way of recent messages; nil: off
	tap         *tap.Tap             // copies messages for those who watch
	intake      *ingest.Intake       // the way into the log
	host        *shard.Host          // the replicas that live here
	router      *route.Router        // finds the leader of any shard
	stops       health.PlannedStops
	alarms      *health.Alarms           // of this node
	coordinator *coordinator.Coordinator // reaches the whole cluster
	server      *httpapi.Server
	services    services
	pubsub      *pubsub.Hub   // from node to node, for subscribers
	sessions    lateSessions  // the same, as the shards see it
	hub         *alerts.Hub   // live anomaly events
	tickets     *tickets.Keys // of TLS sessions
	shared      *sharedPort   // for MQTT and the API; nil: each has its own
	alerts      *live.Alerts  // who is told of them
	notifier    *notify.Service
	broker      atomic.Pointer[broker.Broker] // MQTT; nil until the node serves
	coapTLS     *tls.Config                   // nil without a DTLS certificate

	damage  error                            // what ended the run before this one, nil for the first
	failed  chan error                       // what ends this one
	evicted chan struct{}                    // closed if that is its eviction
	asides  asides                           // damaged files of the embedded store
	copies  atomic.Pointer[archive.Archiver] // to the archive, nil without one
	waiting atomic.Pointer[wait]             // why the node is not part of the cluster yet, nil when it is

	settings     *settings.Settings // of the cluster
	tokens       *token.Tokens      // of people and programs, among them
	login        *devices.Login     // who an MQTT client is
	mapper       *mapping.Mapper    // by the mappings among them
	retentionMin retention.Shortest
	viewProblems atomic.Pointer[[]string] // see viewNotices
	graceNotice  atomic.Pointer[string]   // see watchGrace
	holdNotice   atomic.Pointer[string]   // see watchHold
	deviceTags   devicetag.Tracker        // shared by the mapper and the HTTP API
	feed         *feed.Service
	connectors   *connectors.Manager // sinks and sources
	models       *models.Manager
	tables       *tables.Manager
	sensors      *sensor.Registry
	comparisons  *comparing.Service
	sites        *sites.Service
	exporter     *health.AlarmCollector
	desired      *desired.Service // settings of the sites
	siteMonitor  *analytics.Service
	commands     *commands.Service  // to devices
	policies     *policy.Authorizer // by the policies
	restraints   *restraint.Enforcer
	aws          *awsiot.Service // of devices built for AWS IoT Core
	shadows      *shadowstate.Service
	provision    *provision.Service // lets devices in
	jobs         *jobs.Service      // has devices do things
	cleanup      *cleanup.Worker
	expiring     expiring
	detection    atomic.Pointer[detection.Settings]
	healthRules  atomic.Pointer[devicehealth.Rules]
	refusals     health.Refusals // of and by other nodes
	certificates tlsfiles.Watch
	authority    certifier // issues certificates
	updates      updates   // of firmware
	backups      *backuphost.Service
	resizing     resizing

	access    *access.Keeper
	granting  *limits.AccessKeeper // the cluster's values of the keys that grant access
	callers   access.Callers
	people    people.Directory
	vault     *devices.Vault
	signOn    *sso.Service                   // nil without http.auth.oidc
	httpGuard atomic.Pointer[httpauth.Guard] // nil until the API is served

	atMinimum     chan struct{} // closed once the cluster has feature.Minimum
	settingsKnown chan struct{} // closed once the settings are at least as recent as the start of this run

	serving  atomic.Bool // the broker takes publishes
	draining atomic.Bool
	joined   atomic.Pointer[time.Time] // when its replicas began to follow the cluster's table
	drained  atomic.Bool
	resolver lateResolver
	running  sync.WaitGroup
}

// runOnce runs a node until ctx ends, something fatal happens, or its data
// directory turns out to be damaged.
func runOnce(ctx context.Context, logger *slog.Logger, version string, cfg Config, sys system, damage error) (err error) {
	if sys.newGossip != nil {
		sys.gossip = sys.newGossip()
		defer func() { _ = sys.gossip.Shutdown() }() // of a run that ended before it had gossip
	}
	n := &node{
		version: version, started: time.Now(), cfg: cfg, sys: sys, logger: logger.With("node", cfg.Node.ID, "zone", cfg.Node.Zone), registry: prometheus.NewRegistry(),
		damage: damage, failed: make(chan error, 1), evicted: make(chan struct{}), alarms: health.NewAlarms(cfg.Node.ID), aws: awsiot.New(),
		atMinimum: make(chan struct{}), settingsKnown: make(chan struct{}),
	}
	if sys.found == nil {
		n.sys.found = newDamages()
	}
	if sys.store == nil {
		n.sys.store = agreement.NewChoice()
	}
	if sys.born != nil {
		sys.born(n)
	}
	n.registry.MustRegister(collectors.NewGoCollector(), collectors.NewProcessCollector(collectors.ProcessCollectorOpts{}))
	n.sys.found.register(n.registry)
	n.sys.errors.Register(n.registry)
	ctx, cancel := context.WithCancelCause(ctx)
	n.running.Go(func() { // from here on, because the start may wait for the cluster for ever
		select {
		case err := <-n.failed:
			if errors.Is(err, meta.ErrEvicted) {
				close(n.evicted)
			}
			cancel(err)
		case <-ctx.Done():
		}
	})
	files := map[string]tlsfiles.Files{}
	for _, f := range cfg.tlsFiles() {
		files[f.key] = f.Files
	}
	n.running.Go(func() { n.certificates.Run(ctx, n.logger, n.registry, files) })
	var closers []func() error
	defer func() {
		cancel(nil)
		for i := len(closers) - 1; i >= 0; i-- {
			err = errors.Join(err, closers[i]())
		}
		n.running.Wait()
	}()
	for _, start := range []func(context.Context) (func() error, error){
		n.serveDebug,    // first, so that a start that hangs can be examined
		n.openData,      // locks the data directory before anything in it is used
		n.openNetwork,   // peers can reach us, nobody is served yet
		n.openMeta,      // the shard table must be known before any shard is opened
		n.openTrace,     // before the first block is applied
		n.openShards,    // replicas vote and replicate
		n.serveHTTP,     // health and init work; requests for data get 503 until the cluster exists
		n.joinAndIngest, // blocks until the cluster exists and this node is part of it
		n.serveMQTT,     // a device that connects can publish
		n.runConnectors, // sources use the mapper, which the broker completes
		n.runFitness,
		n.serveCoAP,
		n.runModels,
		n.runTables,
		n.runComparisons,
	} {
		stop, err := start(ctx)
		if stop != nil {
			closers = append(closers, stop)
		}
		if err != nil {
			if ctx.Err() != nil {
				return fatal(ctx) // stopped while starting
			}
			return err
		}
	}
	n.logger.Info("node is serving", "mqtt", cfg.MQTT.Listen, "http", cfg.HTTP.Listen, "peer", n.identity.Peer())
	select {
	case <-ctx.Done():
		err := fatal(ctx)
		if err == nil || errors.Is(err, errStoreChanged) { // otherwise this incarnation no longer belongs to the cluster
			n.stopServing()
		}
		return err
	case <-n.log.Failed():
		// Nobody knows what is on the disk now. Leave at once, without draining, so
		// that a new process reads the log again.
		return fmt.Errorf("write-ahead log: %w", n.log.Err())
	}
}

// fatal is what ended ctx, nil for the operator.
func fatal(ctx context.Context) error {
	if err := context.Cause(ctx); !errors.Is(err, context.Canceled) {
		return err
	}
	return nil
}

func (n *node) openData(ctx context.Context) (func() error, error) {
	// MQTT is served last, but a port that cannot be had should be reported at once.
	for _, l := range []listener{{"mqtt.listen", n.cfg.MQTT.Listen}, {"shared.listen", n.cfg.Shared.Listen}} {
		if l.addr == "" {
			continue
		}
		if probe, err := n.sys.open(l.addr); err != nil {
			return nil, inUse(l.key, err)
		} else if err := probe.Close(); err != nil {
			return nil, fmt.Errorf("probe %s: %w", l.key, err)
		}
	}
	dir := n.cfg.Node.Data
	if err := os.MkdirAll(dir, 0o750); err != nil {
		return nil, fmt.Errorf("create data directory: %w: choose a directory this user can write (node.data)", err)
	}
	n.clocks = clock.Keep(n.logger, n.registry, n.sys.clock, n.sys.dir(n.cfg.Node.Data, "wal")) // before the log, whose files tell when it was written last
	n.clocks.Resume(filepath.Join(dir, clock.File))
	var err error
	if n.identity, err = cluster.LoadOrCreateIdentity(dir, n.cfg.Node.ID, n.cfg.Node.Zone); err != nil {
		return nil, err
	}
	if n.granting, err = limits.OpenAccess(filepath.Join(dir, limits.AccessFile), n.cfg.access()); err != nil {
		return n.identity.Close, err
	}
	if err := closeToOthers(dir); err != nil {
		return n.identity.Close, err
	}
	n.openAuthority(ctx)
	if n.tickets, err = tickets.Open(filepath.Join(dir, "tickets"), n.cfg.Cluster.Secret, n.cfg.Cluster.OtherSecret); err != nil {
		return n.identity.Close, err
	}
	if err := n.openKeyring(); err != nil {
		return n.identity.Close, err
	}
	n.openAudit()
	if err := n.openLog(); err != nil {
		return func() error { return errors.Join(n.audit.Close(), n.identity.Close()) }, err
	}
	n.stores, err = openStores(n.logger, n.registry, n.cfg, n.identity, &n.sys, n.databaseStart(), n.retentionMin.Get, n.onCorruptSegment, n.storeFailed)
	if err != nil {
		return func() error { return errors.Join(n.log.Close(), n.audit.Close(), n.identity.Close()) }, err
	}
	return func() error { return errors.Join(n.stores.close(), n.log.Close(), n.audit.Close(), n.identity.Close()) }, nil
}

// storeFailed ends the run as a failure of the log does: nobody knows what is on the disk now.
func (n *node) storeFailed(err error) { n.fail(fmt.Errorf("store: %w", err)) }

func (n *node) openMeta(ctx context.Context) (func() error, error) {
	if err := n.checkMetaSnapshots(); err != nil {
		return nil, err
	}
	if err := n.shutOut(); err != nil {
		return nil, err
	}
	dir := filepath.Join(n.cfg.Node.Data, "meta")
	snaps, err := snapfile.Open(dir, raftgroup.SnapshotsKept, obs.Hclog(n.logger, hclog.Warn), n.keyring)
	if err != nil {
		return nil, fmt.Errorf("open snapshots of the meta group: %w", err)
	}
	cfg := meta.DefaultConfig(n.identity.Peer())
	cfg.ClusterID, cfg.Scrub = n.identity.ClusterID(), n.cfg.WAL.scrub()
	cfg.EntryBytesMax = n.log.DataBytesMax()
	group := n.log.Group(meta.Group)
	group.SetFloor(1<<64 - 1) // its state is in its snapshots: nothing else needs its log
	n.meta, err = meta.Open(n.logger, n.registry, cfg, meta.Deps{
		Stores: group, Snapshots: snaps, Dir: dir, Transport: n.peers, Forwarder: metaForwarder{n.mux},
		Contacts: n.gossip.Peers, Alive: n.alive, BadDisk: n.avoidsLeading, Unfit: n.fitness.Unfit, OnCorrupt: n.onCorruptSnapshot,
	})
	if err != nil {
		return nil, err
	}
	if err := n.openLogin(); err != nil {
		return n.meta.Close, err
	}
	n.openSettings()
	n.openMigration()
	n.mux.Handle(frameMeta, func(from string, _ uint32, body []byte, reply func([]byte, error)) {
		n.meta.HandleForward(from, body, reply)
	})
	return n.meta.Close, nil
}

func (n *node) openShards(ctx context.Context) (func() error, error) {
	var err error
	if n.hub, err = alerts.NewHub(); err != nil {
		return nil, err
	}
	copies, err := n.openArchive()
	if err != nil {
		return nil, err
	}
	if err := n.openAlerts(); err != nil {
		return nil, err
	}
	// The host queries the intake as soon as it is open.
	n.intake = ingest.NewIntake(n.admission.Refusal, n.trace)
	earlier := &route.Earlier{} // the router is created after the host, and before its first replica
	n.host, err = shard.OpenHost(n.logger, n.registry, shard.HostConfig{
		Self: n.identity.Peer(), Dir: filepath.Join(n.cfg.Node.Data, "shards"),
		Flush: flush.Config{
			Interval: n.cfg.Flush.Interval, AdaptInterval: n.cfg.Flush.defaultInterval,
			RowsMax: n.cfg.Flush.RowsMax, AtOnce: n.stores.flushesMax(), Migration: n.migration,
		},
		EraseDelay: n.cfg.Store.EraseDelay,
		Retain:     shard.Retain{For: n.cfg.Flush.Retain, Bytes: int64(n.cfg.Flush.RetainMiB) << 20},
		Limits:     shard.Limits{SnapshotLogBytes: int64(n.cfg.WAL.SnapshotKiB) << 10, TrailingLogs: n.cfg.WAL.TrailingEntries}, Clock: n.sys.clock,
		Scrub: n.cfg.WAL.scrub(), MergeDelay: n.cfg.WAL.batchDelay(), RoundMergeDelay: n.cfg.WAL.roundMergeDelay(), ReplayTime: n.cfg.WAL.ReplayTime,
	}, shard.Deps{
		Log:       func(group uint32) shard.Log { return n.log.Group(group) },
		Transport: n.peers, Stores: n.stores.Stores, Detector: anomaly.New(anomaly.DefaultParams()), Emit: n.alerts.Emit, Relay: n.alerts.Relay, HasWebhook: n.alerts.Webhook() != nil,
		Draining: n.peerDraining, Ask: n.peers.Call, Evicted: func(peer string) bool { return n.meta.State().Evicted[peer] },
		CorruptRows: n.corruptRows,
		OnDamage:    n.onCorruptSnapshot,
		Leading:     n.leading,
		MemoryRoom:  n.memoryRoom,
		MemoryQuota: n.memory.Quota,
		Behind:      n.intake.Behind,
		Paused:      n.paused, Others: earlier, Layout: n.layout,
		Feature: func() uint32 { return n.meta.State().Feature }, HealthRules: n.healthRules.Load,
		Meta: n.meta, Copies: kinds.ShardCopies(), Hold: hold.Policy(n.rolledBack), Features: components.New, Streams: alerts.Streams(),
		Starting: func() bool { return !n.serving.Load() },
		BadDisk:  n.avoidsLeading, Unfit: n.fitness.Unfit, Complete: n.complete, Drop: n.drop, KeepRows: n.keepRows, StoredUpTo: n.storedUpTo, Settled: rebalance.Settled(n.logger, n.meta), Sessions: &n.sessions, Trace: n.trace,
	})
	if err != nil {
		return nil, err
	}
	n.router = route.New(n.identity.Peer(), n.host, n.peers, n.meta)
	n.router.Fitness = n.fitness
	earlier.Router = n.router
	n.router.Joining()
	n.policies = policy.New(n.logger, n.router)
	n.policies.Refused = n.packetRefused
	n.openCommands()
	n.openFeed()
	n.openProvision()
	n.openJobs()
	if err := n.openFirmware(); err != nil {
		return n.host.Close, err
	}
	ctx, cancel := context.WithCancel(ctx)
	n.detector.Subscribe(func(e detector.Event) {
		if e.Down {
			n.mux.GiveUp(e.Peer) // blocks on their way to it go to its successors
			n.host.PeerDown(e.Peer)
			n.meta.LeaderDown(e.Peer)
		}
	})
	var watch sync.WaitGroup // over what uses the host
	startServices(ctx, &watch, n.hostServices())
	n.peers.Serve(ctx, n.host)
	n.login.Shards, n.login.Changed = n.router, n.credentialChanged
	n.openShadows()
	n.openNotifications()
	n.openBackups()
	n.openCleanup()
	n.addAlarms()
	n.openTier()
	n.registerHealth()
	n.openServices()
	n.openSites()
	if n.stores.files != nil {
		n.serveSegments()
	}
	startServices(ctx, &watch, n.resourceServices(copies))
	return func() error {
		cancel()
		watch.Wait()
		n.hub.Close()
		n.peers.Interrupt()
		return n.host.Close()
	}, nil
}

// joinAndIngest makes this node a member and opens its way into the log.
func (n *node) joinAndIngest(ctx context.Context) (func() error, error) {
	n.logger.Info("waiting for the cluster", "peer", n.identity.Peer())
	if err := n.awaitAdmission(ctx); err != nil {
		return nil, err
	}
	s := n.self()
	self := meta.Node{ID: s.Node, Incarnation: n.identity.Incarnation(), Zone: s.Zone, Mux: s.Mux, MQTT: s.MQTT, HTTP: s.HTTP}
	if err := n.join(ctx, self); err != nil { // waits for the cluster to exist
		return nil, err
	}
	if err := n.reachMinimum(ctx); err != nil {
		return nil, err
	}
	n.clocks.Start(ctx, n.otherClocks) // before a replica here can lead, or a message is received
	if n.identity.ClusterID() == "" {
		if err := n.settleNewNode(ctx); err != nil {
			return nil, err
		}
	}
	id := n.meta.State().ClusterID
	if err := n.identity.AdoptCluster(id); err != nil {
		return nil, err
	}
	if err := n.mux.SetClusterID(id); err != nil {
		return nil, fmt.Errorf("adopt cluster id: %w", err)
	}
	if err := n.gossip.Update(n.self()); err != nil {
		return nil, fmt.Errorf("announce cluster id: %w", err)
	}
	if err := n.meta.Propose(ctx, meta.SetDraining{Node: self.ID, Draining: false}); err != nil {
		return nil, fmt.Errorf("end draining: %w", err)
	}
	// The state here must show that, or watchDraining would drain this node again.
	if err := n.meta.Sync(ctx); err != nil {
		return nil, fmt.Errorf("end draining: %w", err)
	}
	n.access.Settle()
	if n.isolated() {
		n.sys.store.Isolate()
	}
	if n.sys.store.Hear(n.meta.State()); n.sys.store.Kind(n.cfg.Store.Database != "") != n.stores.kind {
		return nil, n.storeChanged() // before any replica runs here
	}
	if err := n.backups.Wait(ctx); err != nil { // while the cluster is being restored
		return nil, err
	}
	if err := n.checkDeviceLogins(); err != nil { // the settings are current, and no client is served yet
		return nil, err
	}
	if err := n.beginDeferredHold(ctx); err != nil {
		return nil, err
	}
	n.routeJoined()
	epoch, err := n.meta.NextEpochAt(ctx, n.sys.clock.Wall(time.Now()))
	if err != nil {
		return nil, fmt.Errorf("allocate start epoch: %w", err)
	}
	if err := n.openPubsub(epoch); err != nil { // before the first replica can lead
		return nil, err
	}
	replicas := rebalance.NewFollower(n.logger, n.meta, n.host, n.mux.SetEvicted, n.identity.Peer(), epoch)
	n.settings.Follow() // before a replica here can lead, or a message is received
	close(n.settingsKnown)
	if err := replicas.Open(); err != nil {
		return n.closePubsub, err
	}
	joined := time.Now()
	n.joined.Store(&joined)
	var following sync.WaitGroup
	ctx, cancel := context.WithCancel(ctx)
	stop := func() error {
		cancel()
		following.Wait()
		return n.closePubsub()
	}
	n.openSiteMonitor()
	startServices(ctx, &following, n.memberServices(replicas))
	pl, err := ingest.New(n.logger, n.registry, ingest.Config{
		Origin: n.identity.Peer(), Epoch: epoch, Shards: n.meta.State().Shards, BytesOpenMax: 256 << 20, Linger: n.cfg.WAL.batchDelay(),
		Target: n.cfg.MQTT.CommitTarget, Trace: n.trace, Replayed: n.host.Recovered,
		RoundPeriod: n.cfg.WAL.roundPeriod(), RoundClock: n.roundClock,

		RetentionMin: n.retentionMin.Get, FromMetadata: n.sensors.FromMetadata,
		TimeRetention: n.timeRetention,
		TakesHints:    func() bool { return n.meta.State().Feature >= feature.Version14 },
	}, n.router)
	if err != nil {
		return stop, err
	}
	n.followResizes(ctx, pl, &following)
	n.intake.Open(pl)
	return func() error {
		pl.Close()
		return stop()
	}, nil
}

func (n *node) serveMQTT(ctx context.Context) (func() error, error) {
	cfg, err := n.cfg.MQTT.broker(n.logger)
	if err != nil {
		return nil, err
	}
	cfg.OthersServe, cfg.Full = n.othersServe, func() bool { return n.admission.Refusal() != "" }
	cfg.Version, cfg.Stored, cfg.Replayed = n.version, n.host.SessionCounts, n.host.Recovered
	cfg.Progress = n.intake.Progress
	cfg.LatencyBudget = n.cfg.WAL.LatencyBudget
	chargeToMemory(&cfg, n.cfg.Node.resources().MemoryBytes)
	cfg.OutOfMemory = func() bool { return n.memory.Level() == memory.RefuseQueues }
	n.askClients(&cfg)
	if n.isolated() {
		cfg.Authenticator = isolatedLogin{cfg.Authenticator}
	}
	n.limitConnections(&cfg)
	cfg.Refused, cfg.Trace = n.clientRefused, n.trace
	cfg.Tap = n.tap
	cfg.Unfinished = n.mqttUnfinished
	cfg.Restraints = n.restraints
	cfg.ReserveTime = n.intake.ReserveTime
	cfg.Blocked = n.clientBlocked
	cfg.PeerContention = n.peerContention
	if n.shared != nil {
		e, err := n.sharedEndpoint()
		if err != nil {
			return nil, err
		}
		cfg.Endpoints = append(cfg.Endpoints, e)
	}
	cfg.ClusterID = n.identity.ClusterID() // serving begins after the cluster is joined
	n.mapper.Send, n.mapper.Connected, n.mapper.Online = n.tellDevice, n.hasClient, n.onlineDevices
	n.mapper.Merged = n.trace.Merged
	n.mapper.StateBytesMax = n.cfg.Node.resources().MemoryBytes / mapperShare
	cfg.Mailboxes = n.commands
	cfg.Fencing = n.pubsub
	cfg.Mapper, cfg.Authorizer, cfg.Reserved = n.mapper, authorizer{n.policies, n.sites}, gatedReserved{n.aws, &n.resizing.requests}
	cfg.Events, cfg.Subscribed = awsiot.Presence{}, gatedReserved{n.aws, &n.resizing.requests}.Subscribed
	if n.cfg.MQTT.CommitTarget > 0 {
		cfg.Pacer = ingest.Paced{Intake: n.intake}
	}
	b, err := broker.New(n.logger, n.registry, cfg, n.intake, withholdingHub{n.pubsub, n})
	if err != nil {
		return nil, err
	}
	n.serveContention(b)
	n.pubsub.Supervise(b)
	n.joinPubsub(ctx, shadowWatcher{b, n.desired})
	serving, cancel := context.WithCancel(context.WithoutCancel(ctx)) // the broker outlives ctx: stopServing drains it first
	stop := func() error {
		cancel()
		return b.Close()
	}
	for i := range cfg.Endpoints {
		l, err := n.sys.open(cfg.Endpoints[i].Listen)
		if err == nil {
			err = b.Serve(serving, l, &cfg.Endpoints[i])
		}
		if err != nil {
			return stop, inUse("the mqtt listener on "+cfg.Endpoints[i].Listen, err)
		}
	}
	if n.shared != nil {
		e := cfg.Endpoints[len(cfg.Endpoints)-1]
		n.shared.upgrade.Store(new(upgrade(func(w http.ResponseWriter, r *http.Request) bool { return b.Upgrade(serving, &e, w, r) })))
	}
	n.broker.Store(b)
	n.serving.Store(true)
	n.running.Go(func() { n.announceStop(false) })
	n.running.Go(func() { n.watchDraining(ctx) })
	return stop, nil
}

// inUse explains the most common reason why a listener does not open.
func inUse(key string, err error) error {
	if errors.Is(err, syscall.EADDRINUSE) {
		return fmt.Errorf("%w: another process is using the port, stop it or change %s", err, key)
	}
	if errors.Is(err, syscall.EACCES) {
		return fmt.Errorf("%s: %w: ports below 1024 need CAP_NET_BIND_SERVICE, which deploy/sluice.service grants (AmbientCapabilities); or use another port", key, err)
	}
	return fmt.Errorf("%s: %w", key, err)
}
