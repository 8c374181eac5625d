package devices

import (
	"context"
	"log/slog"
	"slices"
	"sync"
	"time"

	"github.com/sluice-iot/sluice/broker"
	"github.com/sluice-iot/sluice/cluster/noderpc"
	"github.com/sluice-iot/sluice/internal/lib/tick"
	"github.com/sluice-iot/sluice/shard/device/credentials"
	"github.com/sluice-iot/sluice/telemetry"
)

// Expeller ends the connections of devices whose credentials have been taken away, on all nodes. The shards remember
// them, so that it happens whatever node dies meanwhile.
type Expeller struct {
	Logger   *slog.Logger
	Login    *Login
	Nodes    *noderpc.Nodes
	Peers    func() []string                                    // of all registered nodes
	Leaving  func() map[telemetry.ShardID][]credentials.Leaving // of the shards that are led here
	Connects func(peer string) bool                             // it can be asked right now
	Broker   func() *broker.Broker                              // nil until this node serves MQTT
}

const (
	expelLook  = 250 * time.Millisecond
	expelAgain = time.Second
	// expelFor is how long it is repeated: a CONNECT may have been decided before, and be late.
	expelFor  = 10 * time.Second
	expelWait = 2 * time.Second
)

// expel has a node end connections.
var expel = noderpc.Method[[]credentials.Leaving, int]{Name: "expel"}

// Handle lets other nodes ask this one.
func (e *Expeller) Handle() {
	expel.Handle(e.Nodes, func(_ context.Context, list []credentials.Leaving) (int, error) { return e.end(list), nil })
}

// end closes the connections that are on this node.
func (e *Expeller) end(list []credentials.Leaving) int {
	b := e.Broker()
	if b == nil {
		return 0
	}
	b.ExpireLogins()
	keys := map[string][]uint64{}
	for _, x := range list {
		if e.Login.Mode() != Off || e.Login.isSite(x.Device) {
			keys[x.Device] = append(keys[x.Device], x.Key)
		}
	}
	if len(keys) == 0 {
		return 0
	}
	return b.Expel(func(id broker.Identity) bool {
		of, ok := keys[id.Name]
		return ok && (id.Key == several || slices.Contains(of, 0) || slices.Contains(of, id.Key))
	})
}

// Run sees to it for the shards that are led here, until ctx ends.
func (e *Expeller) Run(ctx context.Context) {
	var expiring sync.WaitGroup
	defer expiring.Wait()
	expiring.Go(func() { e.endExpired(ctx) })
	told := map[credentials.Leaving]bool{}
	var last time.Time
	ticker := tick.New(expelLook)
	defer ticker.Stop()
	for {
		select {
		case <-ctx.Done():
			return
		case now := <-ticker.Next():
			all := e.Leaving()
			if len(all) == 0 {
				clear(told)
				continue
			}
			fresh := false
			for _, list := range all {
				fresh = fresh || slices.ContainsFunc(list, func(x credentials.Leaving) bool { return !told[x] })
			}
			if !fresh && now.Sub(last) < expelAgain {
				continue
			}
			last = now
			everybody := e.tell(ctx, all)
			clear(told)
			for id, list := range all {
				for _, x := range list {
					told[x] = true
				}
				if everybody {
					e.settle(ctx, id, list, now)
				}
			}
		}
	}
}

// tell has all nodes end connections, and reports whether all have answered.
func (e *Expeller) tell(ctx context.Context, all map[telemetry.ShardID][]credentials.Leaving) bool {
	var list []credentials.Leaving
	for _, of := range all {
		list = append(list, of...)
	}
	peers := e.Peers()
	reached := slices.DeleteFunc(slices.Clone(peers), func(p string) bool { return !e.Connects(p) })
	ctx, cancel := context.WithTimeout(ctx, expelWait)
	defer cancel()
	everybody := len(reached) == len(peers)
	for _, a := range expel.AskAll(ctx, e.Nodes, reached, list) {
		if a.Err != nil {
			everybody = false
			e.Logger.Debug("a node did not disconnect devices that are no longer allowed to log in", "peer", a.Peer, "err", a.Err)
		} else if a.Value > 0 {
			e.Logger.Info("disconnected devices that are no longer allowed to log in", "peer", a.Peer, "connections", a.Value)
		}
	}
	return everybody
}

// settle lets a shard forget those that are certainly gone.
func (e *Expeller) settle(ctx context.Context, id telemetry.ShardID, list []credentials.Leaving, now time.Time) {
	var done []credentials.Change
	for _, x := range list {
		if now.UnixMicro()-x.Since > expelFor.Microseconds() {
			done = append(done, credentials.Change{Do: credentials.Gone, Device: x.Device, Credential: credentials.Credential{Number: x.Number}})
		}
	}
	if len(done) == 0 {
		return
	}
	ctx, cancel := context.WithTimeout(ctx, expelWait)
	defer cancel()
	if _, err := e.Login.Shards.Call(ctx, id, credentials.Request(done)); err != nil {
		e.Logger.Debug("cannot clear records of closed connections", "shard", id, "err", err)
	}
}
