package route

import (
	"context"
	"encoding/json"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/sluice-iot/sluice/internal/lib/wire"
	"github.com/sluice-iot/sluice/shard/device"
	"github.com/sluice-iot/sluice/shard/device/membership"
	"github.com/sluice-iot/sluice/shard/rpc"
	"github.com/sluice-iot/sluice/store"
	"github.com/sluice-iot/sluice/telemetry"
)

// QueryAll asks a component of all shards, or of some, and returns what each of them responded exactly once, unless there
// is no hope for one of them (see search).
func (r *Router) QueryAll(ctx context.Context, kind device.Kind, request []byte, some ...telemetry.ShardID) (map[telemetry.ShardID][]byte, error) {
	return look(ctx, &r.fence, func() (map[telemetry.ShardID][]byte, error) { return r.queryAll(ctx, kind, request, some) })
}

func (r *Router) queryAll(ctx context.Context, kind device.Kind, request []byte, some []telemetry.ShardID) (map[telemetry.ShardID][]byte, error) {
	shards := r.dir.Groups()
	if shards == 0 {
		return nil, fmt.Errorf("the cluster is not initialised: %w", store.ErrUnavailable)
	}
	wanted := slices.Compact(slices.Sorted(slices.Values(some)))
	for id := telemetry.ShardID(0); len(some) == 0 && uint32(id) < shards; id++ {
		wanted = append(wanted, id)
	}
	request = append([]byte{rpc.QueryAll, byte(kind)}, request...)
	looking := search{began: time.Now()}
	// Unfit nodes rarely lead, so the first attempt does not wait for them.
	for peers := r.preferFit(r.dir.Peers()); ; peers = r.dir.Peers() {
		out, seen := map[telemetry.ShardID][]byte{}, map[telemetry.ShardID]int{}
		nodes, err := r.askNodes(ctx, peers, request)
		if err != nil {
			return nil, err
		}
		for _, b := range nodes {
			for in := wire.NewReader(b); in.Len() > 0; {
				id := telemetry.ShardID(in.Uint())
				out[id] = in.Blob()
				if seen[id]++; in.Err() != nil {
					return nil, fmt.Errorf("decode responses of shards: %w", in.Err())
				}
			}
		}
		var missing []telemetry.ShardID
		quorum, once, led := true, true, true
		for _, id := range wanted {
			once = once && seen[id] == 1
			if seen[id] == 0 {
				missing = append(missing, id)
				quorum, led = quorum && r.quorum(id), led && r.Leader(id) != ""
			}
		}
		if once {
			return out, nil
		}
		if ctx.Err() != nil && quorum && led && len(missing) > 0 {
			return nil, fmt.Errorf("the request timed out before %d of %d shards responded: %w", len(missing), len(wanted), store.ErrUnavailable)
		}
		if looking.over(time.Now(), quorum) || ctx.Err() != nil {
			if len(missing) == 0 {
				return nil, fmt.Errorf("too many leader changes: %w", store.ErrUnavailable)
			}
			return nil, r.severalLeaderless(missing)
		}
		select {
		case <-ctx.Done():
		case <-time.After(routeRetry):
		}
	}
}

// askNodes sends one request to the peers that can be reached. The error is the response of one of them: asking
// again would not change it.
func (r *Router) askNodes(ctx context.Context, peers []string, request []byte) (map[string][]byte, error) {
	var mu sync.Mutex
	var failed error
	out := map[string][]byte{}
	var wg sync.WaitGroup
	for _, p := range peers {
		wg.Go(func() {
			b, err := r.askNode(ctx, p, request)
			mu.Lock()
			defer mu.Unlock()
			switch {
			case err == nil:
				out[p] = b
			case final(err):
				failed = fmt.Errorf("%s: %w", p, err)
			} // who does not respond is missing from the map
		})
	}
	wg.Wait()
	return out, failed
}

// askNodeMax bounds the wait for one node, so that a dead one does not make a
// question about the living ones slow.
const askNodeMax = 2 * time.Second

func (r *Router) askNode(ctx context.Context, peer string, request []byte) ([]byte, error) {
	request = rpc.Limit(request, membership.Viewer(ctx))
	if peer == r.self {
		return rpc.ReadResponse(0, r.host.Respond(ctx, 0, request))
	}
	if !r.caller.Connected(peer) {
		return nil, fmt.Errorf("%s is not connected", peer)
	}
	ctx, cancel := context.WithTimeout(ctx, askNodeMax)
	defer cancel()
	b, err := r.caller.Call(ctx, peer, 0, request)
	if err != nil {
		return nil, err
	}
	return rpc.ReadResponse(0, b)
}

// Status is what every node that answers says of its replicas, by peer id.
func (r *Router) Status(ctx context.Context, digests bool) (map[string][]rpc.ReplicaStatus, error) {
	question := []byte{rpc.Status}
	if digests {
		question[0] = rpc.Digests
	}
	out := map[string][]rpc.ReplicaStatus{}
	nodes, err := r.askNodes(ctx, r.dir.Peers(), question)
	if err != nil {
		return nil, err
	}
	for p, b := range nodes {
		var st []rpc.ReplicaStatus
		if err := json.Unmarshal(b, &st); err != nil {
			return nil, fmt.Errorf("decode status of %s: %w", p, err)
		}
		out[p] = st
	}
	return out, nil
}

// Member implements Peers.
func (r *Router) Member(ctx context.Context, peer string, shard telemetry.ShardID, admit bool) (rpc.Membership, error) {
	q := []byte{rpc.Member, 0}
	if admit {
		q[1] = 1
	}
	var m rpc.Membership
	b, err := r.caller.Call(ctx, peer, rpc.GroupOf(shard), q)
	if err != nil {
		return m, err
	}
	if b, err = rpc.ReadResponse(shard, b); err != nil {
		return m, err
	}
	return m, json.Unmarshal(b, &m)
}

// Rebuild implements Peers.
func (r *Router) Rebuild(ctx context.Context, shard telemetry.ShardID, peer string, below uint32) error {
	_, err := r.askLeader(ctx, shard, attemptMax, wire.AppendString(wire.AppendUint([]byte{rpc.Rebuild}, uint64(below)), peer))
	return err
}

// within bounds n by a limit. The limit may come from another node and be negative.
func within(limit, n int) int { return max(0, min(limit, n)) }
