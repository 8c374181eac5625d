package ingest

import (
	"time"

	"github.com/sluice-iot/sluice/internal/lib/clock"
	"github.com/sluice-iot/sluice/shard/device/readings"
	"github.com/sluice-iot/sluice/shard/trace"
	"github.com/sluice-iot/sluice/telemetry"
	"github.com/sluice-iot/sluice/telemetry/block"
)

// traced is a message of a span, in a block.
type traced struct {
	position int
	part     *trace.Part
}

// turnAway reports a publish that is not proposed.
func turnAway(rec *trace.Recorder, pub *telemetry.Publish, done func(telemetry.Result), r telemetry.Result) {
	rec.Refused(pub, &r)
	done(r)
}

// record tells the recorder of a finished block, before its publishers hear of it.
func (q *queue) record(b *sealed, all telemetry.Outcome, res *readings.Result, took time.Duration) {
	rec := q.pipeline.cfg.Trace
	if rec == nil || len(b.waiters) == 0 {
		return
	}
	if all != telemetry.Applied {
		rec.GivenUp(b.data)
		return
	}
	a := trace.Answer{Shard: q.id, Index: res.Index, Sealed: clock.Micros(b.at), Took: res.Took}
	a.Answered = a.Sealed + took.Microseconds()
	for _, t := range b.traced {
		t.part.Answer, t.part.Outcome = a, outcomeAt(t.position, all, res.Outcomes)
	}
	var buf [16]trace.Run
	runs := buf[:0]
	for _, t := range b.waiters {
		if n := len(runs); n == 0 || runs[n-1].Via != t.via || runs[n-1].Span != t.span {
			runs = append(runs, trace.Run{Via: t.via, Span: t.span})
		}
		runs[len(runs)-1].Messages++
	}
	rec.Sent(&a, runs)
}

// Unanswered are the blocks in which a message of a device may wait now, the one that is being gathered included.
func (i *Intake) Unanswered(device string) (blocks [][]byte) {
	p := i.pipeline.Load()
	if p == nil {
		return nil
	}
	homes := p.homes.Load()
	q := homes.queues[telemetry.ShardOf(device, homes.count)]
	q.mu.Lock()
	defer q.mu.Unlock()
	for _, b := range q.blocks {
		if len(b.waiters) > 0 {
			blocks = append(blocks, b.data)
		}
	}
	if q.builder.Len() > 0 {
		if data, err := q.builder.Append(nil, block.Header{Origin: p.cfg.Origin, Shard: q.id}); err == nil { // seal reports an error
			blocks = append(blocks, data)
		}
	}
	return blocks
}
