package machine

import (
	"time"

	"github.com/sluice-iot/sluice/shard/device/readings"
	"github.com/sluice-iot/sluice/telemetry"
	"github.com/sluice-iot/sluice/telemetry/block"
)

// Observer watches the way of blocks through a machine. It has the clock that the machine must not have, and no influence on
// the state. Its methods are called under the machine's lock: they compute, and keep nothing of their arguments.
type Observer interface {
	// Applying comes before every block, also one that turns out to be a repeat.
	Applying()
	// Applied comes after a block that was new, and returns how long that has taken. outcomes are as in readings.Applied.
	Applied(index uint64, b *block.Block, outcomes []telemetry.Outcome, marks []readings.Mark) time.Duration
	// Stored tells how far the store has come.
	Stored(telemetry.Watermarks)
	// Restored says that a snapshot has taken the place of entries.
	Restored()
}

// applyBlock applies a block of telemetry. See Apply for the answer. mu is held.
func (m *Machine) applyBlock(data []byte) any {
	if o := m.cfg.Observer; o != nil {
		o.Applying()
	}
	if !block.IsMerged(data) {
		res, p, _ := m.readings.ApplyBlock(m.at(), data)
		res.Took = m.addPending(data, &p)
		return res
	}
	results, p, err := m.readings.ApplyMerged(m.at(), data)
	if err != nil {
		return err
	}
	took := m.addPending(data, &p)
	for i := range results {
		results[i].Took = took
	}
	return results
}

// addPending keeps a block for the store if it was new, and returns how long it took to apply. mu is held.
func (m *Machine) addPending(data []byte, p *readings.Applied) time.Duration {
	if p.Block == nil {
		return 0
	}
	m.applyCost.Add(int64(len(p.Block.Messages))*int64(messageCost) + int64(len(p.Marks))*int64(readingCost))
	m.pending.add(&Block{index: m.index, term: m.term, data: data, messages: p.Messages, rows: p.Rows, marks: p.Marks, again: p.Again})
	if o := m.cfg.Observer; o != nil {
		return o.Applied(m.index, p.Block, p.Outcomes, p.Marks)
	}
	return 0
}

// observeStored tells the observer what the store has. mu is held.
func (m *Machine) observeStored(w telemetry.Watermarks) {
	if o := m.cfg.Observer; o != nil {
		o.Stored(w)
	}
}
