package route

import (
	"context"
	"errors"
	"fmt"

	"github.com/sluice-iot/sluice/internal/lib/wire"
	"github.com/sluice-iot/sluice/shard/rpc"
	"github.com/sluice-iot/sluice/telemetry"
)

// ErrNotReached answers for a write that the log does not hold: it was
// acknowledged by another cluster, or by this one before it lost its data.
var ErrNotReached = errors.New("write not found in this cluster")

// Await makes sure that later questions see these acknowledged writes: those to the device's
// shard, or all of them if device is "". A leader has applied everything acknowledged before it
// answers anything, so this waits only until there is a leader. If its log does not reach a
// write, it is not the log that acknowledged it, and the error is ErrNotReached. A device that has
// changed its shard since has taken its writes along.
func (r *Router) Await(ctx context.Context, device string, writes []telemetry.Write) error {
	home := telemetry.ShardID(0)
	if device != "" {
		var err error
		if home, err = r.shardOf(device); err != nil {
			return err
		}
	}
	for _, w := range writes {
		if device != "" && w.Shard != home {
			continue
		}
		if uint32(w.Shard) >= r.dir.Groups() {
			return fmt.Errorf("shard %d of %d: %w", w.Shard, r.dir.Groups(), ErrNotReached)
		}
		b, err := r.ask(ctx, w.Shard, attemptMax, wire.AppendUint([]byte{rpc.Reached}, w.Index))
		if err != nil {
			return err
		}
		wr := wire.NewReader(b)
		if last, reached := wr.Uint(), wr.Bool(); wr.Err() != nil || !reached {
			return fmt.Errorf("entry %d of shard %d, whose log ends at %d: %w", w.Index, w.Shard, last, errors.Join(ErrNotReached, wr.Err()))
		}
	}
	return nil
}
