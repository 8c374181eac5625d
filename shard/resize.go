package shard

import (
	"context"
	"fmt"
	"time"

	"github.com/sluice-iot/sluice/shard/device/session"
	"github.com/sluice-iot/sluice/shard/machine"
	"github.com/sluice-iot/sluice/shard/rpc"
)

// announceResize has the filters announced anew if the shard has other sessions than when that was done last. It returns the
// attempt that they are of. The machine's lock is held.
func (s *Shard) announceResize(st *session.State, term uint64) (attempt uint64) {
	count, attempt := s.machine.Layout()
	if count > 0 && (s.announced != term || s.resized.Load() != attempt) {
		s.sessions.Resized(s.id, count, st.Filters())
	}
	return attempt
}

// useLayout tells a shard that was begun anew that the number of shards has changed before. Otherwise it would not ask the
// earlier shards of its devices.
func (s *Shard) useLayout(ctx context.Context) {
	if s.layout == nil {
		return
	}
	if count, earlier := s.layout(); len(earlier) > 0 && !s.machine.KnowsLayout() {
		if err := s.request(ctx, machine.Adopt(count, earlier)); err != nil { // the next tick tries again
			s.logger.Debug("new shard count not applied yet", "err", err)
		}
	}
}

// urgeEvery is how often a leader looks at what a whole cluster waits for.
const urgeEvery = 10 * time.Millisecond

// urgeUntil has the leader do its work without waiting for its tick, until done.
func (s *Shard) urgeUntil(ctx context.Context, done func() bool) error {
	for !done() {
		if s.Leading() == 0 {
			return s.notLeader()
		}
		select {
		case s.urge <- struct{}{}:
		default:
		}
		select {
		case <-ctx.Done():
			return ctx.Err()
		case <-time.After(urgeEvery):
		}
	}
	return nil
}

// flushWait is how long one request waits for the store. Who asked does so again.
const flushWait = 2 * time.Second

// flushNow has everything stored that the shard has now.
func (s *Shard) flushNow(ctx context.Context) error {
	if err := s.Verify(); err != nil {
		return err
	}
	last := s.machine.Progress().Last
	s.flush.Expedite(last)
	ctx, cancel := context.WithTimeout(ctx, flushWait)
	defer cancel()
	err := s.urgeUntil(ctx, func() bool { return s.machine.Progress().Durable >= last })
	if err != nil && ctx.Err() != nil {
		return fmt.Errorf("%d messages are not flushed to its store: %w", s.machine.Progress().Messages, rpc.ErrBusy)
	}
	return err
}

// awaitAnnounced waits until all nodes know the filters that the shard has since an attempt has ended.
func (s *Shard) awaitAnnounced(ctx context.Context, attempt uint64) error {
	if err := s.Verify(); err != nil {
		return err
	}
	if err := s.urgeUntil(ctx, func() bool { return s.resized.Load() >= attempt }); err != nil {
		return err
	}
	return s.sessions.Settled(ctx, s.id)
}

// flushedWatermarks responds to rpc.Flushed with watermarks that cover all rows of the devices that have left the shard.
func (s *Shard) flushedWatermarks() ([]byte, error) {
	if err := s.Verify(); err != nil {
		return nil, err
	}
	if !s.machine.FlushedBeforeResize() {
		s.flush.Expedite(s.machine.Progress().Last)
		return nil, fmt.Errorf("rows from before a resize are not in the database yet: %w", rpc.ErrBusy)
	}
	return rpc.AppendWatermarks(nil, s.machine.Progress().Watermarks), nil
}
