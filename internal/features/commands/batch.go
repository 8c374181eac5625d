package commands

import (
	"context"
	"errors"
	"slices"
	"sync"

	commandstate "github.com/sluice-iot/sluice/internal/features/commands/state"
	"github.com/sluice-iot/sluice/internal/protocol/fence"
	"github.com/sluice-iot/sluice/telemetry"
)

// batchBytesMax is the size beyond which no further request joins an entry.
const batchBytesMax = 256 << 10

// lane has what the connections of this node ask of one shard. One entry is on its way, and the others gather behind it: a
// command to a fleet wakes all of its connections at once, and an entry for each would keep reports waiting past their deadline.
type lane struct {
	turn chan struct{} // who has put something in proposes for all

	mu     sync.Mutex
	queues [2][]*waiter // urgent ones, and the others
}

type waiter struct {
	request  []byte
	class    int
	response chan []byte
	gone     bool // under mu

	stamp   fence.Stamp   // zero unless a connection reports
	revoked chan struct{} // closed if the shard has rejected the stamp
}

// The classes. What ends a delivery passes what begins one.
const (
	urgent = iota
	ordinary
)

func (s *Service) lane(id telemetry.ShardID) *lane {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.lanes[id] == nil {
		s.lanes[id] = &lane{turn: make(chan struct{}, 1)}
	}
	return s.lanes[id]
}

// callBatched is callHome for a take or a report.
func (s *Service) callBatched(ctx context.Context, dev string, request []byte, class int) ([]byte, error) {
	n, err := s.count()
	if err != nil {
		return nil, err
	}
	home := telemetry.ShardOf(dev, n)
	l, w := s.lane(home), &waiter{request: request, class: class, response: make(chan []byte, 1)}
	if stamp, ok := fence.FromContext(ctx); ok {
		w.stamp = stamp
		w.revoked = make(chan struct{})
	}
	l.mu.Lock()
	l.queues[class] = append(l.queues[class], w)
	l.mu.Unlock()
	for err == nil {
		select {
		case response := <-w.response:
			return response, nil
		case <-w.revoked:
			return nil, fence.ErrRevoked
		case <-ctx.Done():
			err = ctx.Err()
		case l.turn <- struct{}{}:
			if len(w.response) == 0 {
				err = s.propose(ctx, home, l)
			}
			<-l.turn
		}
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	w.gone = true
	l.queues[class] = slices.DeleteFunc(l.queues[class], func(x *waiter) bool { return x == w })
	return nil, err
}

// propose has the first requests of a lane applied. Those that get no response are the first again.
func (s *Service) propose(ctx context.Context, home telemetry.ShardID, l *lane) error {
	batch, requests := l.next()
	if len(batch) == 0 { // another turn has just rejected the caller's request
		return nil
	}
	stamp := stampOf(batch)
	response, err := s.call(fence.NewContext(ctx, stamp), home, commandstate.Batch(requests))
	if errors.Is(err, fence.ErrRevoked) {
		l.requeue(rejectTerm(batch, stamp.Term))
		return nil
	}
	var responses [][]byte
	if err == nil {
		responses, err = commandstate.ReadBatch(response)
	}
	if err == nil && (len(responses) == 0 || len(responses) > len(batch)) {
		err = errors.New("shard responses do not match the batch")
	}
	for i := 0; err == nil && i < len(responses); i++ {
		batch[0].response <- responses[i]
		batch = batch[1:]
	}
	l.requeue(batch)
	return err
}

// stampOf returns the earliest term of a batch, with the revocations of all its requests.
func stampOf(batch []*waiter) (stamp fence.Stamp) {
	for _, w := range batch {
		if w.revoked != nil && (stamp.Term.Node == "" || w.stamp.Term.Before(stamp.Term)) {
			stamp.Term = w.stamp.Term
		}
		stamp.Revoked = stamp.Revoked.Merge(w.stamp.Revoked)
	}
	return stamp
}

// rejectTerm ends the requests of a revoked term, and returns the others.
func rejectTerm(batch []*waiter, term fence.Term) (rest []*waiter) {
	for _, w := range batch {
		if w.stamp.Term == term {
			close(w.revoked)
		} else {
			rest = append(rest, w)
		}
	}
	return rest
}

// requeue makes requests the first of the lane again.
func (l *lane) requeue(batch []*waiter) {
	l.mu.Lock()
	defer l.mu.Unlock()
	for _, w := range slices.Backward(batch) {
		if !w.gone {
			l.queues[w.class] = slices.Insert(l.queues[w.class], 0, w)
		}
	}
}

func (l *lane) next() (batch []*waiter, requests [][]byte) {
	l.mu.Lock()
	defer l.mu.Unlock()
	bytes := 0
	for class, queue := range l.queues {
		for ; len(queue) > 0 && len(batch) < commandstate.BatchRequestsMax && bytes < batchBytesMax; queue = queue[1:] {
			batch, requests, bytes = append(batch, queue[0]), append(requests, queue[0].request), bytes+len(queue[0].request)
			queue[0] = nil
		}
		l.queues[class] = queue
	}
	return batch, requests
}
