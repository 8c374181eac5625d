package queue

import (
	"errors"
	"fmt"

	"github.com/sluice-iot/sluice/internal/edge/disklog"
	"github.com/sluice-iot/sluice/internal/lib/wire"
)

// The lanes of the log. Those of the Outbox are in order of priority.
const (
	laneJournal = iota
	laneEvents
	laneLive
	laneBacklog
	lanes
)

// moment is a time of the agent's clock before its repair.
type moment struct {
	Time  int64  `json:"time,omitempty"`
	Epoch uint32 `json:"epoch,omitempty"`
}

// cursor is the position after a record.
type cursor struct {
	Index uint64 `json:"index,omitempty"`
	Total uint64 `json:"total,omitempty"` // messages in the lane so far
	To    moment `json:"to,omitzero"`     // receive time of the last one
}

// record is an entry of any lane.
type record struct {
	cursor
	messages uint64
	from     moment
	journal  uint64 // in the Outbox: the output of the journal is complete up to this index
	body     []byte

	unmonitored bool // see state.Unmonitored; not stored
}

func (r *record) encode() []byte {
	b := make([]byte, 0, 32+len(r.body))
	for _, n := range [...]uint64{r.Total, r.messages, r.journal, uint64(r.from.Epoch), uint64(r.To.Epoch)} {
		b = wire.AppendUint(b, n)
	}
	return append(wire.AppendInt(wire.AppendInt(b, r.from.Time), r.To.Time-r.from.Time), r.body...)
}

func readRecord(log *disklog.Log, lane int, index uint64) (*record, error) {
	data, err := log.Read(lane, index)
	if err != nil {
		return nil, fmt.Errorf("read record %d of lane %d: %w", index, lane, err)
	}
	r, in := &record{}, wire.NewReader(data)
	r.Index, r.Total, r.messages, r.journal = index, in.Uint(), in.Uint(), in.Uint()
	r.from.Epoch, r.To.Epoch, r.from.Time = uint32(in.Uint()), uint32(in.Uint()), in.Int()
	r.To.Time, r.body = r.from.Time+in.Int(), in.Rest()
	if in.Err() != nil {
		return nil, disklog.ErrDamaged
	}
	return r, nil
}

// start returns the position before the record.
func (r *record) start() cursor { return cursor{r.Index - 1, r.Total - r.messages, r.from} }

// nextRecord returns the first readable record in (after, end], or nil. skipped is the position before it, or else end.
// It has the index after unless records are damaged.
func nextRecord(log *disklog.Log, lane int, after uint64, end cursor) (r *record, skipped cursor, err error) {
	for index := after + 1; index <= end.Index; index++ {
		if r, err = readRecord(log, lane, index); err == nil {
			return r, r.start(), nil
		} else if !errors.Is(err, disklog.ErrDamaged) {
			return nil, cursor{}, err
		}
	}
	return nil, end, nil
}

// laneEnd returns the last readable record of a lane, or an empty one, with the lane's last index.
func laneEnd(log *disklog.Log, lane int) (*record, error) {
	first, last := log.Bounds(lane)
	for index := last; index >= first; index-- {
		if r, err := readRecord(log, lane, index); err == nil {
			r.Index = last
			return r, nil
		} else if !errors.Is(err, disklog.ErrDamaged) {
			return nil, err
		}
	}
	return &record{cursor: cursor{Index: last}}, nil
}

// messagesUntil counts the messages between two positions. Damage can make totals fall.
func (c cursor) messagesUntil(end cursor) uint64 { return end.Total - min(c.Total, end.Total) }

// signal wakes one waiter, now or on its next wait.
type signal chan struct{}

func newSignal() signal { return make(signal, 1) }

func (s signal) notify() {
	select {
	case s <- struct{}{}:
	default:
	}
}
