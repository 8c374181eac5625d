package query

import (
	"context"
	"fmt"
	"maps"

	"github.com/sluice-iot/sluice/shard/machine"
	"github.com/sluice-iot/sluice/store"
	"github.com/sluice-iot/sluice/store/scan"
	"github.com/sluice-iot/sluice/telemetry"
)

// Scan implements scan.Source.
func (r *Reader) Scan(ctx context.Context, request *scan.Request, visit func(*scan.Slice) error) error {
	s := r.newScan(request)
	s.moved = r.machine.EarlierOf(request.Devices)
	return s.run(ctx, visit)
}

// shardScan is one call of Scan.
type shardScan struct {
	*Reader
	request   *scan.Request
	deleted   scan.Deletions
	deletedAt map[int]uint64              // log indexes of device deletions
	moved     map[telemetry.ShardID][]int // devices by earlier shard
	fallen    *telemetry.Watermarks       // of a database that has lost rows
	unflushed unflushedReader
}

func (r *Reader) newScan(request *scan.Request) *shardScan {
	s := &shardScan{Reader: r, request: request}
	s.deleted, s.deletedAt = r.machine.DeletionsOf(request.Devices)
	s.unflushed = unflushedReader{scan: s, resent: map[moment]bool{}}
	return s
}

func (s *shardScan) run(ctx context.Context, visit func(*scan.Slice) error) error {
	plan := s.planLocal
	if s.shared != nil {
		plan = s.planShared
	}
	err := scan.Merge(ctx, s.request, plan, func(slice *scan.Slice) error {
		s.unflushed.dropRolledUp(slice)
		return visit(slice)
	})
	s.flushed.check(err)
	return err
}

func (s *shardScan) planLocal(ctx context.Context) ([]scan.Page, func(), error) {
	u := s.machine.Unflushed()
	stored, err := s.local.PlanScan(ctx, s.shard, u.Durable, s.request, s.deleted)
	if err != nil {
		return nil, nil, fmt.Errorf("read stored rows of shard %d: %w", s.shard, err)
	}
	pages, closeEarlier := s.earlierPages()
	pages = append(pages, stored.Pages...)
	have := telemetry.Watermarks{To: [telemetry.Lanes]uint64{stored.Covered, stored.Covered}}
	return s.unflushed.appendPages(pages, &u, have), func() {
		closeEarlier()
		stored.Release()
	}, nil
}

// planShared takes the unflushed blocks before the database is read. Readings that are flushed in between are in both, and
// the merge drops one.
func (s *shardScan) planShared(ctx context.Context) ([]scan.Page, func(), error) {
	required := store.Required{}
	for _, positions := range s.moved {
		more, err := s.required(ctx, s.request.Devices[positions[0]])
		if err != nil {
			return nil, nil, err
		}
		if more != nil {
			maps.Copy(required, *more)
		}
	}
	tiered, checkTier, err := s.planTiered(ctx)
	if err != nil {
		return nil, nil, err
	}
	u := s.machine.Unflushed()
	low, late := u.Durable, u.Watermarks.To[telemetry.LaneLate]
	if s.fallen != nil && hasFallen(*s.fallen, low, late) {
		u.Blocks, _ = s.machine.Behind(u, *s.fallen)
		low, late = min(low, s.fallen.Low()), min(late, s.fallen.To[telemetry.LaneLate])
	}
	page := s.shared.ScanPage(s.shard, s.request, s.deleted, &required, func(have telemetry.Watermarks) error {
		if hasFallen(have, low, late) {
			s.fallen = &have
			return errStale
		}
		return checkTier()
	})
	return s.unflushed.appendPages(append(tiered.Pages, page), &u, telemetry.Watermarks{}), tiered.Release, nil
}

// hasFallen reports whether a database lacks rows that the log counts as stored.
func hasFallen(have telemetry.Watermarks, low, late uint64) bool {
	return have.Low() < low || have.To[telemetry.LaneLate] < late
}

var errStale = fmt.Errorf("%w: %w", scan.ErrStale, store.ErrUnavailable)

// blockError asks for a new plan if a block has left the log because it was flushed.
func (s *shardScan) blockError(p *machine.Block, err error) error {
	if p.Index() <= s.machine.Progress().Durable {
		return fmt.Errorf("%w: %w", err, errStale)
	}
	return err
}
