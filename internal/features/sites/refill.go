package sites

import (
	"context"
	"fmt"
	"slices"

	"github.com/sluice-iot/sluice/telemetry"
)

// omitDeleted removes the deleted readings from a refill. An agent repeats its latest batches after any election, and a shard stores
// whatever arrives after a deletion, as a correction. But a refill was acknowledged before: each of its readings either preceded the
// deletion, or is stored already. That does not hold if the cluster has gone back in time since the deletion, so those are ignored.
func (s *Service) omitDeleted(ctx context.Context, b *batch) error {
	if !b.refill || s.deps.RangeDeletions == nil {
		return nil
	}
	var ids []string
	for i := range b.messages {
		if b.messages[i].Reason == "" {
			ids = append(ids, b.messages[i].Device)
		}
	}
	slices.Sort(ids)
	deleted, err := s.deps.RangeDeletions(ctx, slices.Compact(ids))
	if err != nil {
		return fmt.Errorf("look up deleted readings: %w", err)
	}
	kept := b.messages[:0]
	for _, m := range b.messages {
		before := len(m.Readings)
		m.Readings = slices.DeleteFunc(m.Readings, func(r telemetry.Reading) bool { return deleted[m.Device].Covers(r.Sensor, m.Time, 0) })
		if before == 0 || len(m.Readings)+len(m.Attributes) > 0 {
			kept = append(kept, m)
		}
	}
	b.messages = kept
	return nil
}
