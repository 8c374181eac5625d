package queue

import (
	"context"
	"errors"
	"sync/atomic"
	"time"

	"github.com/sluice-iot/sluice/internal/edge/disklog"
	"github.com/sluice-iot/sluice/internal/retry"
)

const (
	// checkpointBytesMax of journal are replayed after a crash. Less would write the processor's snapshot more often.
	checkpointBytesMax = 4 << 20
	// dropBytes is the amount that a full queue drops at once, since each drop costs two syncs.
	dropBytes = 32 << 10
	// spacePoll is the interval at which a blocked writer retries. Other programs can free the disk too.
	spacePoll = 100 * time.Millisecond
)

// space keeps the queue within its size.
type space struct {
	log    *disklog.Log
	outbox *Outbox
	config atomic.Pointer[Config]
}

func (s *space) used() (bytes int64) {
	for lane := range lanes {
		bytes += s.log.Bytes(lane)
	}
	return bytes
}

// full leaves a sixteenth for the worker, which seals batches before it trims the journal.
func (s *space) full() bool { return s.used() >= s.log.Capacity()/16*15 }

func (s *space) checkpointBytes() int64 { return min(checkpointBytesMax, s.log.Capacity()/8) }

// await returns when the queue has room.
func (s *space) await(ctx context.Context) error {
	for s.full() {
		if err := s.outbox.flush(true); err != nil || !s.full() {
			return err
		}
		// A long journal shrinks without loss when the worker catches up.
		if s.config.Load().WhenFull == DropOldest && s.log.Bytes(laneJournal) <= 2*s.checkpointBytes() {
			if freed, err := s.outbox.dropOldest(dropBytes); err != nil {
				return err
			} else if freed {
				continue
			}
		}
		if err := retry.Sleep(ctx, spacePoll); err != nil {
			return err
		}
	}
	return nil
}

// write repeats an append while the disk is full.
func (s *space) write(ctx context.Context, appendRecords func() error) error {
	for {
		err := appendRecords()
		if !errors.Is(err, disklog.ErrFull) {
			return err
		}
		if s.config.Load().WhenFull == DropOldest {
			_, err = s.outbox.dropOldest(dropBytes)
		} else {
			err = s.outbox.flush(true)
		}
		if err == nil {
			err = retry.Sleep(ctx, spacePoll)
		}
		if err != nil {
			return err
		}
	}
}
