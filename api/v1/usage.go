package v1

import "github.com/sluice-iot/sluice/telemetry"

// Usage is what fills the memory and the disks of the nodes.
type Usage struct {
	Nodes   []NodeUsage        `json:"nodes"`
	Missing []telemetry.NodeID `json:"missing,omitempty" doc:"nodes that did not answer"`
}

// NodeUsage is the usage of one node. Each list has the largest kind first.
type NodeUsage struct {
	Node        telemetry.NodeID `json:"node"`
	MemoryBytes int64            `json:"memory_bytes" doc:"memory in use, excluding garbage"`
	MemoryLimit int64            `json:"memory_limit_bytes" doc:"0 if unknown"`
	DiskBytes   int64            `json:"disk_bytes" doc:"size of the files in the data directory"`
	Memory      []KindUsage      `json:"memory" doc:"estimates for the replicas on this node"`
	Disk        []KindUsage      `json:"disk"`
}

// KindUsage is the size of one kind of state.
type KindUsage struct {
	Kind    string      `json:"kind"`
	Bytes   int64       `json:"bytes"`
	Entries int64       `json:"entries,omitempty" doc:"such as devices, executions, messages or files"`
	Largest *OwnerUsage `json:"largest,omitempty" doc:"absent for state that has no owner but the cluster"`
	Ends    string      `json:"ends,omitempty" doc:"when the entries end"`
}

// OwnerUsage is the part of one owner.
type OwnerUsage struct {
	Type  string `json:"type" doc:"such as device, client, job or shard"`
	Name  string `json:"name"`
	Bytes int64  `json:"bytes"`
}

// PruneSessions selects persistent sessions of offline clients. All conditions must hold, and at least one must be given.
type PruneSessions struct {
	Prefix     string `json:"prefix,omitempty" doc:"client id prefix"`
	Contains   string `json:"contains,omitempty" doc:"client id substring"`
	OfflineFor string `json:"offline_for,omitempty" doc:"least time since the client was connected, such as 2d; 0s selects all"`
	Confirm    bool   `json:"confirm,omitempty" doc:"end the sessions; otherwise they are only counted"`
	After      string `json:"after,omitempty" doc:"next of the previous response"`
}

// PrunedSessions describes the sessions that were ended, or would be.
type PrunedSessions struct {
	Sessions int      `json:"sessions"`
	Queued   int      `json:"queued" doc:"messages in their queues"`
	Examples []string `json:"examples" doc:"the first client ids"`
	Next     string   `json:"next,omitempty" doc:"repeat the request with this as after, until it is absent"`
}
