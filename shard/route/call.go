package route

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"time"

	"github.com/sluice-iot/sluice/internal/lib/wire"
	fencing "github.com/sluice-iot/sluice/internal/protocol/fence"
	"github.com/sluice-iot/sluice/shard/device"
	"github.com/sluice-iot/sluice/shard/device/membership"
	"github.com/sluice-iot/sluice/shard/rpc"
	"github.com/sluice-iot/sluice/store"
	"github.com/sluice-iot/sluice/telemetry"
)

// attemptMax is how long one replica may take to respond before the leader is
// looked for again: one that stands still never says so.
const attemptMax = time.Second

// routeRetry is the pause before a leader is looked for again.
const routeRetry = 50 * time.Millisecond

// Propose sends a request to a component, or an encoded block, to the leader of a shard. done is called
// exactly once: with the response, or with an error. After a NotLeaderError or rpc.ErrBusy nothing has
// been taken. After any other error the outcome is unknown until the same is sent again.
func (r *Router) Propose(id telemetry.ShardID, p rpc.Proposal, done func(rpc.Answer, error)) {
	leader := r.Leader(id)
	switch leader {
	case "":
		go done(rpc.Answer{}, &rpc.NotLeaderError{Shard: id})
	case r.self:
		r.host.Propose(id, p, func(answer rpc.Answer, err error) { done(answer, rpc.Classify(id, err)) })
	default:
		r.caller.Propose(leader, rpc.GroupOf(id), p.Encode(), r.underway.follow(id, leader, func(response []byte, err error) {
			if err == nil {
				response, err = rpc.ReadResponse(id, response)
			}
			r.learn(id, err)
			done(rpc.EncodedAnswer(response), err)
		}))
	}
}

// Call proposes a request until there is a response, ctx ends, or there is no hope (see search). The request
// must be harmless to apply twice. An rpc.ErrUncertain says that it may have been applied.
func (r *Router) Call(ctx context.Context, id telemetry.ShardID, request []byte) ([]byte, error) {
	return r.fence.change(ctx, func(ctx context.Context) ([]byte, error) { return r.call(ctx, id, request) })
}

func (r *Router) call(ctx context.Context, id telemetry.ShardID, request []byte) ([]byte, error) {
	if stamp, ok := fencing.FromContext(ctx); ok && device.IsRequest(request) {
		request = device.Fenced(request, stamp)
	}
	var taken, settled bool
	responses := make(chan []byte, 1) // to any attempt: a slow quorum responds to one that was given up
	response, err := r.retry(ctx, id, attemptMax, func(ctx context.Context) ([]byte, error) {
		response, err := r.proposeOnce(ctx, id, request, responses)
		// What did not come to the log says nothing about earlier attempts.
		refused := errors.As(err, new(*rpc.NotLeaderError)) || errors.Is(err, rpc.ErrBusy) || errors.Is(err, rpc.ErrVersion)
		settled = err == nil || final(err) && !refused
		taken = taken || !settled && !refused
		return response, err
	})
	if taken && !settled {
		err = fmt.Errorf("%w: %w", rpc.ErrUncertain, err)
	}
	return response, err
}

func (r *Router) proposeOnce(ctx context.Context, id telemetry.ShardID, request []byte, responses chan []byte) ([]byte, error) {
	failed := make(chan error, 1)
	r.Propose(id, rpc.Proposal{Data: request}, func(answer rpc.Answer, err error) {
		if err != nil {
			failed <- err
			return
		}
		select {
		case responses <- answer.Bytes():
		default: // there is one already
		}
	})
	select {
	case response := <-responses:
		return response, nil
	case err := <-failed:
		return nil, err
	case <-ctx.Done():
		return nil, ctx.Err()
	}
}

// Once is Call for a request that must have one effect and one response, however often it is sent under the
// same number. Without one it gets one.
func (r *Router) Once(ctx context.Context, id telemetry.ShardID, number device.ID, request []byte) ([]byte, error) {
	return r.fence.change(ctx, func(ctx context.Context) ([]byte, error) { return r.once(ctx, id, number, request) })
}

func (r *Router) once(ctx context.Context, id telemetry.ShardID, number device.ID, request []byte) ([]byte, error) {
	b, err := r.ask(ctx, id, attemptMax, []byte{rpc.Applied})
	if err != nil {
		return nil, err
	}
	in := wire.NewReader(b)
	base := in.Uint()
	if in.Err() != nil {
		return nil, in.Err()
	}
	if number == (device.ID{}) {
		_, _ = rand.Read(number[:]) // never fails, crypto/rand says
	}
	return r.call(ctx, id, device.Once(request, number, base))
}

// Query asks a component of a shard, and gets an answer that is not stale.
func (r *Router) Query(ctx context.Context, id telemetry.ShardID, kind device.Kind, request []byte) ([]byte, error) {
	return r.ask(ctx, id, attemptMax, append([]byte{rpc.Query, byte(kind)}, request...))
}

// Peek is Query without a proof that the replica leads: the answer may be stale for as long as a deposed leader
// believes in itself.
func (r *Router) Peek(ctx context.Context, id telemetry.ShardID, kind device.Kind, request []byte) ([]byte, error) {
	return r.ask(ctx, id, attemptMax, append([]byte{rpc.Peek, byte(kind)}, request...))
}

// ask sends a harmless request to the leader of a shard. One attempt takes patience at most, 0 for as long as it likes.
func (r *Router) ask(ctx context.Context, id telemetry.ShardID, patience time.Duration, request []byte) ([]byte, error) {
	return look(ctx, &r.fence, func() ([]byte, error) { return r.askLeader(ctx, id, patience, request) })
}

func (r *Router) askLeader(ctx context.Context, id telemetry.ShardID, patience time.Duration, request []byte) ([]byte, error) {
	return r.retry(ctx, id, patience, func(ctx context.Context) ([]byte, error) {
		return r.askReplica(ctx, r.Leader(id), id, request)
	})
}

func (r *Router) askReplica(ctx context.Context, peer string, id telemetry.ShardID, request []byte) ([]byte, error) {
	request = rpc.Limit(request, membership.Viewer(ctx))
	switch peer {
	case "":
		return nil, &rpc.NotLeaderError{Shard: id}
	case r.self:
		return rpc.ReadResponse(id, r.host.Respond(ctx, rpc.GroupOf(id), request))
	}
	response, err := r.caller.Call(ctx, peer, rpc.GroupOf(id), request)
	if err != nil {
		return nil, err
	}
	return rpc.ReadResponse(id, response)
}

// final reports whether an error is the leader's own response, which another attempt would not change: its store may
// be away for hours.
func final(err error) bool {
	for _, e := range []error{device.ErrNotFound, device.ErrInvalid, device.ErrForgotten, rpc.ErrVersion, store.ErrUnavailable, store.ErrRolledUp, fencing.ErrRevoked} {
		if errors.Is(err, e) {
			return true
		}
	}
	return false
}

// retry tries until there is a response, ctx ends, or there is no hope to find a leader (see search).
func (r *Router) retry(ctx context.Context, id telemetry.ShardID, patience time.Duration, try func(context.Context) ([]byte, error)) ([]byte, error) {
	looking := search{began: time.Now()}
	for {
		attempt, cancel := ctx, context.CancelFunc(func() {})
		if patience > 0 {
			attempt, cancel = context.WithTimeout(ctx, patience)
		}
		response, err := try(attempt)
		cancel()
		if err == nil || final(err) {
			return response, err
		}
		r.learn(id, err)
		if looking.over(time.Now(), r.quorum(id)) {
			return nil, r.leaderless(id, err)
		}
		select {
		case <-ctx.Done():
			return nil, r.leaderless(id, err)
		case <-time.After(routeRetry):
		}
	}
}

func (r *Router) learn(id telemetry.ShardID, err error) {
	var nl *rpc.NotLeaderError
	if errors.As(err, &nl) {
		r.mu.Lock()
		r.hints[id] = nl.Leader
		r.hinted[id] = time.Now()
		r.mu.Unlock()
	}
}

func (r *Router) shardOf(device string) (telemetry.ShardID, error) {
	n := r.dir.Shards()
	if n == 0 {
		return 0, fmt.Errorf("the cluster is not initialised: %w", store.ErrUnavailable)
	}
	return telemetry.ShardOf(device, n), nil
}
