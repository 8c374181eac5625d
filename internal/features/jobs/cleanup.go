package jobs

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	jobstate "github.com/sluice-iot/sluice/internal/features/jobs/state"
	"github.com/sluice-iot/sluice/internal/features/jobs/state/catalog"
	"github.com/sluice-iot/sluice/shard/device"
)

var errNoMemory = fmt.Errorf("no new jobs: %w: remove old ones with sluice job prune", device.ErrNoMemory)

// rollbacksMax jobs may take back one update regardless of memory: one for each version that its devices had before.
const rollbacksMax = 64

// writeNew makes a record, unless memory is short and the job can wait.
func (s *Service) writeNew(ctx context.Context, r *record, p *catalog.Put) (catalog.Outcome, error) {
	out, err := s.write(ctx, r, p)
	if err != nil || !out.NoMemory {
		return out, err
	}
	if urgent, err := s.rollsBack(ctx, r); err != nil || !urgent {
		return out, err
	}
	p.Urgent = true
	return s.write(ctx, r, p)
}

// rollsBack reports whether a new job takes back an update.
func (s *Service) rollsBack(ctx context.Context, r *record) (bool, error) {
	after := r.Spec.After
	if after == nil || after.Failed {
		return false, nil
	}
	update, err := s.read(ctx, after.Job)
	if err != nil || update.Spec.Confirm == nil || update.Spec.After != nil {
		return false, err
	}
	all, err := s.records(ctx, &catalog.Selection{Limit: catalog.RecordsMax})
	others := slices.DeleteFunc(all, func(x *record) bool { return x == nil || x.Spec.After == nil || x.Spec.After.Job != after.Job })
	return len(others) < rollbacksMax, err
}

// EndWaiting cancels the executions that devices have not started within a time of being queued, and returns their number. It
// skips continuous jobs, which would not offer them again, and jobs that are on hold, paused or resumed within that time.
func (s *Service) EndWaiting(ctx context.Context, limit time.Duration) (ended int, _ error) {
	before := s.now().Add(-limit).UnixMicro()
	records, err := s.records(ctx, &catalog.Selection{Awake: s.now().UnixMicro()})
	if err != nil {
		return 0, err
	}
	var errs []error
	for _, r := range records {
		if r.Ended != 0 || r.Spec.Continuous || r.Paused || r.withheld || max(r.Created, r.Resumed) >= before {
			continue
		}
		for more := true; more; {
			n, err := s.endOverdue(ctx, r, jobstate.Overdue{Number: r.number, Before: before})
			if err != nil {
				errs = append(errs, fmt.Errorf("job %s: %w", r.Spec.ID, err))
			}
			ended += n
			more = n > 0 && err == nil
		}
	}
	return ended, errors.Join(errs...)
}

func (s *Service) endOverdue(ctx context.Context, r *record, overdue jobstate.Overdue) (ended int, _ error) {
	found, err := askAll[string](ctx, s, overdue.Question(), r)
	if err != nil {
		return 0, err
	}
	for shard, all := range found {
		for ids := range slices.Chunk(all, jobstate.ReviewMax) {
			request := jobstate.EndOverdue{Overdue: overdue, Devices: ids}
			n, err := decode[int](s.callInTurn(ctx, shard, request.Request()))
			if err != nil {
				return ended, err
			}
			ended += n
		}
	}
	return ended, nil
}
