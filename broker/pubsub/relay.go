package pubsub

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"time"

	"github.com/sluice-iot/sluice/internal/lib/format"
	"github.com/sluice-iot/sluice/internal/lib/retry"
	"github.com/sluice-iot/sluice/internal/lib/wire"
	"github.com/sluice-iot/sluice/telemetry"
)

// While the link between two nodes is broken, a third node passes on their frames and batches. Both are numbered or
// harmless to repeat, so an attempt on each route may be under way at once.

const (
	relayVersion = 1
	// frameBatch is the kind of a relayed batch, which the relay gives to the leader of a shard.
	frameBatch = 0xFF

	// viewMaxAge is how long the response to a pull counts as the present view of its sender, from when it was requested.
	viewMaxAge = 3 * pullHold
	// relayLook is how often an attempt without a response checks whether a relay is needed.
	relayLook = 250 * time.Millisecond
	// relayTimeout ends a relay's wait for the target.
	relayTimeout = 2 * time.Second
	// relaysMax bounds the frames that a node passes on at a time: three streams for each shard of a large cluster, and takeovers.
	relaysMax = 4096
)

var errNoRoute = errors.New("no route to the node")

// view is what a peer has reported in its latest direct response to a pull.
type view struct {
	asked time.Time
	seen  []telemetry.ShardID
}

// currentView returns nil if the peer has not responded directly of late.
func (p *peer) currentView() *view {
	if v := p.view.Load(); v != nil && time.Since(v.asked) <= viewMaxAge {
		return v
	}
	return nil
}

// hears reports whether a peer responds to pulls directly.
func (h *Hub) hears(id string) bool {
	p := h.peer(id)
	return p != nil && p.currentView() != nil && h.net.Connected(id)
}

// relayAmong draws one of the peers that respond directly and whose view is accepted, or returns "".
func (h *Hub) relayAmong(accept func(p *peer, v *view) bool) (relay string) {
	candidates := 0
	for id, p := range h.knownPeers() {
		if v := p.currentView(); v != nil && h.net.Connected(id) && accept(p, v) {
			candidates++
			if rand.IntN(candidates) == 0 {
				relay = id
			}
		}
	}
	return relay
}

// relayTo returns the relay for a peer, or "" if none is needed or available.
func (h *Hub) relayTo(id string) string {
	if h.hears(id) || h.peer(id) == nil {
		return ""
	}
	return h.relayAmong(func(p *peer, _ *view) bool { return p.id != id })
}

// relayToShard returns a peer that hears the leader of a shard, or "" if this node hears it too.
func (h *Hub) relayToShard(id telemetry.ShardID) string {
	if h.routes.hearsLeader(id, time.Now()) {
		return ""
	}
	return h.relayAmong(func(_ *peer, v *view) bool { return slices.Contains(v.seen, id) })
}

// call is Net.Call with a second attempt through a relay while the peer does not respond directly.
func (h *Hub) call(ctx context.Context, id string, frame int, body []byte) ([]byte, error) {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	relayed := make(chan attempt, 1)
	relay := func() {
		for ; ctx.Err() == nil; retry.Wait(ctx, relayLook) {
			via := h.relayTo(id)
			if via == "" {
				continue
			}
			if response, err := h.callThrough(ctx, via, id, frame, body); err == nil {
				relayed <- attempt{response: response}
				cancel()
			}
		}
	}
	if !h.net.Connected(id) {
		return h.callThrough(ctx, h.relayTo(id), id, frame, body)
	}
	timer := time.AfterFunc(relayLook, func() { h.spawn(relay) })
	defer timer.Stop()
	response, err := h.net.Call(ctx, id, frame, body)
	if err != nil && len(relayed) > 0 {
		return (<-relayed).response, nil
	}
	return response, err
}

// attempt is the outcome of sending something on one route.
type attempt struct {
	response []byte
	err      error
}

func (h *Hub) callThrough(ctx context.Context, relay, target string, frame int, body []byte) ([]byte, error) {
	if relay == "" {
		return nil, errNoRoute
	}
	request := append(make([]byte, 0, len(body)+2*len(target)+2*framingBytes), relayVersion, byte(frame))
	request = wire.AppendString(wire.AppendString(request, h.cfg.Self), target)
	response, err := h.net.Call(ctx, relay, FrameRelay, append(request, body...))
	if err == nil {
		h.metrics.relayed.Inc()
	}
	return response, err
}

// AcceptRelay answers another node's FrameRelay; it never blocks.
func (h *Hub) AcceptRelay(request []byte, reply func([]byte, error)) {
	r := wire.NewReader(request)
	if v := r.Byte(); v != relayVersion {
		reply(nil, errVersion(v, relayVersion))
		return
	}
	frame := int(r.Byte())
	origin := r.String()
	target := r.String()
	shard, isShard := shardOfSource(target)
	switch {
	case r.Err() != nil:
		reply(nil, r.Err())
	case frame == frameBatch && isShard:
		h.shards.Submit(shard, r.Rest(), reply)
	case target != h.cfg.Self:
		h.passOn(target, request, reply)
	case frame == FramePull:
		h.AcceptPull(origin, r.Rest(), reply)
	case frame == FrameForward:
		h.AcceptForward(origin, r.Rest(), reply)
	case frame == FrameKick:
		h.AcceptKick(r.Rest(), reply)
	default:
		reply(nil, format.Unknown("relayed frame of kind %d", frame))
	}
}

// passOn sends a relayed frame to its target, which does not pass it on again.
func (h *Hub) passOn(target string, request []byte, reply func([]byte, error)) {
	if !h.hears(target) || h.relaying.Load() >= relaysMax {
		reply(nil, fmt.Errorf("relay to %s: %w", target, errNoRoute))
		return
	}
	h.relaying.Add(1)
	started := h.spawn(func() {
		defer h.relaying.Add(-1)
		ctx, cancel := context.WithTimeout(h.ctx, relayTimeout)
		defer cancel()
		reply(h.net.Call(ctx, target, FrameRelay, request))
	})
	if !started {
		reply(nil, errClosed)
	}
}
