package queue

import (
	"fmt"
	"log/slog"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/sluice-iot/sluice/internal/edge/disklog"
	"github.com/sluice-iot/sluice/internal/protocol/edgeproto"
)

const (
	// liveBatchesMax limits the delay of live data on a slow link. Further batches join the backlog.
	liveBatchesMax = 32
	// liveBatchesCoalesce is the number of unacknowledged live batches from which the next one grows instead of being sealed.
	liveBatchesCoalesce = 4
	// trimBytes of acknowledged records justify the sync that frees them.
	trimBytes = 32 << 10
)

// Outbox holds data until the cluster acknowledges it, and batches for some time afterwards. It is safe for concurrent use.
type Outbox struct {
	logger *slog.Logger
	log    *disklog.Log
	clock  *sharedClock
	ready  signal // to the sender
	wanted signal // to the worker

	clusterRules atomic.Bool

	// mu orders the changes of the lanes with those of the state, so it is held during I/O. Publishers take it only
	// when the queue is full or the clock has changed.
	mu        sync.Mutex
	state     state // its Clock is the durable one
	dirty     bool
	end       [lanes]cursor
	sent      [lanes]uint64 // index of the last record that Next returned on this connection
	sentTotal [lanes]uint64
	untrimmed int // bytes
	online    bool
	lossOpen  bool // no backlog was delivered since the latest loss, so the next one extends it

	check         checkState
	confirmedMark mark
	confirmedAt   time.Time  // zero if the cluster needs a new checkpoint
	rewinds       [lanes]int // an Item from before a rewind cannot be settled
}

// recover reconciles the state with the lanes. The state can be older after a crash, and newer after damage.
func (o *Outbox) recover() error {
	for lane := laneEvents; lane < lanes; lane++ {
		last, err := laneEnd(o.log, lane)
		if err != nil {
			return err
		}
		done := &o.state.Done[lane]
		if first, _ := o.log.Bounds(lane); done.Index < first-1 {
			if _, *done, err = nextRecord(o.log, lane, first-1, last.cursor); err != nil {
				return err
			}
			done.Index = first - 1
		}
		done.Index, last.Total = min(done.Index, last.Index), max(last.Total, done.Total)
		o.state.Refill[lane] = min(o.state.Refill[lane], last.Index) // damage frees indexes for new batches
		o.appended(lane, last)
	}
	for _, damage := range o.log.Salvaged() {
		if !o.state.hasReported(damage) { // the log lists a file until it is deleted
			o.lose(edgeproto.LossDamaged, damage, cursor{}, cursor{})
		}
	}
	return nil
}

func (o *Outbox) appended(lane int, last *record) {
	o.end[lane] = last.cursor
	if lane == laneEvents {
		o.state.Alerted = max(o.state.Alerted, last.journal)
	} else {
		o.state.Sealed = max(o.state.Sealed, last.journal)
	}
	o.ready.notify()
}

// append numbers and stores records. Those for laneLive join the backlog unless the link keeps up.
func (o *Outbox) append(lane int, records ...*record) (err error) {
	if err := o.saveClock(); err != nil {
		return err
	}
	o.mu.Lock()
	defer o.mu.Unlock()
	if lane == laneLive {
		if lane, err = o.batchLane(records); err != nil {
			return err
		}
	} else {
		last := records[len(records)-1] // recover reads only this one, which may be a forwarded publish
		last.journal = max(last.journal, o.state.Alerted)
	}
	last, err := appendRecords(o.log, lane, o.end[lane].Total, records)
	if err == nil {
		o.appended(lane, last)
	}
	return err
}

func (o *Outbox) batchLane(batches []*record) (int, error) {
	o.state.Unmonitored = o.state.Unmonitored && o.waiting(laneBacklog) > 0
	if o.online && o.waiting(laneLive) < liveBatchesMax && (!o.state.Unmonitored || !o.clusterRules.Load()) {
		return laneLive, nil
	}
	if o.state.Unmonitored || !slices.ContainsFunc(batches, func(r *record) bool { return r.unmonitored }) {
		return laneBacklog, nil
	}
	o.state.Unmonitored = true
	return laneBacklog, o.save()
}

// SetClusterRules tells whether the cluster may have alert rules. They ignore readings that newer ones have overtaken, so
// live data then waits behind a backlog that the agent has not monitored.
func (o *Outbox) SetClusterRules(present bool) { o.clusterRules.Store(present) }

// appendRecords continues a lane that has total messages, and returns the last record.
func appendRecords(log *disklog.Log, lane int, total uint64, records []*record) (last *record, err error) {
	encoded := make([][]byte, len(records))
	for i, r := range records {
		total += r.messages
		r.Total = total
		last, encoded[i] = r, r.encode()
	}
	if last.Index, err = log.Append(lane, encoded...); err != nil {
		return nil, fmt.Errorf("append to lane %d: %w", lane, err)
	}
	return last, nil
}

func (o *Outbox) waiting(lane int) uint64 { return o.end[lane].Index - o.state.Done[lane].Index }

// wantsBatch reports whether a batch that is sealed now would be sent soon.
func (o *Outbox) wantsBatch() bool {
	o.mu.Lock()
	defer o.mu.Unlock()
	return o.online && o.waiting(laneLive) < liveBatchesCoalesce
}

// head returns the oldest record of a lane, or nil. Damaged records before it become a loss.
func (o *Outbox) head(lane int) (*record, error) {
	done := &o.state.Done[lane]
	r, skipped, err := nextRecord(o.log, lane, done.Index, o.end[lane])
	if err == nil && skipped.Index > done.Index {
		o.lose(edgeproto.LossDamaged, "", *done, skipped)
		*done = skipped
	}
	return r, err
}

func (o *Outbox) lose(reason, detail string, from, to cursor) {
	if reason != edgeproto.LossDropped {
		o.logger.Error("queued data is lost", "reason", reason, "detail", detail, "records", to.Index-from.Index, "messages", from.messagesUntil(to))
	} else if !o.lossOpen {
		o.logger.Warn("the queue is full: dropping the oldest data")
	}
	o.state.addLoss(reason, detail, from, to, o.lossOpen)
	o.dirty, o.lossOpen = true, true
	o.ready.notify()
}

// loseJournal reports damaged records of the journal, unless an earlier process has done so.
func (o *Outbox) loseJournal(from, to cursor) error {
	o.mu.Lock()
	defer o.mu.Unlock()
	if to.Index <= o.state.Done[laneJournal].Index {
		return nil
	}
	o.state.Done[laneJournal] = to
	o.lose(edgeproto.LossDamaged, "", from, to)
	return o.save()
}

// dropOldest frees about the needed bytes, and reports whether it freed any. It calls needed under the lock, so that
// concurrent writers do not each drop data for the same shortage.
func (o *Outbox) dropOldest(needed func() int) (bool, error) {
	o.mu.Lock()
	defer o.mu.Unlock()
	for bytes := needed(); o.untrimmed < bytes; {
		lane, r, err := o.oldest()
		if err != nil {
			return false, err
		}
		if r == nil {
			break
		}
		o.lose(edgeproto.LossDropped, "", r.start(), r.cursor)
		o.release(lane, r)
	}
	freed := o.untrimmed > 0
	err := o.commit(true)
	for lane := laneLive; lane < lanes && err == nil; lane++ {
		err = o.trim(lane, o.state.Done[lane].Index)
	}
	return freed, err
}

// oldest returns the oldest batch. Events go only if there is none, or if they would displace most of the telemetry.
func (o *Outbox) oldest() (lane int, oldest *record, err error) {
	for _, candidate := range [...]int{laneBacklog, laneLive, laneEvents} {
		r, err := o.head(candidate)
		switch {
		case err != nil:
			return 0, nil, err
		case r == nil:
		case oldest == nil,
			candidate == laneLive && r.journal < oldest.journal,
			candidate == laneEvents && o.log.Bytes(laneEvents) > o.log.Capacity()/2:
			lane, oldest = candidate, r
		}
	}
	return lane, oldest, nil
}

func (o *Outbox) release(lane int, r *record) {
	o.state.Done[lane], o.dirty = r.cursor, true
	o.untrimmed += len(r.body)
}

// flush stores the progress. It frees acknowledged events from time to time.
func (o *Outbox) flush() error {
	o.mu.Lock()
	defer o.mu.Unlock()
	return o.commit(o.untrimmed >= trimBytes)
}

func (o *Outbox) commit(trim bool) error {
	if o.dirty || o.clock.dirty() {
		if err := o.save(); err != nil {
			return err
		}
	}
	if !trim {
		return nil
	}
	o.untrimmed = 0
	return o.trim(laneEvents, o.state.Done[laneEvents].Index)
}

func (o *Outbox) save() error {
	next := o.state
	var version uint64
	next.Clock, version = o.clock.snapshot()
	data, err := next.encode()
	if err == nil {
		err = o.log.SetState(data)
	}
	if err != nil {
		return fmt.Errorf("save the state of the queue: %w", err)
	}
	o.state, o.dirty = next, false
	o.clock.markSaved(version)
	o.ready.notify() // the time may be confirmed now
	return nil
}
