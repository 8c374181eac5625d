package shard

import (
	"encoding/json"
	"slices"
	"sync"

	"github.com/hashicorp/raft"

	"github.com/sluice-iot/sluice/store/lineage"
)

// keyTimeline is the latest timeline that a replica has applied, in the stable store. After a restart Raft may overwrite the
// log before it is applied again, and then nothing else shows which history the replica's files are of.
var keyTimeline = []byte("Timeline")

// positions are entries that a replica has committed, other than the one that its machine has applied last.
type positions struct {
	mu       sync.Mutex
	stored   lineage.Timeline // see keyTimeline
	started  lineage.Position // committed before the replica was opened
	replaced lineage.Position // applied before the latest snapshot from a leader
}

// load reads the position before a start. committed is the index that the log remembers.
func (p *positions) load(log Log, committed uint64) {
	b, err := log.Get(keyTimeline)
	if err != nil || json.Unmarshal(b, &p.stored) != nil {
		return // it has applied no timeline yet
	}
	p.started = lineage.Position{Timeline: p.stored.ID, Index: p.stored.First}
	var l raft.Log
	if committed > p.stored.First && log.GetLog(committed, &l) == nil && l.Term == p.stored.Term && l.Type == raft.LogCommand {
		p.started.Index = committed
	}
}

// store remembers a timeline, unless it is replayed. It is called by the goroutine that applies the log.
func (p *positions) store(log Log, t lineage.Timeline) error {
	if t.First <= p.stored.First {
		return nil
	}
	p.stored = t
	b, err := json.Marshal(t)
	if err != nil {
		return err
	}
	return log.Set(keyTimeline, b)
}

func (p *positions) replace(applied lineage.Position) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.replaced = applied
}

// list returns them with the applied one.
func (p *positions) list(applied lineage.Position) []lineage.Position {
	p.mu.Lock()
	defer p.mu.Unlock()
	return slices.DeleteFunc([]lineage.Position{p.started, p.replaced, applied}, func(p lineage.Position) bool { return p.Timeline == 0 })
}
