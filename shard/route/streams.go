package route

import (
	"context"
	"errors"
	"fmt"
	"io"
	"time"

	"github.com/sluice-iot/sluice/cluster/mux"
	"github.com/sluice-iot/sluice/internal/lib/retry"
	"github.com/sluice-iot/sluice/internal/lib/wire"
	"github.com/sluice-iot/sluice/shard/query/stream"
	"github.com/sluice-iot/sluice/shard/rpc"
	"github.com/sluice-iot/sluice/store"
	"github.com/sluice-iot/sluice/telemetry"
)

const (
	// pollTimeout gives up on a node that stands still. A running one answers each poll within a second.
	pollTimeout = 20 * time.Second
	// cancelTimeout is short, because a stream also expires by itself.
	cancelTimeout = 200 * time.Millisecond
	// streamAttempts covers the failure of a node while its shard computes a result.
	streamAttempts = 3
	// streamMovesMax is larger, because leaders leave a node at each stall of its disk and return within seconds.
	streamMovesMax = 10
)

var (
	errStreamLost  = fmt.Errorf("the node stopped responding during the query: %w", store.ErrUnavailable)
	errLeaderMoved = fmt.Errorf("the leader changed during the query: %w", store.ErrUnavailable)
)

// OpenStream starts a query on the leader of a shard. The caller must close the reader.
func (r *Router) OpenStream(ctx context.Context, id telemetry.ShardID, kind rpc.StreamKind, request []byte) (*stream.Reader, error) {
	remote := &streamRemote{router: r, shard: id, turn: r.fence.turn.Load(), exempt: exempt(ctx)}
	request = append([]byte{rpc.OpenStream, byte(kind)}, request...)
	response, err := look(ctx, &r.fence, func() ([]byte, error) {
		return r.retry(ctx, id, pollTimeout, func(ctx context.Context) ([]byte, error) {
			remote.peer = r.Leader(id)
			return r.askReplica(ctx, remote.peer, id, request)
		})
	})
	if err != nil {
		return nil, err
	}
	return stream.NewReader(remote, response)
}

// EachFrame is OpenStream with a callback. A frame is valid until use returns. If the leader fails or changes before the first
// frame, the query is repeated on the next one.
func (r *Router) EachFrame(ctx context.Context, id telemetry.ShardID, kind rpc.StreamKind, request []byte, use func(frame []byte) error) error {
	failures := 0
	moves := 0
	for {
		reader, err := r.OpenStream(ctx, id, kind, request)
		if err != nil {
			return err
		}
		used, err := drain(ctx, reader, use)
		switch {
		case errors.Is(err, errLeaderMoved):
			moves++
		case errors.Is(err, errStreamLost):
			failures++
		default:
			return err
		}
		if used || failures == streamAttempts || moves > streamMovesMax {
			return err
		}
	}
}

func drain(ctx context.Context, reader *stream.Reader, use func([]byte) error) (used bool, err error) {
	defer reader.Close()
	for ; ; used = true {
		frame, err := reader.Next(ctx)
		if errors.Is(err, io.EOF) {
			return used, nil
		}
		if err != nil {
			return used, err
		}
		if err := use(frame); err != nil {
			return true, err
		}
	}
}

// Scan opens the rpc.StreamScan of a shard that devices have left.
func (e Earlier) Scan(ctx context.Context, id telemetry.ShardID, request []byte) (*stream.Reader, error) {
	return e.OpenStream(Exempt(ctx), id, rpc.StreamScan, request)
}

// streamRemote implements stream.Remote.
type streamRemote struct {
	router *Router
	shard  telemetry.ShardID
	peer   string
	turn   uint64 // of the fence
	exempt bool
}

func (s *streamRemote) Poll(ctx context.Context, id uint64) ([]byte, error) {
	attempt, cancel := context.WithTimeout(ctx, pollTimeout)
	defer cancel()
	for {
		response, err := s.router.askReplica(attempt, s.peer, s.shard, wire.AppendUint([]byte{rpc.PollStream}, id))
		_, moved := errors.AsType[*rpc.NotLeaderError](err)
		switch {
		case ctx.Err() != nil:
			return nil, ctx.Err()
		case !s.exempt && s.router.fence.turn.Load() != s.turn:
			return nil, ErrResizing
		case err == nil || final(err):
			return response, err
		case moved:
			s.router.learn(s.shard, err)
			return nil, fmt.Errorf("shard %d on %s: %s: %w", s.shard, s.peer, err.Error(), errLeaderMoved)
		case !errors.Is(err, mux.ErrBusy) || !retry.Wait(attempt, routeRetry): // a busy node has not seen the poll
			// The cause is not wrapped, because it can be io.EOF.
			return nil, fmt.Errorf("shard %d on %s: %s: %w", s.shard, s.peer, err.Error(), errStreamLost)
		}
	}
}

func (s *streamRemote) Cancel(id uint64) {
	ctx, cancel := context.WithTimeout(context.Background(), cancelTimeout)
	defer cancel()
	_, _ = s.router.askReplica(ctx, s.peer, s.shard, wire.AppendUint([]byte{rpc.CancelStream}, id)) // see cancelTimeout
}
