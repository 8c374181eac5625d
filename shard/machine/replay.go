package machine

import (
	"math"

	"github.com/sluice-iot/sluice/anomaly"
	"github.com/sluice-iot/sluice/shard/device/readings"
	"github.com/sluice-iot/sluice/shard/extension"
	"github.com/sluice-iot/sluice/telemetry"
	"github.com/sluice-iot/sluice/telemetry/block"
)

// Replay is the state machine of one shard without raft, disk and store. It applies a log
// again to check it, and takes the place of a shard in tests of other packages. It is not
// safe for concurrent use.
type Replay struct {
	machine *Machine
	log     entries
}

// entries are those of a log in memory, of which nothing is ever lost.
type entries map[uint64][]byte

// Data implements Log.
func (l entries) Data(index, _ uint64) ([]byte, error) { return l[index], nil }

// Holds implements Log.
func (l entries) Holds(uint64, uint64) (uint64, bool) { return 1, true }

// NewReplay returns a state machine before its first entry, with the detectors'
// default parameters.
func NewReplay(id telemetry.ShardID, features extension.Factory) *Replay {
	log := entries{}
	return &Replay{machine: New(Config{Shard: id, Detector: anomaly.New(anomaly.DefaultParams()), Features: features, Log: log}), log: log}
}

// Apply applies one entry, of term 1; indexes ascend. The answer to a block is a
// Result.
func (r *Replay) Apply(index uint64, entry []byte) any { return r.ApplyAt(index, 1, entry) }

// ApplyAt applies one entry of a log with its term.
func (r *Replay) ApplyAt(index, term uint64, entry []byte) any {
	r.machine.anomalies.TakeEvents()
	r.log[index] = entry
	return r.machine.apply(index, term, entry)
}

// Pass takes note of a change of the members, as a replica does.
func (r *Replay) Pass(index, term uint64) {
	r.machine.Apply([]Entry{{Index: index, Term: term, Own: true}}, nil)
}

// Digest is the fingerprint of the state, the same as that of a replica which
// has applied the same log.
func (r *Replay) Digest() uint64 {
	_, digest := r.machine.Digest()
	return digest
}

// EachPending calls fn for every reading that becomes a row and is not flushed,
// in the order of the log. The arguments are valid until it returns.
func (r *Replay) EachPending(fn func(*block.Block, *block.Entry, *block.Reading)) error {
	for p := range r.machine.pending.between(0, math.MaxUint64).All() {
		if err := r.each(p, func(b *block.Block, e *block.Entry, rd *block.Reading, _ float32) { fn(b, e, rd) }); err != nil {
			return err
		}
	}
	return nil
}

// EachScore calls fn for every reading of the entry at index that became a row,
// with its score, if that entry was applied last. The arguments are valid until
// it returns.
func (r *Replay) EachScore(index uint64, fn func(*block.Block, *block.Entry, *block.Reading, float32)) error {
	blocks := r.machine.pending.blocks
	if len(blocks) == 0 || blocks[len(blocks)-1].index != index {
		return nil
	}
	return r.each(blocks[len(blocks)-1], fn)
}

func (r *Replay) each(p *Block, fn func(*block.Block, *block.Entry, *block.Reading, float32)) error {
	var b block.Block
	return r.machine.Readings(p, &b, func(e *block.Entry, rd *block.Reading, k readings.Mark) { fn(&b, e, rd, k.Score) })
}
