package queue

import (
	"fmt"
	"time"
)

// keepSteps is the number of parts in which delivered batches expire or give way. Each step costs two syncs.
const keepSteps = 8

// delivery is the progress of the lanes at a time of the agent's clock. Batches expire by their delivery instead of their
// receipt, because no backup has the backlog of a long outage before then.
type delivery struct {
	Time int64         `json:"time"`
	Done [lanes]uint64 `json:"done"`
}

func (s *state) doneIndexes() (indexes [lanes]uint64) {
	for lane := laneLive; lane < lanes; lane++ {
		indexes[lane] = s.Done[lane].Index
	}
	return indexes
}

// trimmed returns the index of the last record that a lane no longer has.
func (o *Outbox) trimmed(lane int) uint64 {
	first, _ := o.log.Bounds(lane)
	return first - 1
}

// trim frees the delivered records of a lane up to an index.
func (o *Outbox) trim(lane int, through uint64) error {
	if through = min(through, o.state.Done[lane].Index); through <= o.trimmed(lane) {
		return nil
	}
	if err := o.log.Trim(lane, through); err != nil {
		return fmt.Errorf("trim lane %d: %w", lane, err)
	}
	return nil
}

// keepsAny reports whether a delivered batch up to the indexes is kept.
func (o *Outbox) keepsAny(through [lanes]uint64) bool {
	for lane := laneLive; lane < lanes; lane++ {
		if o.trimmed(lane) < min(through[lane], o.state.Done[lane].Index) {
			return true
		}
	}
	return false
}

// keptBytes returns the size of the delivered batches.
func (o *Outbox) keptBytes() (bytes int64) {
	o.mu.Lock()
	defer o.mu.Unlock()
	for lane := laneLive; lane < lanes; lane++ {
		bytes += o.log.Bytes(lane) - o.log.BytesAfter(lane, o.state.Done[lane].Index)
	}
	return bytes
}

// expire frees the batches that were delivered more than keep ago. None expires while the cluster may have lost it
// unnoticed: during an outage, and before a checkpoint covers it.
func (o *Outbox) expire(keep time.Duration) error {
	o.mu.Lock()
	defer o.mu.Unlock()
	if !o.online || o.check == checkPending {
		return nil
	}
	now, s := o.clock.now().Time, &o.state
	o.noteDelivery(now, keep/keepSteps)
	for len(s.Deliveries) > 0 && now-s.Deliveries[0].Time >= keep.Microseconds() {
		oldest := s.Deliveries[0].Done
		for lane := laneLive; lane < lanes; lane++ {
			if o.check == checkPassed && oldest[lane] > s.Confirmed[lane] {
				return nil
			}
			if err := o.trim(lane, oldest[lane]); err != nil {
				return err
			}
		}
		s.Deliveries, o.dirty = s.Deliveries[1:], true
	}
	return nil
}

func (o *Outbox) noteDelivery(now int64, interval time.Duration) {
	s := &o.state
	next := delivery{Time: now, Done: s.doneIndexes()}
	for i := range s.Deliveries {
		s.Deliveries[i].Time = min(s.Deliveries[i].Time, now) // the clock may have been put back
	}
	if n := len(s.Deliveries); n > 0 {
		last := s.Deliveries[n-1]
		if n > keepSteps || last.Done == next.Done || now-last.Time < interval.Microseconds() {
			return
		}
	}
	if o.keepsAny(next.Done) {
		s.Deliveries, o.dirty = append(s.Deliveries, next), true
	}
}

// giveWay frees a part of the delivered batches, oldest first, and reports whether there were any.
func (o *Outbox) giveWay() (bool, error) {
	o.mu.Lock()
	defer o.mu.Unlock()
	through := o.state.doneIndexes()
	if err := o.commit(true); err != nil || !o.keepsAny(through) {
		return false, err
	}
	for _, d := range o.state.Deliveries {
		if o.keepsAny(d.Done) {
			through = d.Done
			break
		}
	}
	for lane := laneLive; lane < lanes; lane++ {
		step := (o.end[lane].Index-o.trimmed(lane))/keepSteps + 1
		if err := o.trim(lane, min(o.trimmed(lane)+step, through[lane])); err != nil {
			return false, err
		}
	}
	return true, nil
}
