package ingest

import "time"

// Progress returns the latest time since which every shard with blocks under way has committed one. It stays recent on an
// overloaded node, and ages while a shard is unavailable. It is the zero time if no block is under way.
func (p *Pipeline) Progress() time.Time {
	var oldest time.Time
	for _, q := range p.homes.Load().queues {
		if at := q.waitingSince(); !at.IsZero() && (oldest.IsZero() || at.Before(oldest)) {
			oldest = at
		}
	}
	return oldest
}

// waitingSince returns the zero time if the queue expects no response.
func (q *queue) waitingSince() time.Time {
	q.mu.Lock()
	defer q.mu.Unlock()
	if len(q.blocks) == 0 {
		return time.Time{}
	}
	return q.heard
}
