package v1

// Sharding answers GET /api/v1/cluster/shards.
type Sharding struct {
	Shards      int         `json:"shards" doc:"number of shards that hold devices"`
	Groups      int         `json:"groups" doc:"number of Raft groups, including merged shards that still hold rows"`
	Driver      string      `json:"driver,omitempty" example:"n0" doc:"node that coordinates and logs resizes"`
	Resize      *Resize     `json:"resize,omitempty" doc:"resize in progress"`
	Failed      string      `json:"failed,omitempty" doc:"reason the last resize was aborted"`
	PauseMillis int64       `json:"pause_ms,omitempty" doc:"how long the last resize paused publishes on the responding node"`
	Plan        *ResizePlan `json:"plan,omitempty"`
}

// Resize is a change of the number of shards.
type Resize struct {
	From     int    `json:"from"`
	To       int    `json:"to"`
	Phase    string `json:"phase" enum:"preparing,pausing,copying,switching,undoing"`
	Done     int    `json:"done,omitempty" doc:"completed steps in this phase"`
	Total    int    `json:"total,omitempty"`
	Bytes    int64  `json:"bytes,omitempty" doc:"bytes copied so far"`
	Waiting  string `json:"waiting,omitempty" doc:"reason for waiting"`
	Failures int    `json:"failures,omitempty" doc:"attempts that were rolled back"`
	Failure  string `json:"failure,omitempty" doc:"reason for the last rollback"`
	Canceled bool   `json:"canceled,omitempty"`
}

// ResizePlan is what a change would do.
type ResizePlan struct {
	To              int          `json:"to"`
	All             ShardContent `json:"all"`
	Moving          ShardContent `json:"moving" doc:"data that moves to another shard"`
	LargestNow      int          `json:"largest_now" doc:"current device count of the largest shard"`
	LargestAfter    int          `json:"largest_after"`
	Added           int          `json:"added" doc:"new Raft groups"`
	ReplicasPerNode int          `json:"replicas_per_node" doc:"highest replica count on any node after the resize"`
	Refusal         string       `json:"refusal,omitempty" doc:"reason the resize would currently be rejected"`
}

// ShardContent counts what shards hold.
type ShardContent struct {
	Devices  int `json:"devices"`
	Sessions int `json:"sessions"`
	Retained int `json:"retained"`
}

// ResizeRequest is the body of PUT /api/v1/cluster/shards.
type ResizeRequest struct {
	Shards int `json:"shards" example:"48"`
}
