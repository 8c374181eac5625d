package live

import (
	"context"
	"sync"
	"time"

	"github.com/sluice-iot/sluice/shard/device/anomalies"
	"github.com/sluice-iot/sluice/telemetry"
)

const (
	// relaysMax bounds the parts of alert groups that are under way.
	relaysMax = 64
	// relayPause is how soon a part is offered to its group again.
	relayPause = time.Second
)

// Relay takes the parts of alert groups that a shard led here has to tell. They are offered again until the
// shard knows that their groups have them.
func (a *Alerts) Relay(parts []anomalies.Part) {
	select {
	case a.parts <- parts:
	default: // they come again
	}
}

// relay brings parts to the shards of their groups.
func (a *Alerts) relay(ctx context.Context) {
	type key struct {
		shard  telemetry.ShardID
		number uint64
	}
	var mu sync.Mutex
	underway := map[key]bool{}
	var running sync.WaitGroup
	defer running.Wait()
	for {
		select {
		case <-ctx.Done():
			return
		case parts := <-a.parts:
			mu.Lock()
			for _, p := range parts {
				k := key{p.Shard, p.Number}
				if underway[k] || len(underway) == relaysMax {
					continue
				}
				underway[k] = true
				running.Go(func() {
					if !a.join(ctx, &p) {
						select {
						case <-ctx.Done():
						case <-time.After(relayPause):
						}
					}
					mu.Lock()
					defer mu.Unlock()
					delete(underway, k)
				})
			}
			mu.Unlock()
		}
	}
}

// join makes a part known to its group, and that to its shard.
func (a *Alerts) join(ctx context.Context, p *anomalies.Part) bool {
	group, err := a.deps.Shards.Call(ctx, a.deps.Shards.Of(p.Finding.Device), anomalies.Join(p))
	if err == nil && len(group) > 0 {
		_, err = a.deps.Shards.Call(ctx, p.Shard, p.Joined(string(group)))
	}
	if err != nil {
		a.logger.Debug("part of an alert group was not delivered", "device", p.Finding.Device, "shard", p.Shard, "err", err)
	}
	return err == nil && len(group) > 0
}
