package server

import (
	"context"
	"strings"

	"github.com/prometheus/client_golang/prometheus"

	v1 "github.com/sluice-iot/sluice/api/v1"
	"github.com/sluice-iot/sluice/internal/features/audit"
	"github.com/sluice-iot/sluice/shard/device/quarantine"
	"github.com/sluice-iot/sluice/shard/device/sensor"
	"github.com/sluice-iot/sluice/shard/query/aggregate"
	"github.com/sluice-iot/sluice/shard/query/export"
	"github.com/sluice-iot/sluice/shard/query/promql/engine"
	"github.com/sluice-iot/sluice/store"
	"github.com/sluice-iot/sluice/telemetry"
	"github.com/sluice-iot/sluice/telemetry/devicetag"
)

// Backend is what the server asks. All parts are cluster-wide: the
// implementation finds the leaders of shards and asks other nodes. A part
// is required unless its comment allows nil. All methods are called from many goroutines.
type Backend struct {
	Ingest      Ingestor
	Cluster     Cluster
	Reader      Reader
	Attributes  Attributes
	Shadows     Shadows     // nil: there are none
	Logins      Logins      // nil: as Credentials
	Credentials Credentials // nil: devices have none
	Quarantine  Quarantine
	Events      Events
	Database    Database // nil with the embedded store
	Losses      Losses   // nil: there are none
	Watch       Watch
	Guard       Guard               // nil: everybody may do everything
	Tokens      Tokens              // nil: there are none
	Authority   Authority           // nil: as Tokens
	Clients     Clients             // nil: there is no broker
	Retained    Retained            // the same
	Commands    Commands            // nil: there are none
	Mappings    Mappings            // nil: there are no rules
	Policies    Policies            // nil: there is no broker
	Logs        Logs                // nil: the level of the log stays as it is
	Audit       *audit.Log          // nil: nothing is recorded
	AuditLog    AuditLog            // nil: as Audit
	Topics      Topics              // nil: there is no broker
	Gatherer    prometheus.Gatherer // what /metrics shows; nil is prometheus.DefaultGatherer

	Probes   Probes   // nil: Cluster.Ready answers them all
	Scaling  Scaling  // nil: nothing is planned or forced
	Upgrades Upgrades // nil: the feature level stays as it is

	Memberships Memberships // nil refuses callers that are limited to groups
	Security    Security    // nil omits /api/v1/security
	Holds       Holds       // nil omits /api/v1/cluster/hold

	Configuration Configuration // nil omits /api/v1/cluster/configuration

	Cleanup Cleanup // nil omits /api/v1/usage and /api/v1/sessions/prune

	Messages  Messages            // nil omits /api/v1/messages
	Listeners func() v1.Listeners // addresses for devices; nil omits /api/v1/devices/{id}/connection

	Fleet Fleet // nil: devices have no groups, states and health

	// Sites manages edge sites; nil omits their routes.
	Sites Sites
	// Provisioning and Entry are for devices without credentials; nil: as Credentials.
	Provisioning Provisioning
	Entry        Entry

	Connectors Connectors // nil: there are no sinks and sources
	Models     Models     // nil: there are no trained models
	Peers      Peers      // nil: devices are not compared

	Resizer Resizer // nil: the number of shards stays
	Pause   Pause   // the same

	Feed    Feed // nil: there is none
	Exports export.Cluster

	Jobs     Jobs     // nil: there are none
	Firmware Firmware // nil: there is none
	Rollouts Rollouts // the same
	HawkBit  HawkBit  // the same

	Downloads Downloads // nil: links that are bound to a device are refused

	Backups Backups // nil: there are none
	Traces  Traces  // the same

	Dashboards Dashboards // nil: there are none
	Settings   Settings   // nil omits /api/v1/settings

	Alerts Alerts

	Live     Meter    // nil: nothing is measured
	Findings Findings // nil: other programs have no say

	PromQL        engine.Cluster // nil: the Prometheus API is not available
	Notifications Notifications  // nil: there are no receivers or silences

	Buckets aggregate.Cluster

	Corrections Corrections // nil: readings cannot be deleted by range
	Migration   Migration   // nil: the store cannot be migrated
	Retention   Retention   // nil: there are no retention rules

	DeviceTags DeviceTags         // nil: the device tags cannot be changed
	TagTracker *devicetag.Tracker // applies the device tags on this node; may be nil
	Sensors    *sensor.Registry   // may be nil
	Diagnoses  Diagnoses          // may be nil
}

// Ingestor takes messages into the log.
type Ingestor interface {
	// Publish submits the payload of one line. done is called exactly once, from
	// any goroutine, possibly before Publish returns, and never blocks. The
	// Ingestor owns p and its Payload until then. Publish may wait while the way
	// into the log is full (that is the back-pressure), but an outcome that
	// stays open is reported as Unknown after the commit timeout.
	//
	// Client is the Idempotency-Key with the line's high bits appended, and
	// PacketID its low 16 bits, so that equal lines of one request differ; Dup
	// is set whenever a key was given. p may have Decoded instead of a Payload.
	Publish(p *telemetry.Publish, done func(telemetry.Result))
	// PublishUnannounced has the contract of Publish, but gives the message to no subscriber.
	PublishUnannounced(p *telemetry.Publish, done func(telemetry.Result))
}

// Cluster tells how the cluster is and carries out the operator's acts.
type Cluster interface {
	// ClusterID is "" until the cluster is initialised, and does not change after.
	ClusterID() string
	// Status describes nodes and shards as this node knows them. It answers
	// without a quorum too: what is not known is left empty.
	Status(ctx context.Context) (v1.Status, error)
	// Ledger adds up all shards. An UnavailableError says that one did not answer.
	Ledger(ctx context.Context) (v1.Ledger, error)
	// Ready is nil when every shard this node can see has a leader and the node
	// can take publishes; otherwise its text says what is missing.
	Ready(ctx context.Context) error
	// Init bootstraps the cluster, once in its life; ErrConflict afterwards,
	// ErrInvalid for a request that cannot be carried out.
	Init(ctx context.Context, req v1.InitRequest) error
	// SetReplicas changes how many copies of every shard are wanted, and returns when that
	// is recorded; the copies follow. ErrInvalid for a number out of range.
	SetReplicas(ctx context.Context, replicas int) error
	// Drain begins to move leaders, and replicas where the other nodes can take
	// them, off a node, and returns when that is recorded; ErrNotFound for a node
	// that is not registered.
	Drain(ctx context.Context, node telemetry.NodeID) error
	// EndDrain lets a node be used again, and returns when that is recorded; nothing
	// for a node that is not draining. ErrNotFound as above.
	EndDrain(ctx context.Context, node telemetry.NodeID) error
	// Evict removes a node for ever and returns when that is recorded; ErrNotFound
	// as above, ErrConflict for one that is alive and holds replicas.
	Evict(ctx context.Context, node telemetry.NodeID) error
}

// Reader answers questions about devices, flushed and unflushed rows as one.
// Every method returns an UnavailableError rather than a partial answer.
type Reader interface {
	// Readings answers in the order of q.Compare, at most q.Limit (up to
	// ReadingsLimitMax + 1). Equal points come once. A device that never
	// published gives ErrNotFound or no points.
	Readings(ctx context.Context, q store.Query) ([]store.Point, error)
	// Buckets is Readings in buckets, in ascending order of store.Bucket.
	Buckets(ctx context.Context, q store.Aggregate) ([]store.Bucket, error)
	// Await returns when what is asked after it holds acknowledged writes: those
	// that concern a device, or all when device is "". ErrConflict for a write
	// that this cluster does not have.
	Await(ctx context.Context, device string, writes []telemetry.Write) error
	// Devices lists devices in ascending byte order of their ids, see DeviceQuery.
	// Anomalies may be left empty, and Latest unless it is asked for.
	Devices(ctx context.Context, q DeviceQuery) ([]v1.Device, error)
	// Device describes one device in full; ErrNotFound when it is not known.
	Device(ctx context.Context, id string) (v1.Device, error)
	// SortedDevices returns devices with their positions, one of which q.After can be. An unknown order is ErrInvalid.
	SortedDevices(ctx context.Context, q DeviceQuery, order string) (devices []v1.Device, positions []string, err error)
}

// DeviceQuery selects devices.
type DeviceQuery struct {
	After string // resume behind this id; "" is the start
	Limit int    // > 0
	Where string // an expression of shard/device/filter that parses; "" is all
	Now   int64  // microseconds, what times before now in Where refer to

	Search     string // words that they have as well, see filter.Search
	Registered bool   // with those that have nothing but credentials

	Latest bool     // with their latest readings
	IDs    []string // those of these devices that are known, in place of all that the others select

	Silent bool // only the active devices that are silent at Now
}

// Position is a place in a list ordered newest first: by time, then by id, both
// descending. Anomalies are ordered by Opened, quarantine by Received.
type Position struct {
	Time int64 // microseconds
	ID   string
}

// Before reports whether p comes earlier than q in a list, newest first.
func (p Position) Before(q Position) bool {
	return p.Time > q.Time || p.Time == q.Time && p.ID > q.ID
}

// Quarantine lists and settles what could not be parsed.
type Quarantine interface {
	// Quarantined answers newest first, see QuarantineQuery.
	Quarantined(ctx context.Context, q QuarantineQuery) ([]v1.Quarantined, error)
	// ReplayQuarantine publishes a quarantined message again, with payload in
	// place of its own unless payload is nil. It leaves the quarantine only when
	// the result holds no quarantined, refused or unknown message.
	// ErrNotFound when there is no such message.
	ReplayQuarantine(ctx context.Context, id string, payload []byte) (telemetry.Result, error)
	// DropQuarantine removes a message for good; ErrNotFound as above.
	DropQuarantine(ctx context.Context, id string) error
	// ReplayQuarantined replays up to q.Limit messages, oldest first, beginning after q.After. next is nil if none remains.
	// After an error, the messages that may not have been stored are still in quarantine.
	ReplayQuarantined(ctx context.Context, q QuarantineQuery) (result v1.QuarantineReplay, next *Position, err error)
}

// QuarantineQuery selects quarantined messages by receipt, newest first.
type QuarantineQuery struct {
	ID     string // "" is every message
	Device string // "" is every device
	From   int64  // microseconds, inclusive; math.MinInt64 is open
	To     int64  // microseconds, exclusive; math.MaxInt64 is open
	Limit  int    // > 0
	After  *Position

	Reason  string // a part of the reason; "" is every reason
	Waiting bool   // only messages that wait for a permission, a mapping or memory
}

// Matches reports whether a quarantined message belongs to the answer.
func (q *QuarantineQuery) Matches(m *v1.Quarantined) bool {
	if !strings.Contains(m.Reason, q.Reason) || q.Waiting && !quarantine.IsWaitingOn(m.Topic, m.Reason) {
		return false
	}
	return (q.ID == "" || q.ID == m.ID) && (q.Device == "" || q.Device == m.Device) && int64(m.Received) >= q.From && int64(m.Received) < q.To &&
		(q.After == nil || q.After.Before(Position{Time: int64(m.Received), ID: m.ID}))
}

// Events is the live feed of anomalies of the whole cluster. Hub implements it.
type Events interface {
	// Subscribe delivers what follows the event with the id after, "" is from
	// now on. When after is too old or came from another node, an EventGap comes
	// first and then everything still remembered: a repeat is possible, a
	// silent skip is not. The implementation never waits for a subscriber: it
	// closes the channel of one that has fallen behind. cancel is idempotent
	// and must be called.
	Subscribe(after string) (events <-chan Event, cancel func())
}

// Event is one change of an anomaly. ID is for Last-Event-ID and belongs to the
// node that sends it.
type Event struct {
	ID      string
	Kind    v1.EventKind
	Anomaly telemetry.Anomaly // zero for EventGap
}
