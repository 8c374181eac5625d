package pubsub

import (
	"context"
	"sync"
	"time"

	"github.com/sluice-iot/sluice/internal/lib/wire"
)

// A subscriber that cannot follow slows down who publishes to it, on whichever node that one
// is. This is a hint: if it is lost, or the other node is too old to know it, messages may be
// dropped earlier.

const (
	pauseVersion = 1
	pauseTimeout = time.Second
	pauseStep    = 5 * time.Millisecond // how much longer a pause must get to be told again
	pausesMax    = 1024                 // clients that are remembered
)

// pauses knows until when clients of other nodes have been told to pause.
type pauses struct {
	mu    sync.Mutex
	until map[string]time.Time
}

// longer reports whether a pause of d is news.
func (p *pauses) longer(client string, d time.Duration) bool {
	until := time.Now().Add(d)
	p.mu.Lock()
	defer p.mu.Unlock()
	if until.Sub(p.until[client]) < pauseStep {
		return false
	}
	if p.until == nil || len(p.until) >= pausesMax {
		p.until = map[string]time.Time{}
	}
	p.until[client] = until
	return true
}

// Pause slows down who publishes as a client of another node. Nobody knows which, so all are
// told; it does not wait for them.
func (h *Hub) Pause(client string, d time.Duration) {
	if !h.pauses.longer(client, d) {
		return
	}
	body := wire.AppendUint(wire.AppendString([]byte{pauseVersion}, client), uint64(d.Microseconds()))
	for _, id := range h.others() {
		if h.net.Connected(id) {
			h.spawn(func() {
				ctx, cancel := context.WithTimeout(h.ctx, pauseTimeout)
				defer cancel()
				_, _ = h.net.Call(ctx, id, FramePause, body)
			})
		}
	}
}

// AcceptPause answers another node's FramePause; it never blocks.
func (h *Hub) AcceptPause(body []byte, reply func([]byte, error)) {
	r := wire.NewReader(body)
	if v := r.Byte(); v != pauseVersion {
		reply(nil, errVersion(v, pauseVersion))
		return
	}
	client, d := r.String(), time.Duration(min(r.Uint(), 1e9))*time.Microsecond
	if r.Err() == nil {
		h.client().Pause(client, d)
	}
	reply(nil, r.Err())
}
