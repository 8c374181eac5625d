package zones

import "time"

// queueMax is the longest wait at a narrow link. Packets that would wait longer are dropped.
const queueMax = 200 * time.Millisecond

// Link limits one direction between two zones. A zero field is no limit.
type Link struct {
	Delay          time.Duration
	BytesPerSecond int
	PacketBytesMax int // larger packets vanish without an ICMP error
}

// link is the state of one direction.
type link struct {
	Link
	free    time.Time // when the queue is empty
	offered int       // bytes
}

// link requires the lock.
func (r *rules) link(from, to int) *link {
	key := [2]int{from, to}
	if r.links[key] == nil {
		r.links[key] = &link{}
	}
	return r.links[key]
}

// shape returns the delay of a packet on its link, and whether it arrives.
func (r *rules) shape(from, to, bytes int) (time.Duration, bool) {
	r.mu.Lock()
	defer r.mu.Unlock()
	l := r.link(from, to)
	l.offered += bytes
	wait := max(0, time.Until(l.free))
	if wait > queueMax || l.PacketBytesMax > 0 && bytes > l.PacketBytesMax {
		r.dropped++
		return 0, false
	}
	if l.BytesPerSecond > 0 {
		wait += time.Duration(bytes) * time.Second / time.Duration(l.BytesPerSecond)
		l.free = time.Now().Add(wait)
	}
	return wait + l.Delay, true
}

// Limit replaces the limits from one zone to another.
func (n *Net) Limit(from, to int, limits Link) {
	n.rules.mu.Lock()
	defer n.rules.mu.Unlock()
	n.rules.link(from, to).Link = limits
}

// Offered counts the bytes that one zone has sent to another since the last Heal.
func (n *Net) Offered(from, to int) int {
	n.rules.mu.Lock()
	defer n.rules.mu.Unlock()
	return n.rules.link(from, to).offered
}
