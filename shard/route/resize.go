package route

import (
	"context"
	"errors"
	"fmt"
	"sync/atomic"
	"time"

	"github.com/sluice-iot/sluice/internal/lib/gate"
	"github.com/sluice-iot/sluice/internal/lib/wire"
	"github.com/sluice-iot/sluice/shard/machine"
	"github.com/sluice-iot/sluice/shard/rpc"
	"github.com/sluice-iot/sluice/store"
	"github.com/sluice-iot/sluice/telemetry"
)

// Callers find a shard by the number of shards, and then come here with its id. While that number changes they get an
// error at once: after a wait they would go on with the old one. Propose is not concerned, its callers pause by themselves.

// ErrResizing is that error. Nothing has been taken.
var ErrResizing = fmt.Errorf("the number of shards is changing, try again in a few seconds: %w", store.ErrUnavailable)

// fence keeps what was routed by one number of shards from being carried out under another.
type fence struct {
	paused  gate.Gate     // what proposes is inside
	turn    atomic.Uint64 // raised whenever the number may be about to change: an answer that comes later may be of the wrong shard
	joining gate.Gate     // closed while the node may have a number from before its start
	stale   atomic.Bool   // there has been another one

}

type exemptKey struct{}

// Exempt marks requests that are meant for a shard whatever their number is, and pass while it changes.
func Exempt(ctx context.Context) context.Context { return context.WithValue(ctx, exemptKey{}, true) }

func exempt(ctx context.Context) bool { return ctx.Value(exemptKey{}) != nil }

type prematureKey struct{}

// Premature marks a request that began before its node knew the cluster's settings. Its questions to shards fail.
func Premature(ctx context.Context) context.Context {
	return context.WithValue(ctx, prematureKey{}, true)
}

func premature(ctx context.Context) bool { return ctx.Value(prematureKey{}) != nil }

// Joining lets requests to change something wait until Joined: a node that starts knows the cluster as it was. So do the answers
// to questions. It is called before the first request.
func (r *Router) Joining() {
	r.fence.joining.Close()
}

// Joined lets them go on, unless the cluster has been resized at some time.
func (r *Router) Joined(resized bool) {
	r.fence.stale.Store(resized)
	r.fence.joining.Open()
}

// Hold refuses requests until Resume.
func (r *Router) Hold() { r.fence.paused.Close() }

// Quiet reports whether every request from before Hold that changes something has ended. Questions that are still open fail.
func (r *Router) Quiet() bool {
	if !r.fence.paused.Empty() {
		return false
	}
	r.fence.turn.Add(1)
	return true
}

// Resume takes requests again.
func (r *Router) Resume() { r.fence.paused.Open() }

// joined waits for Joined, and fails if what was routed before may have been by an earlier number.
func (f *fence) joined(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, leaderWait)
	defer cancel()
	if f.joining.Pass(ctx) != nil {
		return fmt.Errorf("this node has not joined the cluster yet: %w", store.ErrUnavailable)
	}
	if f.joining.Leave(); f.stale.Load() || premature(ctx) {
		return fmt.Errorf("this node has just joined the cluster, try again: %w", store.ErrUnavailable)
	}
	return nil
}

// change runs what proposes.
func (f *fence) change(ctx context.Context, do func(context.Context) ([]byte, error)) ([]byte, error) {
	if exempt(ctx) {
		return do(ctx)
	}
	if f.joining.Closed() {
		if err := f.joined(ctx); err != nil {
			return nil, err
		}
	}
	if !f.paused.Enter() {
		return nil, ErrResizing
	}
	defer f.paused.Leave()
	return do(Exempt(ctx))
}

// look runs a question.
func look[T any](ctx context.Context, f *fence, do func() (T, error)) (none T, _ error) {
	if exempt(ctx) {
		return do()
	}
	turn, early := f.turn.Load(), f.joining.Closed() || premature(ctx)
	if f.paused.Closed() {
		return none, ErrResizing
	}
	answer, err := do()
	if early && !errors.Is(err, store.ErrUnavailable) { // that one says better what is missing
		if err := f.joined(ctx); err != nil {
			return none, err
		}
	}
	if f.turn.Load() != turn {
		return none, ErrResizing
	}
	return answer, err
}

// parcelMax is how long a leader may take for a parcel, before it is looked for again.
const parcelMax = time.Minute

// Parcel gets a piece of what a sealed shard has for another one.
func (r *Router) Parcel(ctx context.Context, z machine.Resize, source, target telemetry.ShardID, offset uint64) (machine.Piece, error) {
	b, err := r.ask(ctx, source, parcelMax, append([]byte{rpc.Peek, byte(machine.Handover)}, z.Parcel(target, offset)...))
	if err != nil {
		return machine.Piece{}, err
	}
	return machine.ReadPiece(b)
}

// Flush has a shard store what it has now, and waits for that.
func (r *Router) Flush(ctx context.Context, id telemetry.ShardID) error {
	_, err := r.ask(ctx, id, 0, []byte{rpc.Flush})
	return err
}

// Announced waits until all nodes know the durable subscriptions that a shard has since an attempt to resize has ended.
func (r *Router) Announced(ctx context.Context, id telemetry.ShardID, attempt uint64) error {
	_, err := r.ask(ctx, id, 0, wire.AppendUint([]byte{rpc.Announced}, attempt))
	return err
}

// Earlier asks shards for the rows of devices that have left them.
type Earlier struct{ *Router }

// Readings implements query.Others.
func (e Earlier) Readings(ctx context.Context, id telemetry.ShardID, q store.Query) ([]store.Point, error) {
	return e.readings(Exempt(ctx), id, q)
}

// Buckets implements query.Others.
func (e Earlier) Buckets(ctx context.Context, id telemetry.ShardID, q store.Aggregate) ([]store.Bucket, error) {
	return e.buckets(Exempt(ctx), id, q)
}

// Flushed implements query.Others.
func (e Earlier) Flushed(ctx context.Context, id telemetry.ShardID) (telemetry.Watermarks, error) {
	b, err := e.ask(Exempt(ctx), id, 0, []byte{rpc.Flushed})
	if err != nil {
		return telemetry.Watermarks{}, err
	}
	return rpc.DecodeWatermarks(b)
}
