package host

import (
	"github.com/sluice-iot/sluice/api/v1/transfer"
	"github.com/sluice-iot/sluice/store"
)

// SnapshotHead is the head of the one item that a cluster sends for a snapshot.
type SnapshotHead struct {
	transfer.Position
	Mark     *transfer.Mark  `json:"mark,omitempty"`     // of its last entry
	Deleted  uint64          `json:"deleted,omitempty"`  // see transfer.Log
	Segments []store.Segment `json:"segments,omitempty"` // of the embedded store, up to Durable at least
}
