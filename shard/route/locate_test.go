package route

import (
	"context"
	"fmt"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/sluice-iot/sluice/internal/lib/wire"
	"github.com/sluice-iot/sluice/shard/device/session"
	"github.com/sluice-iot/sluice/shard/rpc"
	"github.com/sluice-iot/sluice/telemetry"
)

// located is a cluster of the nodes a, b and c, seen from a fourth. A node without an entry runs an earlier release.
type located struct {
	unasked
	directory
	replicas map[string][]rpc.Location
	stalled  string
	calls    atomic.Int64
}

var voters = []string{"a", "b", "c"}

func (*located) Peers() []string       { return voters }
func (*located) Connected(string) bool { return true }

func (c *located) Call(ctx context.Context, peer string, _ uint32, _ []byte) ([]byte, error) {
	c.calls.Add(1)
	if peer == c.stalled {
		<-ctx.Done()
		return nil, ctx.Err()
	}
	time.Sleep(time.Millisecond)
	replicas, ok := c.replicas[peer]
	if !ok {
		return rpc.AppendResponse(nil, nil, rpc.ErrVersion), nil
	}
	body := wire.AppendUint(nil, uint64(len(replicas)))
	for i := range replicas {
		body = replicas[i].Append(body)
	}
	return rpc.AppendResponse(nil, body, nil), nil
}

func TestAShardIsSkippedOnlyIfAQuorumConfirmsItsLeader(t *testing.T) {
	type nodes = map[string][]rpc.Location
	empty := []rpc.Location{{Term: 5, Voters: voters}}
	follows := []rpc.Location{{Term: 5}}
	later := []rpc.Location{{Term: 6}}
	successor := []rpc.Location{{Term: 6, Voters: voters, Filters: []int{0}}}
	for name, c := range map[string]struct {
		replicas nodes
		stalled  string
		read     bool
	}{
		"no match":                   {replicas: nodes{"a": empty, "b": follows, "c": follows}},
		"stalled follower":           {replicas: nodes{"a": empty, "b": follows}, stalled: "c"},
		"deposed leader":             {replicas: nodes{"a": empty, "b": later, "c": later}, read: true},
		"successor has a match":      {replicas: nodes{"a": empty, "b": successor, "c": later}, read: true},
		"followers of older release": {replicas: nodes{"a": empty}, read: true},
		"leader of older release":    {replicas: nodes{"b": follows, "c": follows}, read: true},
		"voters without the replica": {replicas: nodes{"a": empty, "b": {{Shard: 1}}, "c": {}}, read: true},
	} {
		synctest.Test(t, func(t *testing.T) {
			cluster := &located{replicas: c.replicas, stalled: c.stalled}
			began := time.Now()
			shards, err := New("d", nil, cluster, cluster).locate(t.Context(), "cmnd/lamp/#", 1)
			if took := time.Since(began); err != nil || (len(shards) == 1) != c.read || took > time.Millisecond {
				t.Errorf("%s: shards %v after %v, %v; want a read: %v", name, shards, took, err, c.read)
			}
		})
	}
}

func TestWildcardsShareOnlyRoundsThatBeginAfterThem(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		cluster := &located{replicas: map[string][]rpc.Location{}}
		for id := range telemetry.ShardID(cluster.Shards()) {
			cluster.replicas["a"] = append(cluster.replicas["a"], rpc.Location{Shard: id, Voters: voters})
			cluster.replicas["b"] = append(cluster.replicas["b"], rpc.Location{Shard: id})
		}
		r := New("d", nil, cluster, cluster)
		var all sync.WaitGroup
		for i := range 100 {
			all.Go(func() {
				c := session.Cursor{Filter: fmt.Sprintf("cmnd/%d/#", i)}
				if _, err := r.Retained(t.Context(), &c); err != nil || !c.Done() {
					t.Errorf("%+v, %v; want a finished cursor", c, err)
				}
			})
			synctest.Wait()
		}
		all.Wait()
		if got := cluster.calls.Load(); got != 6 {
			t.Errorf("%d requests, want 3 for the first subscription and 3 for all others", got)
		}
	})
}
