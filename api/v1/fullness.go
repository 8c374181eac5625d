package v1

import "slices"

// Tolerance is the largest further loss after which all shards would still accept writes.
type Tolerance string

// The tolerances, from the best to the worst.
const (
	ToleratesZone    Tolerance = "zone"    // any one zone
	ToleratesNode    Tolerance = "node"    // any one node, but not every zone
	ToleratesNothing Tolerance = "none"    // the loss of one node can stop writes
	WritesStopped    Tolerance = "stopped" // a shard has no quorum
)

// NodeResources is the disk space and memory of a node.
type NodeResources struct {
	DiskBytes     int64 `json:"disk_bytes,omitempty" doc:"size of the file system of node.data; absent if unknown"`
	DiskFreeBytes int64 `json:"disk_free_bytes"`
	MemoryBytes   int64 `json:"memory_bytes" doc:"memory in use, excluding garbage"`
	MemoryLimit   int64 `json:"memory_limit_bytes,omitempty" doc:"absent if unknown"`
	StoredBytes   int64 `json:"stored_bytes,omitempty" doc:"size of the Parquet files on this node"`
}

// DiskShare returns the share of the disk that is in use, or 0 if that is unknown.
func (r *NodeResources) DiskShare() float64 {
	if r.DiskBytes <= 0 {
		return 0
	}
	return 1 - float64(r.DiskFreeBytes)/float64(r.DiskBytes)
}

// MemoryShare returns the share of the memory limit that is in use, or 0 without a limit.
func (r *NodeResources) MemoryShare() float64 {
	if r.MemoryLimit <= 0 {
		return 0
	}
	return float64(r.MemoryBytes) / float64(r.MemoryLimit)
}

// Storage is the size and the retention of the stored data.
type Storage struct {
	Bytes          *int64 `json:"bytes,omitempty" doc:"size of the database, or of the Parquet files on all nodes that answered, including replicas; excludes the tier; absent if unknown"`
	Retention      string `json:"retention" example:"30d" doc:"store.retention: a duration, or forever"`
	RetentionRules int    `json:"retention_rules,omitempty" doc:"number of retention rules, which can expire readings earlier"`
}

// SurvivesZoneLoss reports whether writes would continue if a zone were lost now.
func (s *Status) SurvivesZoneLoss() bool { return s.Tolerance == ToleratesZone }

// WriteRisk says which further loss would stop writes. It is empty if none would, if the tolerance is unknown, and for an intact
// cluster that is too small to be zone safe, which has an alarm instead.
func (s *Status) WriteRisk() string {
	switch {
	case s.Tolerance == WritesStopped:
		return "writes have stopped for the shards without a quorum"
	case !s.ZoneSafe && !s.hasNodeDown():
		return ""
	case s.Tolerance == ToleratesNothing:
		return "another loss stops writes: some shards have no working replica to spare"
	case s.Tolerance == ToleratesNode:
		return "the loss of a zone would now stop writes, but that of one node would not"
	}
	return ""
}

func (s *Status) hasNodeDown() bool {
	return slices.ContainsFunc(s.Nodes, func(n Node) bool { return n.State == NodeDead || n.State == NodeSuspect })
}
