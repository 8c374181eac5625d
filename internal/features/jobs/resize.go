package jobs

import (
	"context"
	"fmt"

	"github.com/sluice-iot/sluice/internal/features/jobs/state/catalog"
)

// TellAll brings every shard to what the records of jobs say, and decides nothing. That comes before executions change
// their shard: one that gets a job from another is not told of its targets again.
func (s *Service) TellAll(ctx context.Context) error {
	records, err := s.records(ctx, &catalog.Selection{Awake: s.now().UnixMicro()})
	if err != nil {
		return err
	}
	all, err := s.tallies(ctx, records...)
	if err != nil {
		return err
	}
	for _, r := range records {
		if err := s.tell(ctx, r, all[r.number]); err != nil {
			return fmt.Errorf("job %s: %w", r.Spec.ID, err)
		}
	}
	return nil
}
