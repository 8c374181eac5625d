package sites

import (
	"context"
	"errors"
	"sync"
	"time"

	"github.com/sluice-iot/sluice/cluster/noderpc"
	"github.com/sluice-iot/sluice/internal/lib/wire"
	"github.com/sluice-iot/sluice/internal/protocol/fence"
	"github.com/sluice-iot/sluice/store/lineage"
	"github.com/sluice-iot/sluice/telemetry"
)

// askHistories returns the encoded history of each shard that a node leads.
var askHistories = noderpc.Method[struct{}, map[telemetry.ShardID][]byte]{Name: "shard-histories", Bulk: true}

var errLeaderless = errors.New("a shard has no leader")

// histories has the history of each shard.
type histories []lineage.History

// positions encodes the end of each history.
func (h histories) positions() (b []byte) {
	for _, history := range h {
		p := history.Position()
		b = wire.AppendUint(wire.AppendInt(b, int64(p.Timeline)), p.Index)
	}
	return b
}

// compare reports whether the shards still have the positions, and whether all have kept their leaders since. A shard that a
// resize has removed has handed its state to the others.
func (h histories) compare(positions []byte) (contained, unchanged bool) {
	in, unchanged := wire.NewReader(positions), true
	for _, history := range h {
		if in.Len() == 0 {
			return true, false
		}
		p := lineage.Position{Timeline: lineage.ID(in.Int()), Index: in.Uint()}
		if in.Err() != nil || history.Diverges(p) {
			return false, false
		}
		unchanged = unchanged && p.Timeline == history.Latest().ID
	}
	return true, unchanged && in.Len() == 0
}

// historyCache lets the sites that connect together share one request to the nodes.
type historyCache struct {
	mu        sync.Mutex // held during the request
	requested time.Time
	histories histories
	err       error
}

// histories returns histories that include all entries acknowledged before the call.
func (s *Service) histories(ctx context.Context) (histories, error) {
	called, c := time.Now(), &s.historyCache
	c.mu.Lock()
	defer c.mu.Unlock()
	if !c.requested.After(called) {
		c.requested = time.Now()
		c.histories, c.err = s.requestHistories(fence.Detach(ctx))
	}
	return c.histories, c.err
}

func (s *Service) requestHistories(ctx context.Context) (histories, error) {
	ctx, cancel := context.WithTimeout(ctx, presenceTimeout)
	defer cancel()
	answers := askHistories.AskAll(ctx, s.deps.Nodes, s.deps.Peers(), struct{}{})
	all := make(histories, s.deps.ShardCount())
	for id := range all {
		for _, answer := range answers {
			in := wire.NewReader(answer.Value[telemetry.ShardID(id)])
			if h := lineage.Read(in); in.Err() == nil && h.Latest().Term > all[id].Latest().Term {
				all[id] = h
			}
		}
		if all[id] == nil {
			return nil, errLeaderless
		}
	}
	return all, nil
}

func (s *Service) localHistories(ctx context.Context, _ struct{}) (map[telemetry.ShardID][]byte, error) {
	led := map[telemetry.ShardID][]byte{}
	for id := range telemetry.ShardID(s.deps.ShardCount()) {
		if h := s.deps.History(ctx, id); h != nil {
			led[id] = h.Append(nil)
		}
	}
	return led, nil
}
