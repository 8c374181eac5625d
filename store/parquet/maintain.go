package parquet

import (
	"context"
	"errors"
	"slices"
	"time"

	"github.com/sluice-iot/sluice/internal/lib/background"
	"github.com/sluice-iot/sluice/internal/lib/retry"
	"github.com/sluice-iot/sluice/store"
	"github.com/sluice-iot/sluice/telemetry"
)

const (
	// maintainEvery is the pause of the background work when nothing is left to do.
	maintainEvery = 5 * time.Second
	// maintainWithin is how long compaction may go on without a pause before it stops yielding. All shards have their
	// eighth file within the same flush interval, and there is time for them until the next eight have come.
	maintainWithin = 6 * time.Minute
	// scrubAfter is how old the rows of a file are before it is looked at: younger
	// ones are about to be read by compaction, which checks as much.
	scrubAfter = time.Hour
)

// Maintain expires, compacts and removes files in the background until ctx ends
// or the store is closed, one shard after the other, and searches cold files for
// damage, slowly. Nothing waits for it. Merges and that search begin as the load allows. failed gets an error that matches ErrSync,
// after which the process should exit.
func (s *Store) Maintain(ctx context.Context, load func() background.Load, failed func(error)) {
	scrubbed := make(chan struct{})
	go func() {
		defer close(scrubbed)
		s.scrub(ctx, load)
	}()
	defer func() { <-scrubbed }()
	for work := background.BeginWithin(ctx, maintainWithin); ctx.Err() == nil; {
		more := false
		for _, shard := range s.Shards() {
			did, err := s.maintain(work, shard, load())
			more = more || did
			switch {
			case errors.Is(err, ErrClosed) || ctx.Err() != nil:
				return
			case errors.Is(err, ErrSync):
				failed(err)
				return
			case err != nil:
				s.log.Warn("store maintenance failed, retrying", "shard", shard, "err", err)
			}
		}
		if !more && retry.Wait(ctx, maintainEvery) {
			work = background.BeginWithin(ctx, maintainWithin)
		}
	}
}

// maintain does what is due in one shard and reports whether it did anything.
func (s *Store) maintain(ctx context.Context, shard telemetry.ShardID, load background.Load) (bool, error) {
	expired, err := s.Expire(ctx, shard, s.now())
	if err != nil {
		return false, err
	}
	evicted, evictErr := s.Evict(ctx, shard)
	unsurveyed, surveyErr := s.survey(ctx, shard)
	compacted := false
	if s.mayCompact(shard, load) {
		compacted, err = s.Compact(ctx, shard)
	}
	return expired || compacted || unsurveyed || evicted && evictErr == nil, errors.Join(err, evictErr, surveyErr, s.reap(ctx))
}

// mayCompact lets the next merge of a node that is behind wait until more flushes have come after its first file.
func (s *Store) mayCompact(shard telemetry.ShardID, load background.Load) bool {
	if load != background.Behind {
		return load == background.Calm
	}
	list := s.index.segments(shard)
	inputs := s.plan(list)
	if len(inputs) == 0 {
		return false
	}
	first := slices.IndexFunc(list, func(seg store.Segment) bool { return seg.From == inputs[0].From })
	return len(list)-first >= load.Patience()*compactFilesMin
}

// scrub reads one file after the other whole. What is damaged is set aside, so
// that it is fetched from a peer while there is one that has it.
func (s *Store) scrub(ctx context.Context, load func() background.Load) {
	clean := map[fileKey]time.Time{}
	young := min(scrubAfter, s.cfg.ScrubEvery)
	position, saved := s.loadScrubPosition(), s.now()
	interrupted := false // a pass has checked files, and has not ended
	defer func() {
		if interrupted {
			s.saveScrubPosition(position)
		}
	}()
	for ctx.Err() == nil {
		present := map[fileKey]time.Time{}
		worked := false
		for seg := range s.segmentsAfter(position) {
			key := keyOf(&seg)
			if at, ok := clean[key]; ok && s.now().Sub(at) < s.cfg.ScrubEvery {
				present[key] = at
				continue
			}
			if s.now().UnixMicro()-seg.MaxReceived < young.Microseconds() {
				continue
			}
			for load() == background.Replaying {
				if !retry.Wait(ctx, maintainEvery) {
					return
				}
			}
			worked = true
			ok, err := s.scrubOne(ctx, seg)
			if errors.Is(err, ErrClosed) || ctx.Err() != nil {
				return
			}
			position, interrupted = scrubPosition{seg.Shard, seg.To}, true
			if s.now().Sub(saved).Abs() >= saveScrubEvery {
				s.saveScrubPosition(position)
				saved = s.now()
			}
			if ok {
				present[key] = s.now()
			} else if err != nil && !retry.Wait(ctx, maintainEvery) {
				return
			}
		}
		interrupted = false
		clean = present // files that are gone are forgotten
		if !worked && !retry.Wait(ctx, min(maintainEvery, s.cfg.ScrubEvery)) {
			return
		}
	}
}

// scrubOne reports whether the file is whole. An error says nothing about it.
func (s *Store) scrubOne(ctx context.Context, seg store.Segment) (whole bool, err error) {
	done, err := s.begin()
	if err != nil {
		return false, err
	}
	defer done()
	err = s.verifyPaced(ctx, seg, s.scrubPace.wait)
	switch {
	case err == nil:
		s.metrics.scrubs.Inc()
		return true, nil
	case ctx.Err() != nil, errors.Is(err, ErrNotFound):
		return false, nil
	case !errors.Is(err, ErrCorrupt) && !errors.As(err, new(*DigestError)):
		return false, err // being out of descriptors, for example
	}
	if aside := s.setAsideRange(ctx, seg.Shard, seg.Range(), err); aside != nil && !errors.Is(aside, ErrNotFound) {
		return false, aside
	}
	return false, nil
}
