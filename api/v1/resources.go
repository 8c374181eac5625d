package v1

import (
	"encoding/base64"
	"encoding/json"
	"reflect"
	"unicode/utf8"

	"github.com/danielgtaylor/huma/v2"

	"github.com/sluice-iot/sluice/api/v1/fill"
	"github.com/sluice-iot/sluice/telemetry"
)

// States of a node.
const (
	NodeAlive    = "alive"
	NodeSuspect  = "suspect"
	NodeDead     = "dead"
	NodeDraining = "draining"
)

// Roles of a replica.
const (
	RoleLeader   = "leader"
	RoleVoter    = "voter"
	RoleNonvoter = "nonvoter"
)

// Status answers GET /api/v1/status.
type Status struct {
	ClusterID          string           `json:"cluster_id" doc:"empty until the cluster is initialised"`
	Node               telemetry.NodeID `json:"node" doc:"node that served the request"`
	Version            string           `json:"version"`
	Store              string           `json:"store" example:"parquet" doc:"storage backend: parquet or postgres"`
	BatchWindowSeconds float64          `json:"batch_window_seconds,omitempty" doc:"how long readings may wait before they are written to the database"`
	RetentionSeconds   int64            `json:"database_retention_seconds,omitempty" doc:"readings older than this are deleted from the database; absent with unlimited retention or the embedded store"`
	ZoneSafe           bool             `json:"zone_safe" doc:"every shard keeps its quorum if any one zone is lost"`
	Replicas           int              `json:"replicas_wanted,omitempty" doc:"replication factor, reached once there are enough nodes"`
	Alarms             []string         `json:"alarms,omitempty" doc:"problems that need an operator's attention"`
	AlarmDetails       []Alarm          `json:"alarm_details,omitempty" doc:"the same problems with code, severity, subject and runbook"`
	Notices            []string         `json:"notices,omitempty" doc:"ongoing activity that needs no action"`
	Nodes              []Node           `json:"nodes" nullable:"false"`
	Shards             []Shard          `json:"shards" nullable:"false"`
	Moves              []Move           `json:"moves,omitempty" doc:"replica moves in progress"`

	FeatureLevel uint32   `json:"feature_level,omitempty" doc:"feature level of the cluster; only nodes that support it can join"`
	Upgrade      *Upgrade `json:"upgrade,omitempty" doc:"present while an upgrade is in progress or waiting to be finished"`

	Headroom *Headroom `json:"headroom,omitempty" doc:"lowest headroom of the nodes that report one"`

	Tolerance Tolerance `json:"tolerance,omitempty" enum:"zone,node,none,stopped" doc:"largest further loss that writes survive, counting only the replicas that work now; stopped if a shard has no quorum"`
	Storage   *Storage  `json:"storage,omitempty" doc:"absent until the cluster is initialised"`
}

// Move is a replica of a shard on its way.
type Move struct {
	Shard telemetry.ShardID `json:"shard"`
	From  telemetry.NodeID  `json:"from" doc:"empty when a replica is added"`
	To    telemetry.NodeID  `json:"to" doc:"empty when a replica is removed"`
}

// Node is one member of the cluster.
type Node struct {
	ID    telemetry.NodeID `json:"id" example:"n0"`
	Zone  telemetry.Zone   `json:"zone" example:"a"`
	State string           `json:"state" enum:"alive,suspect,dead,draining"`
	MQTT  string           `json:"mqtt" example:"127.0.0.1:1883"`
	HTTP  string           `json:"http" example:"127.0.0.1:8080"`

	Version string  `json:"version,omitempty" example:"1.0.0" doc:"Sluice version; absent if not reported"`
	Lag     *uint64 `json:"lag,omitempty" doc:"committed log entries that the node's replicas have not applied; absent if not reported"`
	// FeatureLevel is the cluster's once an upgrade is finished.
	FeatureLevel uint32 `json:"feature_level,omitempty" doc:"highest feature level the node supports; absent if not reported"`
	// Backlog is nil when the node did not say.
	Backlog *fill.State `json:"backlog,omitempty" doc:"unflushed data and its disk usage"`
	// Starting goes with replicas that do not run yet, although nothing is wrong.
	Starting bool     `json:"starting,omitempty" doc:"the node joined or started less than a minute ago"`
	Damages  []Damage `json:"damages,omitempty" doc:"latest 32 cases of disk corruption found since the node started, including repaired ones"`

	Headroom *Headroom `json:"headroom,omitempty" doc:"absent if not reported, as in the first seconds after a start"`

	Resources *NodeResources `json:"resources,omitempty" doc:"absent if not reported"`
}

// Damage is rot that a node has found on its disk.
type Damage struct {
	Time Time   `json:"time" doc:"time of detection"`
	Kind string `json:"kind" enum:"log,snapshot,segment"`
	What string `json:"what" doc:"affected file and type of corruption"`
}

// Shard is one raft group as its leader sees it.
type Shard struct {
	ID             telemetry.ShardID `json:"id"`
	Leader         telemetry.NodeID  `json:"leader" doc:"empty if the shard has no leader"`
	Replicas       []Replica         `json:"replicas" nullable:"false"`
	Committed      uint64            `json:"committed" doc:"raft index"`
	Applied        uint64            `json:"applied" doc:"raft index"`
	Flushed        uint64            `json:"flushed" doc:"raft index"`
	Durable        uint64            `json:"durable,omitempty" doc:"raft index up to which all rows are in the store, including late ones"`
	BacklogBytes   int64             `json:"backlog_bytes" doc:"log bytes not yet flushed"`
	WithoutDevices bool              `json:"without_devices,omitempty" doc:"the shard was merged into others and only holds rows, or has not been assigned devices yet"`
	Lost           string            `json:"lost,omitempty" doc:"data missing from both the database and the log; flushing is paused until it is restored or the loss is accepted"`
}

// Replica is one copy of a shard.
type Replica struct {
	Node telemetry.NodeID `json:"node"`
	Zone telemetry.Zone   `json:"zone"`
	Role string           `json:"role" enum:"leader,voter,nonvoter"`
	// Incarnation is 1 until the replica has begun anew; 0 where it has not answered.
	Incarnation uint32 `json:"incarnation,omitempty"`
}

// LedgerCounts are messages (one telemetry object each):
// Received = Refused + Quarantined + Duplicate + Applied and Applied = Flushed + Pending.
type LedgerCounts struct {
	Received    uint64 `json:"received"`
	Refused     uint64 `json:"refused"`
	Quarantined uint64 `json:"quarantined"`
	Duplicate   uint64 `json:"duplicate"`
	Applied     uint64 `json:"applied"`
	Flushed     uint64 `json:"flushed"`
	Pending     uint64 `json:"pending"`
	// Repeats are readings, not messages: those of applied messages that were left out, because
	// an equal one is stored. What was sent again long after is found when it is flushed.
	Repeats uint64 `json:"repeats"`
}

// Add adds the counts of d.
func (c *LedgerCounts) Add(d LedgerCounts) {
	c.Received += d.Received
	c.Refused += d.Refused
	c.Quarantined += d.Quarantined
	c.Duplicate += d.Duplicate
	c.Applied += d.Applied
	c.Flushed += d.Flushed
	c.Pending += d.Pending
	c.Repeats += d.Repeats
}

// ShardLedger is one shard's part of the ledger.
type ShardLedger struct {
	ID telemetry.ShardID `json:"id"`
	LedgerCounts
}

// Ledger answers GET /api/v1/ledger. Refused is kept per node, so that the
// totals may hold more of it (and of Received) than the shards together.
type Ledger struct {
	Totals LedgerCounts  `json:"totals"`
	Shards []ShardLedger `json:"shards" nullable:"false"`
}

// InitRequest is the body of POST /api/v1/cluster/init.
type InitRequest struct {
	Shards   uint32             `json:"shards" example:"24" doc:"PUT /api/v1/cluster/shards changes it later"`
	Replicas int                `json:"replicas,omitempty" doc:"replication factor; 0 means 3. A smaller cluster adds replicas as it grows"`
	Nodes    []telemetry.NodeID `json:"nodes,omitempty" doc:"initial members; default: all live nodes"`
}

// ReplicasRequest is the body of PUT /api/v1/cluster/replicas.
type ReplicasRequest struct {
	Replicas int  `json:"replicas" example:"3" doc:"replication factor, 1 to 7; odd numbers give the best fault tolerance for their cost"`
	Force    bool `json:"force,omitempty" doc:"proceed even if fault tolerance is reduced or another change is in progress"`
}

// Reading is one stored value. A text state has Text, and its Value is NaN (null in JSON).
type Reading struct {
	Time    Time              `json:"time"`
	Sensor  string            `json:"sensor" example:"temperature"`
	Value   Float             `json:"value" example:"21.52"`
	Score   float32           `json:"score" example:"0.13"`
	Quality telemetry.Quality `json:"quality,omitempty" doc:"bit set: 1 receive time used, 2 future timestamp, 4 detector warming up, 8 boolean, 16 bad quality, 32 text, 64 device clock not set, 128 imported while the feed had consumers"`

	Text   *string          `json:"text,omitempty" doc:"text state; value is null"`
	Status telemetry.Status `json:"status,omitempty" enum:"bad,stale,uncertain,invalid" doc:"quality reported by the source, or with include=bad invalid for a number that its declaration excludes; absent if good"`

	Condition string `json:"condition,omitempty" enum:"invalid,absent,overdue" doc:"only in latest values: why the value is not in force. It is outside its declared range, null or an error code has followed it, or it is older than three declared intervals"`
	Unit      string `json:"unit,omitempty" doc:"only in latest values: the declared unit"`
}

// Device is what the cluster knows of a device. A list of devices leaves Latest,
// States, Outputs and Anomalies out.
type Device struct {
	ID         string            `json:"id"`
	FirstSeen  Time              `json:"first_seen"`
	LastSeen   Time              `json:"last_seen"`
	Attributes map[string]string `json:"attributes,omitempty"`
	Latest     []Reading         `json:"latest,omitempty" doc:"the last reading of each sensor by device time, sorted by sensor"`
	States     []Reading         `json:"states,omitempty" doc:"the same for sensors whose last good reading is a text; these are not in latest"`
	Outputs    []string          `json:"outputs,omitempty" doc:"the sensors in latest that are outputs of trained models"`
	Anomalies  []Anomaly         `json:"anomalies,omitempty" doc:"open anomalies"`
	// MaintenanceUntil is absent when none is under way.
	MaintenanceUntil *Time   `json:"maintenance_until,omitempty" doc:"anomalies are suppressed until this time"`
	Health           *Health `json:"health,omitempty"`
}

// Quarantined is one message that could not be taken as telemetry.
type Quarantined struct {
	ID       string
	Device   string // the topic's device, "" when there is none
	Topic    string // "" over HTTP
	Received Time
	Reason   string
	Payload  []byte
}

// quarantinedJSON is the wire form: payload as text where it is UTF-8.
type quarantinedJSON struct {
	ID       string `json:"id"`
	Device   string `json:"device_id"`
	Topic    string `json:"topic"`
	Received Time   `json:"received"`
	Reason   string `json:"reason"`
	Payload  string `json:"payload" doc:"original payload; base64 if not UTF-8"`
	Encoding string `json:"payload_encoding,omitempty" enum:"base64" doc:"present when payload is base64"`
}

// MarshalJSON writes the payload as text, or as base64 when it is not UTF-8.
func (q Quarantined) MarshalJSON() ([]byte, error) {
	w := quarantinedJSON{ID: q.ID, Device: q.Device, Topic: q.Topic, Received: q.Received, Reason: q.Reason}
	w.Payload, w.Encoding = textOrBase64(q.Payload)
	return json.Marshal(&w)
}

func textOrBase64(b []byte) (text, encoding string) {
	if utf8.Valid(b) {
		return string(b), ""
	}
	return base64.StdEncoding.EncodeToString(b), "base64"
}

// UnmarshalJSON reads what MarshalJSON writes.
func (q *Quarantined) UnmarshalJSON(b []byte) error {
	var w quarantinedJSON
	if err := json.Unmarshal(b, &w); err != nil {
		return err
	}
	payload := []byte(w.Payload)
	if w.Encoding == "base64" {
		var err error
		if payload, err = base64.StdEncoding.DecodeString(w.Payload); err != nil {
			return err
		}
	}
	*q = Quarantined{ID: w.ID, Device: w.Device, Topic: w.Topic, Received: w.Received, Reason: w.Reason, Payload: payload}
	return nil
}

// Schema describes the wire form in the OpenAPI document.
func (Quarantined) Schema(r huma.Registry) *huma.Schema {
	return huma.SchemaFromType(r, reflect.TypeFor[quarantinedJSON]())
}

// ReadingList answers GET /api/v1/devices/{id}/readings.
type ReadingList struct {
	Readings []Reading `json:"readings" nullable:"false"`
	Next     string    `json:"next,omitempty" doc:"cursor for the next page; absent on the last page"`
}

// DeviceList answers GET /api/v1/devices.
type DeviceList struct {
	Devices []Device `json:"devices" nullable:"false"`
	Next    string   `json:"next,omitempty" doc:"cursor for the next page; absent on the last page"`
}

// QuarantineList answers GET /api/v1/quarantine, newest first.
type QuarantineList struct {
	Quarantine []Quarantined `json:"quarantine" nullable:"false"`
	Next       string        `json:"next,omitempty" doc:"cursor for the next page; absent on the last page"`
}
