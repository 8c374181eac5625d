package shard

import (
	"runtime"

	"github.com/hashicorp/raft"

	"github.com/sluice-iot/sluice/cluster/raftgroup"
)

// turns lets only as many replicas of a node apply a large batch at a time as it has cores. Go gives each goroutine that
// computes 10 ms in turn. Behind two dozen of them, every ping and every sync would wait for a good part of a second: the
// node would count as gone or its disk as slow, and elections would add to its load. The zero value lets all pass.
type turns chan struct{}

func newTurns() turns { return make(turns, runtime.GOMAXPROCS(0)) }

// turnBytes of blocks are some fifty messages, which take a few hundred microseconds.
const turnBytes = 1 << 10

// take waits for a turn if the batch is large.
func (t turns) take(batch []*raft.Log) (done func()) {
	size := 0
	for _, l := range batch {
		size += len(l.Data)
	}
	if t == nil || size < turnBytes && len(batch) < raftgroup.AppendEntriesMax {
		return func() {}
	}
	t <- struct{}{}
	return func() { <-t }
}
