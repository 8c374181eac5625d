package queue

import (
	"context"
	"errors"
	"sync/atomic"
	"time"

	"github.com/sluice-iot/sluice/internal/edge/disklog"
	"github.com/sluice-iot/sluice/internal/lib/retry"
)

const (
	// checkpointBytesMax of journal are replayed after a crash. Less would write the processor's snapshot more often.
	checkpointBytesMax = 4 << 20
	// checkpointBytesMin applies on a full disk. The log reclaims a segment only if less than half of it is live.
	checkpointBytesMin = 192 << 10
	// dropBytes is the amount that a full queue drops at once, since each drop costs two syncs.
	dropBytes = 32 << 10
	// dropBytesMax limits the time for which the Outbox is locked after the size of the queue was lowered.
	dropBytesMax = 4 << 20
	// reclaimWait lets the worker trim the journal, and the log compact its segments, before a full disk costs data.
	reclaimWait = 5 * time.Second
	// spacePoll is the interval at which a blocked writer retries. Other programs can free the disk too.
	spacePoll = 100 * time.Millisecond
)

// space keeps the queue within its size.
type space struct {
	log    *disklog.Log
	outbox *Outbox
	config atomic.Pointer[Config]

	dropped time.Time // for a full disk; guarded by outbox.mu
}

func (s *space) used() (bytes int64) {
	for lane := range lanes {
		bytes += s.log.Bytes(lane)
	}
	return bytes
}

// excess leaves a sixteenth for the worker, which seals batches before it trims the journal.
func (s *space) excess() int64 { return s.used() - s.log.Capacity()/16*15 }

func (s *space) full() bool { return s.excess() >= 0 }

func (s *space) checkpointBytes() int64 {
	if s.log.Full() {
		return checkpointBytesMin
	}
	return min(checkpointBytesMax, s.log.Capacity()/8)
}

// longJournal reports whether the worker will free space without loss, by trimming the journal.
func (s *space) longJournal() bool {
	first, last := s.log.Bounds(laneJournal)
	return first < last && s.log.Bytes(laneJournal) > 2*s.checkpointBytes()
}

// reclaim frees delivered batches while the queue is full. On a full disk, it frees one part of them per call.
func (s *space) reclaim() error {
	for short := s.full() || s.log.Full(); short; short = s.full() {
		if freed, err := s.outbox.giveWay(); err != nil || !freed {
			return err
		}
	}
	return nil
}

// await returns when the queue has room.
func (s *space) await(ctx context.Context) error {
	for s.full() {
		if err := s.reclaim(); err != nil || !s.full() {
			return err
		}
		if s.config.Load().WhenFull == DropOldest {
			if freed, err := s.outbox.dropOldest(s.queueShortage); err != nil || !s.full() {
				return err
			} else if freed && ctx.Err() == nil {
				continue
			}
		}
		if err := retry.Sleep(ctx, spacePoll); err != nil {
			return err
		}
	}
	return nil
}

// queueShortage returns the bytes to drop from a full queue.
func (s *space) queueShortage() int {
	if s.longJournal() || !s.full() {
		return 0
	}
	return int(min(max(s.excess(), dropBytes), dropBytesMax))
}

// diskShortage returns the bytes to drop on a full disk. It is unknown how many will free a segment, so they are paced.
func (s *space) diskShortage() int {
	if time.Since(s.dropped) < spacePoll {
		return 0
	}
	s.dropped = time.Now()
	return dropBytes
}

// admit is write for new data. The reserve of a full disk is for the worker, which cannot trim the journal without it.
func (s *space) admit(ctx context.Context, appendRecords func() error) error {
	return s.write(ctx, func() error {
		if s.log.Full() {
			return disklog.ErrFull
		}
		return appendRecords()
	})
}

// write repeats an append while the disk is full.
func (s *space) write(ctx context.Context, appendRecords func() error) error {
	for began := time.Now(); ; {
		err := appendRecords()
		if !errors.Is(err, disklog.ErrFull) {
			return err
		}
		if s.config.Load().WhenFull == DropOldest && time.Since(began) > reclaimWait {
			_, err = s.outbox.dropOldest(s.diskShortage)
		} else {
			_, err = s.outbox.giveWay()
		}
		if err == nil {
			err = retry.Sleep(ctx, spacePoll)
		}
		if err != nil {
			return err
		}
	}
}
