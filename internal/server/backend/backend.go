package backend

import (
	"context"
	"log/slog"
	"time"

	"golang.org/x/sync/semaphore"

	v1 "github.com/sluice-iot/sluice/api/v1"
	"github.com/sluice-iot/sluice/broker/ingest/traffic"
	"github.com/sluice-iot/sluice/broker/tap"
	"github.com/sluice-iot/sluice/broker/usage"
	"github.com/sluice-iot/sluice/cluster/gossip"
	"github.com/sluice-iot/sluice/cluster/meta"
	"github.com/sluice-iot/sluice/cluster/noderpc"
	"github.com/sluice-iot/sluice/cluster/settings"
	"github.com/sluice-iot/sluice/internal/auth/authority"
	"github.com/sluice-iot/sluice/internal/auth/policy"
	"github.com/sluice-iot/sluice/internal/control/guard"
	"github.com/sluice-iot/sluice/internal/features/identity/access"
	"github.com/sluice-iot/sluice/internal/features/identity/devices"
	"github.com/sluice-iot/sluice/internal/features/identity/provision"
	"github.com/sluice-iot/sluice/internal/lib/obs"
	"github.com/sluice-iot/sluice/internal/server"
	"github.com/sluice-iot/sluice/shard/device"
	"github.com/sluice-iot/sluice/shard/device/sensor"
	"github.com/sluice-iot/sluice/shard/device/session"
	"github.com/sluice-iot/sluice/shard/trace"
	"github.com/sluice-iot/sluice/store"
	"github.com/sluice-iot/sluice/store/postgres"
	"github.com/sluice-iot/sluice/telemetry"
	"github.com/sluice-iot/sluice/telemetry/mapping"
)

// Config is what a node is.
type Config struct {
	Node    telemetry.NodeID
	Peer    string // its peer id
	Version string
	Store   string // where rows go, as status shows it
	// Database is the one that the nodes share; nil with the embedded store.
	Database *postgres.DB
	// ShadowBytesMax is the size limit of shadows, for the actions of rules.
	ShadowBytesMax int
	// Retention is store.retention, and RetentionDelay store.retention_delay.
	Retention, RetentionDelay time.Duration
	// SessionLifetime is that of a console login with OIDC.
	SessionLifetime time.Duration
}

// Shards finds the leaders of shards and asks them. It is implemented by *route.Router.
type Shards interface {
	direct
	replicas
	reader
	register
	quarantined
	sessions
	retained
	detectors
	devices.Shards
	deleter
	rangeDeleter
	normalMarker
	streamer
}

// direct is what the API wants of the shards as they tell it.
type direct interface {
	Readings(context.Context, store.Query) ([]store.Point, error)
	Buckets(context.Context, store.Aggregate) ([]store.Bucket, error)
	AcceptLoss(context.Context, telemetry.ShardID) error
	Maintain(ctx context.Context, device string, until int64) error
}

// Deps are what the answers are made of. All functions may be called at any time and by many
// goroutines, and none of them blocks unless it has a context.
type Deps struct {
	Nodes  *noderpc.Nodes
	Shards Shards
	Meta   interface {
		State() *meta.State
		Peers() []string // of the registered nodes
	}
	Members   func() []gossip.Member // that are known, this one included
	Connected func(peer string) bool
	Alive     func(peer string) bool // as far as this node can tell
	Origin    func() string          // the id of the cluster before it was first restored
	ClusterID func() string          // that the data directory belongs to, "" for none
	Evicted   <-chan struct{}        // closed when this node has heard that it was

	Report   func() Report // of this node
	Ready    func() error  // see api.Cluster
	NoQuorum func() string // see health.Cluster
	Init     func(context.Context, v1.InitRequest) error
	// DeleteSite removes an edge site with its credentials.
	DeleteSite func(ctx context.Context, id string) error
	Documents  *settings.Settings                        // of the cluster
	Decide     func(context.Context, meta.Command) error // commits what an operator wants, or says why not, in the errors of package api

	Guard *guard.Guard          // commits what is safe
	Load  func() Load           // of this node; it looks at the disk
	Shed  func(clients int) int // disconnects some of this node, and says how many

	// Replica asks a component of the replica on this node, whether it leads or not; device.ErrNotFound if there is none.
	Replica func(id telemetry.ShardID, kind device.Kind, request []byte) ([]byte, error)

	Recorder   *trace.Recorder              // of this node; may be nil
	Unanswered func(device string) [][]byte // blocks of this node that wait for the shard of a device

	Tap *tap.Tap // of this node; nil omits watching and publishing

	Callers *access.Callers // without credentials, of this node; may be nil

	// GrantsAccess reports whether a token or login is limited to a group. It may be nil.
	GrantsAccess func(group string) bool

	Levels Levels // of programs and of the cluster

	Traffic       func(devices int) traffic.Node   // of this node, with so many of the devices that send most
	ClientUsage   func(clients int) usage.Report   // of this node; it may be nil
	Connections   func() int                       // of MQTT clients to this node
	OpenAnomalies func() map[telemetry.ShardID]int // of the shards that this node leads
	DeletedAt     func(device string) int64        // with its data, as the replicas of this node know it; 0: it was not
	Refused       func() uint64                    // messages, by this node since it started

	// Mapper and Sensors serve diagnoses, which are not available if Mapper is nil.
	Mapper  *mapping.Mapper
	Sensors *sensor.Registry

	// SearchMapped finds the messages of a device on mapped topics; it may be nil.
	SearchMapped func(device string) *mapping.Search
	// ReadRetained returns the next page of retained messages. SearchMapped requires it.
	ReadRetained func(context.Context, *session.Cursor) ([]*session.Message, error)

	Ingest    server.Ingestor
	Replay    func(*telemetry.Publish) bool // reads a message by the mappings of now; false: no rule is for it
	Policies  *policy.Authorizer
	Login     *devices.Login
	Vault     *devices.Vault // may be nil
	Authority *authority.Keeper
	Provision *provision.Service
	// Deleted removes the settings that belong to a deleted device. It may be nil.
	Deleted func(ctx context.Context, device string) error
	Admits  func() error // why a new node could not talk to this one
	MQTT    func() *MQTT // nil until this node serves it
	Log     *obs.Log     // of this process; nil: it is not the node's
}

// Backend answers the API for the whole cluster.
type Backend struct {
	Config
	Deps
	direct
	logger       *slog.Logger
	auditReaders *semaphore.Weighted
}

// New makes the backend of a node, which also answers what those of other nodes ask.
func New(logger *slog.Logger, cfg Config, deps Deps) *Backend {
	b := &Backend{cfg, deps, deps.Shards, logger, semaphore.NewWeighted(auditReadersMax)}
	report.Handle(b.Nodes, func(context.Context, struct{}) (Report, error) { return b.Report(), nil })
	b.serveClients()
	b.serveLoad()
	b.serveTraffic()
	b.serveLogins()
	b.serveLockouts()
	b.serveAudit()
	b.serveTraces()
	b.serveSamples()
	b.serveComparisons()
	b.serveWatches()
	b.serveMappingTests()
	refusals.Handle(b.Nodes, func(_ context.Context, client string) ([]policy.Refusal, error) {
		return b.Deps.Policies.Refusals(client), nil
	})
	loginRefusals.Handle(b.Nodes, func(_ context.Context, client string) ([]devices.Refusal, error) {
		return b.Login.Refusals(client), nil
	})
	b.serveLogLevel()
	return b
}

// API is the backend as the server wants it. Events and Gatherer are missing.
func (b *Backend) API() server.Backend {
	out := server.Backend{Ingest: b.Ingest, Topics: b, Cluster: b, Reader: b, Attributes: b, Credentials: b, Logins: b, Quarantine: b, Losses: b, Clients: b, Retained: b, Logs: b, Watch: b, Mappings: b, Policies: b, Tokens: b, AuditLog: b}
	out.Authority = b
	out.Fleet = b
	out.Security = b
	out.Memberships = b
	out.Dashboards = dashboards{b}
	out.Traces = b
	if b.Mapper != nil {
		out.Diagnoses = &diagnoses{Backend: b}
	}
	if b.Tap != nil {
		out.Messages = b
	}
	out.Scaling = b
	out.Live, out.Findings = b, b
	out.Upgrades = b
	out.Retention = b
	out.DeviceTags = b
	out.Corrections = b
	if b.Provision != nil {
		out.Provisioning, out.Entry = b, b.Provision
	}
	if b.Database != nil {
		out.Database = database{b.Database}
	}
	return out
}

// reachable lists this node and the registered ones that are connected.
func (b *Backend) reachable() []string {
	out := []string{b.Peer}
	for _, peer := range b.Meta.Peers() {
		if peer != b.Peer && b.Connected(peer) {
			out = append(out, peer)
		}
	}
	return out
}

// kindError has the words of one error and is another one for errors.Is.
type kindError struct {
	error
	kind error
}

func (e kindError) Is(target error) bool { return target == e.kind }

func (e kindError) Unwrap() error { return e.error }
