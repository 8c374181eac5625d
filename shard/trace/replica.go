package trace

import (
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/sluice-iot/sluice/internal/lib/clock"
	"github.com/sluice-iot/sluice/internal/lib/wire"
	"github.com/sluice-iot/sluice/shard/device/readings"
	"github.com/sluice-iot/sluice/telemetry"
	"github.com/sluice-iot/sluice/telemetry/block"
)

// flushesKept is how many flushes of a shard an exporter can ask for. It asks every second, and the three lanes of a database
// flush about as often.
const flushesKept = 16

// scratchMax is the largest record for which a replica keeps memory: that of a full block of good messages.
const scratchMax = 16 << 10

// Replica records what the replica of a shard does. It implements machine.Observer.
type Replica struct {
	recorder *Recorder
	shard    telemetry.ShardID
	replayTo uint64
	leads    func() bool
	since    atomic.Int64 // it has seen every block from then on

	began   time.Time // under the lock of the machine, as scratch is
	scratch []byte

	mu      sync.Mutex // a leaf
	flushes []Flush
}

// Flush says what the store had of a shard at a time.
type Flush struct {
	Stored telemetry.Watermarks
	At     int64 // microseconds
}

// Replica begins to record a replica, whose log reaches up to replayTo already. leads does not block. r must not be nil.
func (r *Recorder) Replica(shard telemetry.ShardID, replayTo uint64, leads func() bool) *Replica {
	p := &Replica{recorder: r, shard: shard, replayTo: replayTo, leads: leads}
	p.since.Store(now())
	r.mu.Lock()
	defer r.mu.Unlock()
	r.replicas[shard] = p
	return p
}

// Close says that the replica of a shard sees no more blocks. Its records stay.
func (r *Recorder) Close(shard telemetry.ShardID) {
	if r != nil {
		r.mu.Lock()
		defer r.mu.Unlock()
		delete(r.replicas, shard)
	}
}

// Restored implements machine.Observer.
func (p *Replica) Restored() { p.since.Store(now()) }

// Applying implements machine.Observer.
func (p *Replica) Applying() { p.began = time.Now() }

// Applied implements machine.Observer.
func (p *Replica) Applied(index uint64, b *block.Block, outcomes []telemetry.Outcome, marks []readings.Mark) time.Duration {
	f := fate{index: index, at: clock.Micros(p.began), took: time.Since(p.began), outcomes: outcomes, marks: marks}
	if !p.recorder.remembers() {
		return f.took
	}
	if index <= p.replayTo {
		f.flags |= flagReplayed
	} else if p.leads() {
		f.flags |= flagLeader
	}
	for i := range b.Parts {
		part := &b.Parts[i]
		if m := part.Messages; m.From == m.To || outcomes != nil && outcomes[m.From] == telemetry.Unknown {
			continue
		}
		record := appendBlock(p.scratch[:0], b, part, &f)
		p.recorder.ring.add(recordBlock, f.at, record)
		if cap(record) <= scratchMax {
			p.scratch = record
		}
	}
	return f.took
}

// Stored implements machine.Observer.
func (p *Replica) Stored(w telemetry.Watermarks) {
	f := Flush{Stored: w, At: now()}
	p.mu.Lock()
	if len(p.flushes) == flushesKept {
		p.flushes = slices.Delete(p.flushes, 0, 1)
	}
	p.flushes = append(p.flushes, f)
	p.mu.Unlock()
	record := wire.AppendInt(p.scratch[:0], f.At)
	for _, n := range [...]uint64{uint64(p.shard), w.To[telemetry.LaneLive], w.To[telemetry.LaneLate], w.Gap.From, w.Gap.To} {
		record = wire.AppendUint(record, n)
	}
	p.recorder.ring.add(recordFlush, f.At, record)
}

// findFlushes gives applied messages the time of the first flush that has them.
func findFlushes(chunks []chunk, messages []Message) {
	for _, c := range chunks {
		for body := range c.records(recordFlush) {
			r := wire.NewReader(body)
			at, shard := r.Int(), telemetry.ShardID(r.Uint())
			var w telemetry.Watermarks
			w.To[telemetry.LaneLive], w.To[telemetry.LaneLate], w.Gap.From, w.Gap.To = r.Uint(), r.Uint(), r.Uint(), r.Uint()
			for i := range messages {
				if m := &messages[i]; m.Flushed == 0 && m.Shard == shard && m.Outcome == telemetry.Applied && w.Has(m.Lane, m.Index) {
					m.Flushed = at
				}
			}
		}
	}
}

// Flushes are the latest ones, oldest first, of those of the shards that have a replica here.
func (r *Recorder) Flushes(shards []telemetry.ShardID) map[telemetry.ShardID][]Flush {
	out := map[telemetry.ShardID][]Flush{}
	if r == nil {
		return out
	}
	for _, id := range shards {
		r.mu.Lock()
		p := r.replicas[id]
		r.mu.Unlock()
		if p != nil {
			p.mu.Lock()
			out[id] = slices.Clone(p.flushes)
			p.mu.Unlock()
		}
	}
	return out
}
