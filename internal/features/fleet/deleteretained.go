package fleet

import (
	"context"
	"fmt"
	"time"

	"github.com/sluice-iot/sluice/internal/features/clients"
	"github.com/sluice-iot/sluice/internal/lib/clock"
	"github.com/sluice-iot/sluice/shard/device/session"
	"github.com/sluice-iot/sluice/telemetry"
)

// retainedPageBytes bounds the messages in memory while a device's are searched for.
const retainedPageBytes = 1 << 20

// clearRetainedReadings removes the retained messages on mapped and gateway topics that have telemetry of a device.
// They may be in any shard. The device's own shard clears those under devices/ID/.
func (b *Service) clearRetainedReadings(ctx context.Context, id string) error {
	if b.SearchMapped == nil {
		return nil
	}
	search, now := b.SearchMapped(id), clock.Micros(time.Now())
	for _, filter := range search.Filters {
		for cursor := (session.Cursor{Filter: filter, Bytes: retainedPageBytes}); !cursor.Done(); {
			found, err := b.Shards.Retained(ctx, &cursor)
			if err != nil {
				return fmt.Errorf("list %s: %w", filter, err)
			}
			for _, m := range found {
				if !search.Matches(telemetry.Publish{Client: m.Origin, Topic: m.Topic, Payload: m.Payload, Received: now}) {
					continue
				}
				if _, _, err := b.Broker.ClearRetained(ctx, clients.RetainedQuery{Filter: m.Topic, Limit: 1}); err != nil {
					return fmt.Errorf("clear %s: %w", m.Topic, err)
				}
			}
		}
	}
	return nil
}
