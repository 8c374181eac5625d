package ingest

import (
	"slices"
	"sync"
	"time"

	"github.com/sluice-iot/sluice/broker/ingest/traffic"
	"github.com/sluice-iot/sluice/internal/lib/retry"
	"github.com/sluice-iot/sluice/shard/device/readings"
	"github.com/sluice-iot/sluice/shard/rpc"
	"github.com/sluice-iot/sluice/telemetry"
	"github.com/sluice-iot/sluice/telemetry/block"
)

// A block closes at blockMessagesMax messages or blockBytesMax of raw columns.
// Larger blocks compress little better and make everybody in them wait.
const (
	blockMessagesMax = 512
	blockBytesMax    = 64 << 10
	// inFlightMax is how many blocks of one shard are under way at once: some are being
	// committed, some travel, some wait at the leader. The state machine remembers more
	// answers than that.
	inFlightMax = 8
	// With at most idlePublishes open on the node, a block is sealed without waiting for a
	// round, because few other messages would join it.
	idlePublishes = 8
	// Resends begin quickly, because a change of leader takes 100 ms at best.
	retryMin = 10 * time.Millisecond
	retryMax = 200 * time.Millisecond
)

// waiter is who waits for the message at its position in a block.
type waiter = *publication

// sealed is a block on its way.
type sealed struct {
	seq     uint64
	data    []byte
	waiters []waiter
	traced  []traced
	at      time.Time
	opened  time.Time // when it got its first message
	sent    time.Time // of its latest transmission
	round   *round    // nil unless a round closed it
}

// queue gathers and sends the blocks of one shard.
type queue struct {
	pipeline *Pipeline
	id       telemetry.ShardID

	mu      sync.Mutex
	builder *block.Builder
	waiters []waiter
	traced  []traced
	opened  time.Time // when the block being gathered got its first message
	resets  uint64    // of the epoch
	seq     uint64    // of the last block sealed
	blocks  []*sealed // without an answer, in sequence
	sent    int       // blocks[:sent] are under way in this generation
	sending sendWindow
	gen     uint64    // raised when everything must be sent again
	marked  []*rounds // whose next round closes the block being gathered
	local   bool      // that block has a message that does not wait for a common round
	backoff time.Duration
	waiting bool // the retry timer is armed
	retry   *time.Timer
	stopped bool
	pumping bool      // a goroutine is in pump
	heard   time.Time // when the shard last answered, or had nothing to answer before
	stalled bool      // it has not answered for too long
	expiry  *time.Timer
	timed   bool      // expiry is armed
	resume  time.Time // messages are discarded before this time
	spare   [][]waiter
	failed  []waiter // of blocks that could not be encoded; pump settles them
	window  traffic.Window
	sketch  *traffic.Sketch
}

func newQueue(p *Pipeline, id telemetry.ShardID, shards uint32) *queue {
	return &queue{pipeline: p, id: id, builder: block.NewBuilder(), sketch: traffic.NewSketch(shards)}
}

// add takes one message; it copies what it keeps. more promises that another one
// of the same publish follows, so that an array is not torn apart.
func (q *queue) add(m *telemetry.Message, t waiter, more bool) {
	q.mu.Lock()
	if q.stopped {
		q.mu.Unlock()
		t.settle(telemetry.Unknown)
		return
	}
	now := time.Now()
	if q.builder.Len() == 0 {
		q.opened = now
		q.expireIn(patience)
	}
	q.builder.Add(m)
	q.local = q.local || t.ticket.urgency != urgencyRound
	q.arrived(now, m, t)
	if part := t.span.Add(m); part != nil {
		q.traced = append(q.traced, traced{len(q.waiters), part})
	}
	q.waiters = append(q.waiters, t)
	if q.stalled {
		q.pipeline.pace.hold(t)
	}
	switch {
	case now.Before(q.resume):
		q.discardAdded(now)
		return
	case q.builder.Len() >= blockMessagesMax || q.builder.Size() >= blockBytesMax:
		q.seal(now)
	case more:
	case q.sendsAtOnce(t):
		q.seal(now)
	default:
		q.joinNextRound()
	}
	q.mu.Unlock()
	q.pump()
}

// sendsAtOnce reports whether a publish closes its block without waiting for a round. mu is held.
func (q *queue) sendsAtOnce(t waiter) bool {
	if t.ticket.urgency == urgencyRound || !q.pipeline.idle() {
		return false
	}
	return len(q.blocks) == 0 || len(q.blocks) == 1 && q.inCommonRound(q.blocks[0])
}

func (q *queue) inCommonRound(b *sealed) bool {
	return b.round != nil && b.round.owner == q.pipeline.common
}

// joinNextRound leaves the block being gathered to the next round. If inFlightMax blocks are under
// way, it does nothing, and the next answer calls it again. mu is held.
func (q *queue) joinNextRound() {
	r := q.pipeline.common
	if q.local {
		r = q.pipeline.rounds
	}
	if !slices.Contains(q.marked, r) && len(q.blocks) < inFlightMax {
		q.marked = append(q.marked, r)
		r.add(q)
	}
}

// close seals the block being gathered as part of a round. The caller calls pump.
func (q *queue) close(r *round) {
	q.mu.Lock()
	defer q.mu.Unlock()
	q.marked = slices.DeleteFunc(q.marked, func(marked *rounds) bool { return marked == r.owner })
	if q.local != (r.owner == q.pipeline.rounds) {
		return // the block waits for a round of the other kind
	}
	before := len(q.blocks)
	if q.builder.Len() == 0 || before >= inFlightMax || q.stopped {
		return
	}
	q.seal(time.Now())
	for _, b := range q.blocks[before:] {
		b.round = r
		r.open.Add(1)
	}
}

// seal closes the block being gathered. mu is held.
func (q *queue) seal(now time.Time) {
	q.seq++
	h := block.Header{
		Origin: q.pipeline.cfg.Origin, Epoch: q.pipeline.cfg.Epoch<<resetBits | q.resets,
		Seq: q.seq, Shard: q.id,
	}
	data, err := encode(q.builder, h)
	q.builder.Reset()
	q.local = false
	waiters, traced := q.waiters, q.traced
	q.waiters, q.traced = nil, nil
	if n := len(q.spare); n > 0 {
		q.waiters, q.spare = q.spare[n-1], q.spare[:n-1]
	}
	if err != nil {
		// Nothing was sent under this number. The messages came from our own
		// parser, so this is a defect and not a client's mistake.
		q.seq--
		q.pipeline.logger.Error("cannot encode block", "shard", q.id, "err", err)
		q.failed = append(q.failed, waiters...)
		return
	}
	q.pipeline.metrics.sealed(len(waiters), len(data), now.Sub(q.opened))
	if len(q.blocks) == 0 {
		q.heard = now
	}
	q.blocks = append(q.blocks, &sealed{seq: q.seq, data: data, waiters: waiters, traced: traced, at: now, opened: q.opened})
}

// transmission is a block to be sent outside of mu.
type transmission struct {
	b     *sealed
	gen   uint64
	first uint64 // sequence of the first block without an answer when it was sent
}

// next takes the blocks that may be sent now. mu is held.
func (q *queue) next() []transmission {
	if q.waiting || q.stopped {
		return nil
	}
	var out []transmission
	messages := 0
	for i := 0; q.sent < len(q.blocks) && i < inFlightMax; i++ {
		b := q.blocks[i]
		if messages += len(b.waiters); !q.sending.allows(messages) {
			break
		}
		if i == q.sent {
			b.sent = time.Now()
			out = append(out, transmission{b, q.gen, q.blocks[0].seq})
			q.sent++
		}
	}
	return out
}

// pump hands blocks to the router, on one goroutine at a time. A block that overtakes another
// one would be answered with a gap and have to be sent again.
func (q *queue) pump() {
	q.mu.Lock()
	defer q.mu.Unlock()
	if len(q.failed) > 0 {
		failed := q.failed
		q.failed = nil
		q.mu.Unlock()
		settleAll(failed, telemetry.Refused)
		q.mu.Lock()
	}
	if q.pumping {
		return
	}
	q.pumping = true
	for ts := q.next(); len(ts) > 0; ts = q.next() {
		q.mu.Unlock()
		for _, t := range ts {
			q.pipeline.router.Propose(q.id, rpc.Proposal{Data: t.b.data, InRound: q.inCommonRound(t.b)}, func(answer rpc.Answer, err error) {
				var res readings.Result
				if err == nil {
					res, err = answer.Result()
				}
				q.answered(t, res, err)
			})
		}
		q.mu.Lock()
	}
	q.pumping = false
}

// answered takes the answer to one transmission.
func (q *queue) answered(t transmission, res readings.Result, err error) {
	q.mu.Lock()
	var finished []*sealed
	var outcome telemetry.Outcome
	switch {
	case err != nil:
		if t.gen == q.gen {
			q.scheduleResend()
		}
	case res.Status == readings.StatusApplied:
		q.backoff = 0
		if finished, outcome = q.resolve(t.b), telemetry.Applied; finished != nil {
			q.recordCommit(time.Now(), t.b)
		}
	case res.Status == readings.StatusInvalid:
		finished, outcome = q.resolve(t.b), telemetry.Refused
	case res.Status == readings.StatusGap && t.gen == q.gen:
		if res.Next < t.first {
			finished = q.reset() // the shard has forgotten this origin
		} else {
			q.scheduleResend() // blocks before it were late, and may have arrived meanwhile
		}
	case res.Status == readings.StatusUnknown && t.gen == q.gen:
		finished = q.reset()
	}
	if q.builder.Len() > 0 {
		q.joinNextRound()
	}
	q.mu.Unlock()
	q.pump()
	for _, b := range finished {
		q.settle(b, outcome, res)
		if b.round != nil {
			b.round.owner.finish(b.round)
		}
	}
}

// recordCommit takes note that the shard has committed a block. mu is held.
func (q *queue) recordCommit(now time.Time, b *sealed) {
	q.heard = now
	q.sending.committed(now.Sub(b.sent))
	if q.stalled || len(b.waiters) == 0 { // the time that this block has waited says nothing about the load
		q.stalled = false
		return
	}
	q.pipeline.pace.answered(now, len(b.waiters), now.Sub(b.opened))
}

// watch notices when the shard stops answering. Publishes that wait for it are then counted
// separately, so that they do not keep out those for other shards.
func (q *queue) watch(now time.Time) {
	q.mu.Lock()
	defer q.mu.Unlock()
	if q.stalled || len(q.blocks) == 0 || now.Sub(q.heard) < q.pipeline.pace.stallAfter() {
		return
	}
	q.stalled = true
	for _, b := range q.blocks {
		for _, t := range b.waiters {
			q.pipeline.pace.hold(t)
		}
	}
	for _, t := range q.waiters {
		q.pipeline.pace.hold(t)
	}
}

// resolve takes an answered block out of the queue; nil when an earlier
// transmission of it was answered before. mu is held.
func (q *queue) resolve(b *sealed) []*sealed {
	for i, x := range q.blocks {
		if x == b {
			q.blocks = slices.Delete(q.blocks, i, i+1)
			if i < q.sent {
				q.sent--
			}
			return []*sealed{b}
		}
	}
	return nil
}

// scheduleResend sends everything again after a pause. mu is held.
func (q *queue) scheduleResend() {
	q.gen++
	q.sent, q.sending = 0, sendWindow{}
	if q.waiting {
		return
	}
	q.pipeline.metrics.resends.Inc()
	q.backoff = retry.Next(q.backoff, retryMin, retryMax)
	q.waiting = true
	if q.retry == nil {
		q.retry = time.AfterFunc(q.backoff, q.resend)
	} else {
		q.retry.Reset(q.backoff)
	}
}

func (q *queue) resend() {
	q.mu.Lock()
	q.waiting = false
	q.mu.Unlock()
	q.pump()
}

// reset gives up the blocks under way, whose outcome nobody knows any more, and begins a new
// epoch. mu is held. If there is no number left for another epoch, the queue stops: blocks
// under a number that was used before would get the outcomes of other blocks.
func (q *queue) reset() []*sealed {
	if q.builder.Len() > 0 {
		q.seal(time.Now()) // its messages must not overtake the others
	}
	given := q.blocks
	q.blocks, q.sent, q.seq = nil, 0, 0
	q.gen++
	if q.resets == resetsMax {
		q.stopped = true
		q.pipeline.logger.Error("shard rejects every epoch of this node: restart the node", "shard", q.id, "resets", q.resets)
		return given
	}
	q.resets++
	q.pipeline.logger.Warn("shard no longer tracks this node's blocks, starting a new epoch", "shard", q.id, "blocks", len(given))
	return given
}

// settle reports a finished block to everybody in it.
func (q *queue) settle(b *sealed, all telemetry.Outcome, res readings.Result) {
	at, now := telemetry.Write{Shard: q.id, Index: res.Index}, time.Since(q.pipeline.started)
	took := now - b.at.Sub(q.pipeline.started)
	q.pipeline.metrics.committed(took)
	if len(b.waiters) > 1 || b.round != nil {
		q.pipeline.busyAt.Store(int64(now))
	}
	q.record(b, all, &res, took)
	var counts traffic.Counts
	noteLosses(b.waiters, res.Losses)
	refused := overBudget{queue: q, data: b.data}
	for i, t := range b.waiters {
		o := outcomeAt(i, all, res.Outcomes)
		if o == telemetry.Refused && all == telemetry.Applied && refused.quarantine(i, t) {
			continue
		}
		counts.Count(o, now-t.began)
		if all == telemetry.Unknown {
			t.discard()
		} else {
			t.settleAt(o, at)
		}
	}
	clear(b.waiters)
	q.mu.Lock()
	q.window.Add(now, &counts)
	if len(q.spare) < inFlightMax {
		q.spare = append(q.spare, b.waiters[:0])
	}
	q.mu.Unlock()
}

// outcomeAt is that of message i of a block whose outcome is all.
func outcomeAt(i int, all telemetry.Outcome, each []telemetry.Outcome) telemetry.Outcome {
	switch {
	case all != telemetry.Applied || each == nil:
		return all
	case i < len(each):
		return each[i]
	}
	return telemetry.Unknown // the list is too short
}

func settleAll(waiters []waiter, o telemetry.Outcome) {
	for _, t := range waiters {
		t.settle(o)
	}
}

// stop gives up what has no outcome.
func (q *queue) stop() {
	q.mu.Lock()
	q.stopped = true
	if q.retry != nil {
		q.retry.Stop()
	}
	if q.expiry != nil {
		q.expiry.Stop()
	}
	given := q.waiters
	for _, b := range q.blocks {
		given = append(given, b.waiters...)
	}
	q.blocks, q.waiters, q.sent = nil, nil, 0
	q.gen++
	q.builder.Reset()
	q.mu.Unlock()
	settleAll(given, telemetry.Unknown)
}

var encodeBuffers = sync.Pool{New: func() any { return new([]byte) }}

// encode allocates once. A slice that grows column by column would leave three times its size as garbage.
func encode(b *block.Builder, h block.Header) (data []byte, err error) {
	buffer := encodeBuffers.Get().(*[]byte)
	defer encodeBuffers.Put(buffer)
	*buffer, err = b.Append((*buffer)[:0], h)
	return slices.Clone(*buffer), err
}
