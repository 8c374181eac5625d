package pubsub

import (
	"errors"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/sluice-iot/sluice/internal/protocol/fence"
	"github.com/sluice-iot/sluice/shard/device/session"
	"github.com/sluice-iot/sluice/telemetry"
)

// lane is this node's operations for one shard, in one stream of batches for what is
// done with sessions, one for urgent messages and one for all other messages: none of
// them waits for a batch of another.
type lane struct {
	hub   *Hub
	shard telemetry.ShardID

	mu      sync.Mutex
	size    int // bytes that wait, in all streams
	streams [streamKinds]stream
}

// stream sends one batch after the other: what comes while one is under way makes the
// next, so the order is kept. A batch is sent until its answer is known, with the same
// number, so that the shard applies it once.
type stream struct {
	lane   *lane
	origin string // under which the shard counts the batches

	// of lane.mu
	queue  []operation
	busy   bool
	queued uint64 // operations so far

	concluded atomic.Uint64 // operations with an outcome

	// These belong to the goroutine that sends.
	seq            uint64
	clock          clockSample
	clockRequested time.Time
	passed         map[string]position // by peer, see barrier

	interrupt chan struct{} // closing it ends the wait for a round; of lane.mu
}

type operation struct {
	body []byte
	done func(session.Answer, error) // may be nil; never blocks
	now  func() []byte               // body as it is to be sent now; nil where time does not change it

	deferrable bool // it may wait for a common round

	from      *fence.Sender // nil unless it is fenced
	following *following    // nil unless it is telemetry
	after     *barrier      // nil unless the stream has to wait here
	dropped   bool          // its sender was withdrawn
}

// The streams of a lane. Nothing relies on an order between them: who does something
// with a session or a message because of something else waits for its answer.
const (
	ofSessions = iota
	ofUrgent
	ofBulk
	streamKinds
)

// streamNames make an origin of its own of each stream.
var streamNames = [streamKinds]string{"", "+urgent", "+bulk"}

// ErrBusy answers an operation when too many wait for a shard already.
var ErrBusy = errors.New("too many operations are waiting for the shard")

const (
	laneBytesMax  = 32 << 20 // waiting for one shard: what a node takes in while a leader is elected
	batchMax      = 512      // operations
	batchBytesMax = 512 << 10
	laneRetryMin  = 10 * time.Millisecond
	laneRetryMax  = 250 * time.Millisecond
)

// framingBytes is the room that buffers reserve for the kind, lengths and numbers of an operation. More makes them grow.
const framingBytes = 16

// encodedBytes estimates the size of an encoded message.
func encodedBytes(m *session.Message) int {
	return len(m.Topic) + len(m.Payload) + len(m.Props) + len(m.Origin) + framingBytes
}

// submit queues an operation of a session. done is called exactly once, in the order
// of submission: with the shard's answer, or with ErrBusy or the hub's end.
func (h *Hub) submit(id telemetry.ShardID, body []byte, done func(session.Answer, error)) {
	h.submitTo(ofSessions, id, body, done)
}

// submitMessage queues an operation that brings a message, in the class of its topic;
// done is called as by submit, in the order within that class.
func (h *Hub) submitMessage(urgent bool, id telemetry.ShardID, body []byte, done func(session.Answer, error)) {
	h.submitTo(classOf(urgent), id, body, done)
}

func classOf(urgent bool) int {
	if urgent {
		return ofUrgent
	}
	return ofBulk
}

func (h *Hub) submitTo(kind int, id telemetry.ShardID, body []byte, done func(session.Answer, error)) {
	h.queue(kind, id, operation{body: body, done: done})
}

func (h *Hub) queue(kind int, id telemetry.ShardID, op operation) {
	l := h.lane(id)
	if l == nil {
		fail(op.done, errClosed)
		return
	}
	bound := laneBytesMax
	if kind == ofBulk {
		bound -= bound / 4 // room for the others, however much of it waits
	}
	l.mu.Lock()
	if l.size+len(op.body) > bound {
		l.mu.Unlock()
		fail(op.done, ErrBusy)
		return
	}
	s := &l.streams[kind]
	s.queue = append(s.queue, op)
	s.queued++
	l.size += len(op.body)
	s.interruptFor(op)
	start := !s.busy
	s.busy = true
	l.mu.Unlock()
	if start && !h.spawn(s.run) {
		s.end()
	}
}

func fail(done func(session.Answer, error), err error) {
	if done != nil {
		done(session.Answer{}, err)
	}
}

var errClosed = errors.New("the node is stopping")

func (h *Hub) lane(id telemetry.ShardID) *lane {
	h.mu.Lock()
	defer h.mu.Unlock()
	if h.stopped {
		return nil
	}
	l := h.lanes[id]
	if l == nil {
		l = &lane{hub: h, shard: id}
		for i := range l.streams {
			l.streams[i] = stream{lane: l, origin: h.cfg.Self + streamNames[i]}
		}
		h.lanes[id] = l
	}
	return l
}

// spawn runs f on a goroutine that Close waits for; false when it is too late.
func (h *Hub) spawn(f func()) bool {
	h.mu.Lock()
	defer h.mu.Unlock()
	if h.stopped {
		return false
	}
	h.done.Go(f)
	return true
}

// run sends batches until nothing is left.
func (s *stream) run() {
	for {
		s.lane.mu.Lock()
		if len(s.queue) > 0 && !s.passes(s.queue[0].after) {
			b := s.queue[0].after
			s.lane.mu.Unlock()
			s.awaitBarrier(b)
			continue
		}
		inRound := s.awaitRound()
		batch := s.take()
		if len(batch) == 0 {
			s.busy = false
			s.lane.mu.Unlock()
			return
		}
		s.lane.mu.Unlock()
		if !s.send(batch, inRound) {
			failAll(batch)
			s.end()
			return
		}
		s.concluded.Add(uint64(len(batch)))
	}
}

// take takes as much as fits into a batch. lane.mu is held.
func (s *stream) take() []operation {
	n, size := 0, 0
	for n < len(s.queue) && n < batchMax && (n == 0 || size+len(s.queue[n].body) <= batchBytesMax && s.passes(s.queue[n].after)) {
		size += len(s.queue[n].body)
		n++
	}
	batch := s.queue[:n:n]
	if n < len(s.queue) {
		batch = slices.Clone(batch)
		clear(s.queue[:n]) // the array lives on
	}
	if s.queue = s.queue[n:]; len(s.queue) == 0 {
		s.queue = nil
	}
	s.lane.size -= size
	return batch
}

// end refuses what waits: the hub stops.
func (s *stream) end() {
	s.lane.mu.Lock()
	rest := s.queue
	s.queue, s.busy = nil, false
	for i := range rest {
		s.lane.size -= len(rest[i].body)
	}
	s.lane.mu.Unlock()
	failAll(rest)
}

func failAll(ops []operation) {
	for _, op := range ops {
		fail(op.done, errClosed)
	}
}

// idle reports whether nothing waits for any shard.
func (h *Hub) idle() bool {
	h.mu.Lock()
	defer h.mu.Unlock()
	for _, l := range h.lanes {
		l.mu.Lock()
		busy := false
		for i := range l.streams {
			busy = busy || l.streams[i].busy
		}
		l.mu.Unlock()
		if busy {
			return false
		}
	}
	return true
}
