package route

import (
	"context"
	"fmt"
	"math/rand/v2"
	"sync"
	"time"

	"github.com/sluice-iot/sluice/internal/lib/wire"
	"github.com/sluice-iot/sluice/shard/device"
	"github.com/sluice-iot/sluice/shard/rpc"
	"github.com/sluice-iot/sluice/store"
	"github.com/sluice-iot/sluice/telemetry"
)

// Host has the replicas of this node. It is implemented by shard.Host.
type Host interface {
	// Leader is the leader that the replica of a shard here knows, which may be this
	// node; "" if it knows none. here is false if there is no replica.
	Leader(id telemetry.ShardID) (peer string, here bool)
	// Votes reports whether there is one that votes.
	Votes(id telemetry.ShardID) bool
	// Propose hands a request to the replica here. It never blocks, and done is called once.
	Propose(id telemetry.ShardID, p rpc.Proposal, done func(rpc.Answer, error))
	// Respond responds to a request as other nodes send it.
	Respond(ctx context.Context, group uint32, request []byte) []byte
}

// Caller reaches other nodes.
type Caller interface {
	// Propose sends a request to a peer's replica; done is called exactly once
	// with the response of its Host.Accept, or with an error after which the request's
	// fate is unknown.
	Propose(peer string, group uint32, request []byte, done func(response []byte, err error))
	// Call sends a request to a peer and waits for the response of Host.Respond.
	Call(ctx context.Context, peer string, group uint32, request []byte) ([]byte, error)
	// Connected reports whether a peer can be reached right now.
	Connected(peer string) bool
}

// Directory tells where shards live.
type Directory interface {
	// Shards is the number of shards; 0 until the cluster is initialised.
	Shards() uint32
	// Groups is that with the shards that have no devices any more, or not yet.
	Groups() uint32
	// Replicas lists the peer ids of a shard's replicas.
	Replicas(telemetry.ShardID) []string
	// Peers lists the peer ids of all nodes.
	Peers() []string
}

// Router finds the leader of a shard from any node and asks it.
type Router struct {
	// Fitness may be nil, and is set before the first request.
	Fitness Fitness

	self   string // peer id of this node
	host   Host
	caller Caller
	dir    Directory

	mu       sync.Mutex
	hints    map[telemetry.ShardID]string    // leaders of shards without a replica here
	hinted   map[telemetry.ShardID]time.Time // when each hint arrived
	retained map[telemetry.ShardID]*retainedQueue

	locator  locator
	underway underway
	fence    fence
}

// New routes for a node with its host.
func New(self string, host Host, caller Caller, dir Directory) *Router {
	r := &Router{self: self, host: host, caller: caller, dir: dir, hints: map[telemetry.ShardID]string{}, retained: map[telemetry.ShardID]*retainedQueue{}}
	r.hinted = map[telemetry.ShardID]time.Time{}
	r.underway.leader = r.known
	return r
}

// Leader is the peer that most probably leads a shard, "" when nobody is known.
func (r *Router) Leader(id telemetry.ShardID) string {
	// A replica that is still to be built may not have heard of a leader.
	if leader, here := r.host.Leader(id); here && (leader != "" || r.host.Votes(id)) {
		return leader
	}
	r.mu.Lock()
	hint := r.hints[id]
	hinted := r.hinted[id]
	r.mu.Unlock()
	if hint != "" && r.caller.Connected(hint) && (!r.unfit(hint) || time.Since(hinted) < unfitHintLife) {
		return hint
	}
	var up []string
	for _, p := range r.dir.Replicas(id) {
		if p != r.self && r.caller.Connected(p) {
			up = append(up, p)
		}
	}
	if len(up) == 0 {
		return ""
	}
	up = r.preferFit(up)
	return up[rand.IntN(len(up))]
}

// Readings answers for one device, flushed and unflushed rows as one.
func (r *Router) Readings(ctx context.Context, q store.Query) ([]store.Point, error) {
	id, err := r.shardOf(q.Device)
	if err != nil {
		return nil, err
	}
	return r.readings(ctx, id, q)
}

func (r *Router) readings(ctx context.Context, id telemetry.ShardID, q store.Query) ([]store.Point, error) {
	b, err := r.ask(ctx, id, 0, append([]byte{rpc.Readings}, rpc.EncodeQuery(&q)...))
	if err != nil {
		return nil, err
	}
	wr := wire.NewReader(b)
	points := rpc.DecodePoints(wr)
	return points, wr.Err()
}

// Buckets answers for one device, flushed and unflushed rows as one.
func (r *Router) Buckets(ctx context.Context, q store.Aggregate) ([]store.Bucket, error) {
	id, err := r.shardOf(q.Device)
	if err != nil {
		return nil, err
	}
	return r.buckets(ctx, id, q)
}

func (r *Router) buckets(ctx context.Context, id telemetry.ShardID, q store.Aggregate) ([]store.Bucket, error) {
	b, err := r.ask(ctx, id, 0, append([]byte{rpc.Buckets}, rpc.EncodeAggregate(&q)...))
	if err != nil {
		return nil, err
	}
	wr := wire.NewReader(b)
	buckets := rpc.DecodeBuckets(wr)
	return buckets, wr.Err()
}

// AcceptLoss lets a shard continue to flush after its database has lost rows that the log no
// longer has; ErrNotFound if it has lost none.
func (r *Router) AcceptLoss(ctx context.Context, id telemetry.ShardID) error {
	if uint32(id) >= r.dir.Groups() {
		return fmt.Errorf("shard %d: %w", id, device.ErrNotFound)
	}
	_, err := r.ask(ctx, id, attemptMax, []byte{rpc.Accept})
	return err
}
