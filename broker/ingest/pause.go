package ingest

import (
	"slices"
	"time"

	"github.com/sluice-iot/sluice/telemetry"
)

// Pause keeps publishes, in their order, until Resume: the number of shards is about to change.
func (p *Pipeline) Pause() { p.gate.Close() }

// hold keeps a publish, which belongs to the pipeline until it is reported.
func (p *Pipeline) hold(pub *telemetry.Publish, done func(telemetry.Result)) {
	began := time.Since(p.started)
	kept := p.gate.Hold(pub.Cost(), p.cfg.BytesOpenMax, func() {
		p.pending.Add(1)
		p.publish(pub, began, done)
	})
	if !kept { // no refusal, after which clients drop a message
		turnAway(p.cfg.Trace, pub, done, telemetry.Result{Unknown: 1, Reason: "the number of shards is changing: send it again"})
	}
}

// Quiet reports whether the shards have answered every block from before Pause, also those that nobody waits for any more.
func (p *Pipeline) Quiet() bool {
	return p.gate.Empty() && p.pending.Load() == 0 && !slices.ContainsFunc(p.homes.Load().queues, func(q *queue) bool {
		q.mu.Lock()
		defer q.mu.Unlock()
		return len(q.blocks)+q.builder.Len() > 0
	})
}

// Resume lets publishes go on, to so many shards. Their number may be another one only after Quiet.
func (p *Pipeline) Resume(shards uint32) {
	p.place(shards)
	p.gate.Open()
}

// homes are the queues of the shards. One that has lost its devices keeps its queue: the shard knows how far that has counted.
type homes struct {
	count  uint32
	queues []*queue
}

func (p *Pipeline) place(shards uint32) {
	next := &homes{count: shards}
	if was := p.homes.Load(); was != nil {
		next.queues = slices.Clone(was.queues)
	}
	for id := len(next.queues); id < int(shards); id++ {
		next.queues = append(next.queues, newQueue(p, telemetry.ShardID(id), shards))
	}
	p.homes.Store(next)
}
