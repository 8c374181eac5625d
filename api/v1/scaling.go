package v1

import (
	"github.com/sluice-iot/sluice/telemetry"
)

// RebalanceQuery is what a plan supposes; the zero value is the cluster as it is.
type RebalanceQuery struct {
	Add      []telemetry.Zone   // a new node in each
	Remove   []telemetry.NodeID // nodes that leave
	Replicas int                // copies of each shard; 0: as they are
}

// Rebalance answers GET /api/v1/cluster/rebalance.
type Rebalance struct {
	Node     telemetry.NodeID   `json:"node" doc:"node that served the request"`
	Moves    []PlannedMove      `json:"moves" nullable:"false"`
	Bytes    int64              `json:"bytes" doc:"total size of all moves"`
	Leaders  int                `json:"leaders" doc:"shards whose leader will change"`
	Nodes    []NodeLoad         `json:"nodes" nullable:"false"`
	Joining  []telemetry.NodeID `json:"joining,omitempty" doc:"running nodes that are not registered yet"`
	ZoneSafe bool               `json:"zone_safe" doc:"afterwards"`
	Paused   bool               `json:"paused,omitempty" doc:"an operator has paused replica moves"`
	Refusal  string             `json:"refusal,omitempty" doc:"reason the proposed change would currently be rejected"`
}

// PlannedMove is a move that is under way or still to come.
type PlannedMove struct {
	Move
	Bytes int64  `json:"bytes" doc:"estimated bytes to copy: snapshot, subsequent log and embedded store files"`
	State string `json:"state" enum:"moving,planned,waiting"`
	Why   string `json:"why,omitempty" doc:"reason for waiting"`
}

// States of a PlannedMove.
const (
	MoveMoving  = "moving"
	MovePlanned = "planned"
	MoveWaiting = "waiting"
)

// NodeLoad is what a node carries now, and after all moves.
type NodeLoad struct {
	ID        telemetry.NodeID `json:"id"`
	Zone      telemetry.Zone   `json:"zone"`
	State     string           `json:"state" enum:"alive,draining,away,new" doc:"new marks a node proposed in the request"`
	Now       Share            `json:"now"`
	After     Share            `json:"after"`
	Clients   *int             `json:"clients,omitempty" doc:"MQTT connections; absent if not reported"`
	FreeBytes int64            `json:"free_bytes,omitempty" doc:"free disk space for the data directory; absent if unknown"`
}

// Share is a node's part of the shards.
type Share struct {
	Replicas int   `json:"replicas"`
	Leaders  int   `json:"leaders"`
	Bytes    int64 `json:"bytes"`
}

// LeaveRequest is the body of POST /api/v1/cluster/leave.
type LeaveRequest struct {
	Nodes []telemetry.NodeID `json:"nodes" minItems:"1" nullable:"false"`
}

// Shed answers POST /api/v1/nodes/{id}/shed.
type Shed struct {
	Clients int `json:"clients" doc:"number of clients disconnected"`
}

// ShedMax bounds the clients that one request disconnects: they come back at once.
const ShedMax = 10_000

// Change is something that takes long, and that other changes may have to wait for.
type Change struct {
	Kind  string `json:"kind" enum:"move,leave,pause,upgrade,reshard,backup,restore"`
	What  string `json:"what"`
	Since *Time  `json:"since,omitempty"`
	Until *Time  `json:"until,omitempty" doc:"expiry time, unless renewed"`
}

// ChangeList answers GET /api/v1/cluster/changes.
type ChangeList struct {
	Changes []Change `json:"changes" nullable:"false"`
}

// ChangeRequest has the parameters of PUT /api/v1/cluster/changes/{name}.
type ChangeRequest struct {
	ID   string // of its owner, who renews it with the same
	What string
	For  string // a length of time
}
