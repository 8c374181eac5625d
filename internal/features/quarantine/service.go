package quarantine

import (
	"context"

	"github.com/sluice-iot/sluice/shard/device/quarantine"
	"github.com/sluice-iot/sluice/telemetry"
)

// Service lists, replays and drops the quarantined messages of all shards.
type Service struct {
	Store Store
	// Publish has the contract of publish.Ingestor.
	Publish func(p *telemetry.Publish, done func(telemetry.Result))
	// Replay reads a message by the current mappings, and reports whether any is for it.
	Replay func(*telemetry.Publish) bool
}

// Store reaches the quarantines of all shards.
type Store interface {
	Quarantined(context.Context) (map[telemetry.ShardID][]quarantine.Message, error)
	RemoveQuarantined(ctx context.Context, id telemetry.ShardID, ids ...uint64) error
}
