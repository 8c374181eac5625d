package relay

import (
	"errors"

	"github.com/sluice-iot/sluice/internal/edge"
)

// A discarded command occupies the cluster's send window until the connection ends. These limits are below the uplink's
// receive maximum, the cluster's 1 MiB per client, and the 30,000 messages that it sends after an unacknowledged one.
const (
	discardedMax      = 128
	discardedBytesMax = 512 << 10
	overtakenMax      = 20_000
)

var errWindow = errors.New("local clients left too many commands unacknowledged")

// window counts the unacknowledged commands of one connection.
type window struct {
	open           int // including the discarded ones
	discarded      int
	discardedBytes int
	overtaken      int // messages since open was 0
}

func (w *window) exhausted() bool {
	return w.discarded >= discardedMax || w.discardedBytes >= discardedBytesMax || w.overtaken >= overtakenMax
}

// Receive implements edge.Service.
func (r *Relay) Receive(m *edge.Packet, ack func()) bool {
	device, command, size := Device(m.Topic), IsCommand(m.Topic), len(m.Payload)
	if device == "" {
		return false
	}
	w := r.count(command)
	if command {
		r.broker.Command(m, func(delivered bool) {
			if delivered {
				ack()
			}
			r.settle(w, device, size, delivered)
		})
		return true
	}
	// The session is clean, so the cluster would not repeat any other message.
	if m = r.trackJobs(device, m); m != nil {
		r.broker.Publish(m)
	}
	ack()
	return true
}

func (r *Relay) count(command bool) *window {
	r.mu.Lock()
	defer r.mu.Unlock()
	w := r.window
	if w.overtaken++; w.open == 0 {
		w.overtaken = 0
	}
	if command {
		w.open++
	}
	if w.exhausted() {
		r.notify()
	}
	return w
}

func (r *Relay) settle(w *window, device string, size int, delivered bool) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if delivered || w != r.window {
		w.open--
		return
	}
	w.discarded++
	w.discardedBytes += size
	// The cluster sees a new subscriber only after all of the device's filters have ended.
	for _, s := range r.filters {
		s.reset = s.reset || s.command && s.device == device
	}
	r.notify()
}
