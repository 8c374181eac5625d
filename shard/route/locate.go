package route

import (
	"cmp"
	"context"
	"slices"
	"sync"
	"time"

	"github.com/sluice-iot/sluice/shard/rpc"
	"github.com/sluice-iot/sluice/telemetry"
)

const (
	// locateFiltersMax bounds a request to 250 KB, and the time for which it locks a shard to under a millisecond.
	locateFiltersMax = 4096
	// While subscriptions overlap, rounds start this far apart for each node of the cluster. A node then handles at
	// most 200 requests per second, in clusters of up to 20 nodes.
	locateGapPerNode = 5 * time.Millisecond
	locateGapMax     = 100 * time.Millisecond
)

// locator finds the shards that may have retained messages for wildcard filters. The subscriptions that arrive during
// one round share the next, which costs one request per node.
type locator struct {
	mu   sync.Mutex
	last *locateRound
}

// locateRound is run by the first subscription that joins it.
type locateRound struct {
	shards  uint32
	filters []string  // guarded by locator.mu until the round begins
	began   time.Time // likewise; zero while filters may join

	done       chan struct{}               // closed when the following fields are set
	matches    map[int][]telemetry.ShardID // by index of the filter
	unverified []telemetry.ShardID         // shards without a proven leader, which may have anything
}

// join adds a filter to a round that has not begun, so that the result reflects every earlier acknowledgement.
func (l *locator) join(filter string, shards uint32) (round, previous *locateRound, index int) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.last == nil || !l.last.began.IsZero() || l.last.shards != shards || len(l.last.filters) == locateFiltersMax {
		previous = l.last
		l.last = &locateRound{shards: shards, done: make(chan struct{})}
	}
	l.last.filters = append(l.last.filters, filter)
	return l.last, previous, len(l.last.filters) - 1
}

// locate returns the shards that must be read for a filter.
func (r *Router) locate(ctx context.Context, filter string, shards uint32) ([]telemetry.ShardID, error) {
	round, previous, index := r.locator.join(filter, shards)
	if index == 0 {
		r.runLocate(context.WithoutCancel(ctx), round, previous) // others depend on it, and askNodeMax bounds it
	}
	select {
	case <-round.done:
		return slices.Concat(round.matches[index], round.unverified), nil
	case <-ctx.Done():
		return nil, ctx.Err()
	}
}

func (r *Router) runLocate(ctx context.Context, round, previous *locateRound) {
	defer close(round.done)
	peers := r.dir.Peers()
	if previous != nil {
		<-previous.done
		if len(previous.filters) > 1 {
			gap := min(time.Duration(len(peers))*locateGapPerNode, locateGapMax)
			time.Sleep(gap - time.Since(previous.began))
		}
	}
	r.locator.mu.Lock()
	round.began = time.Now()
	r.locator.mu.Unlock()

	round.matches = map[int][]telemetry.ShardID{}
	for id, leader := range r.verifiedLeaders(ctx, peers, round) {
		if leader == nil {
			round.unverified = append(round.unverified, telemetry.ShardID(id))
			continue
		}
		for _, index := range leader.Filters {
			round.matches[index] = append(round.matches[index], leader.Shard)
		}
	}
}

// verifiedLeaders returns the response of each shard's leader, or nil if no quorum has confirmed one. It returns as soon as
// all are confirmed, so a stalled follower delays nothing.
func (r *Router) verifiedLeaders(ctx context.Context, peers []string, round *locateRound) []*rpc.Location {
	type response struct {
		peer     string
		replicas []rpc.Location
	}
	ctx, cancel := context.WithCancel(ctx)
	var asking sync.WaitGroup
	defer asking.Wait()
	defer cancel()
	request := rpc.EncodeLocate(round.filters)
	responses := make(chan response, len(peers))
	for _, peer := range peers {
		asking.Go(func() { responses <- response{peer, r.askLocate(ctx, peer, request)} })
	}
	leaders := make([]*rpc.Location, round.shards)
	known := replicasByPeer{}
	var claims []*rpc.Location
	for range peers {
		got := <-responses
		known[got.peer] = got.replicas
		for i := range got.replicas {
			if l := &got.replicas[i]; len(l.Voters) > 0 && uint32(l.Shard) < round.shards {
				claims = append(claims, l)
			}
		}
		claims = slices.DeleteFunc(claims, func(claim *rpc.Location) bool {
			if known.confirm(claim) {
				leaders[claim.Shard] = claim
			}
			return leaders[claim.Shard] != nil
		})
		if !slices.Contains(leaders, nil) {
			break
		}
	}
	return leaders
}

// askLocate returns nothing for a node that fails. Its shards are then read one by one.
func (r *Router) askLocate(ctx context.Context, peer string, request []byte) []rpc.Location {
	body, err := r.askNode(ctx, peer, request)
	if err != nil {
		return nil
	}
	replicas, err := rpc.DecodeLocations(body)
	if err != nil {
		return nil
	}
	return replicas
}

// replicasByPeer holds the responses of one round, each in the order of shards.
type replicasByPeer map[string][]rpc.Location

// confirm reports whether a quorum has seen no later term than the claim's. If so, no successor had been elected when the
// round began.
func (known replicasByPeer) confirm(claim *rpc.Location) bool {
	votes := 0
	for _, peer := range claim.Voters {
		replicas := known[peer]
		i, found := slices.BinarySearchFunc(replicas, claim.Shard, func(l rpc.Location, id telemetry.ShardID) int {
			return cmp.Compare(l.Shard, id)
		})
		if found && replicas[i].Term <= claim.Term {
			votes++
		}
	}
	return votes > len(claim.Voters)/2
}
