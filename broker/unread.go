package broker

import (
	"sync"
	"time"
)

// Unread describes the connections that ended while a backlog of QoS 0 publishes waited in their sockets. The number of those
// publishes is unknown, because a part of them has never left the client.
type Unread struct {
	Connections uint64
	Client      string // of the latest one
	At          time.Time
}

type unreadRecord struct {
	mu sync.Mutex
	Unread
}

func (b *Broker) noteUnread(client string) {
	b.metrics.unread.Inc()
	u := &b.unread
	u.mu.Lock()
	defer u.mu.Unlock()
	u.Unread = Unread{u.Connections + 1, client, time.Now()}
}

// Unread covers the time since the start of the broker.
func (b *Broker) Unread() Unread {
	b.unread.mu.Lock()
	defer b.unread.mu.Unlock()
	return b.unread.Unread
}
