package shard

import (
	"runtime"

	"github.com/sluice-iot/sluice/cluster/raftgroup"
)

// turns lets only as many replicas of a node catch up at a time as it has cores. Go gives each goroutine that computes 10 ms
// in turn. Behind two dozen of them, every step of an acknowledgement, a ping or a sync would wait for a quarter of a second,
// and the node would count as gone or its disk as slow. The zero value lets all pass.
type turns chan struct{}

func newTurns() turns { return make(turns, runtime.GOMAXPROCS(0)) }

// take waits for a turn if a batch of so many entries says that more are waiting behind it.
func (t turns) take(entries int) (done func()) {
	if t == nil || entries < raftgroup.AppendEntriesMax {
		return func() {}
	}
	t <- struct{}{}
	return func() { <-t }
}
