package broker

import (
	"container/heap"
	"sync"
	"time"

	"github.com/mochi-mqtt/server/v2/packets"
)

// keepAlives watches the keep-alives of all parked connections with one timer. A packet costs nothing here: a connection is
// looked at when its keep-alive would have run out without any, and gets its next time then.
//
// A conn's mu may be held while mu is taken, never the other way round.
type keepAlives struct {
	mu    sync.Mutex
	queue dueQueue
	timer *time.Timer // for the head of the queue
}

// watchLocked sees to it that a parked connection is looked at when its keep-alive may be over.
func (c *conn) watchLocked() {
	if c.keepAlive == 0 || c.life.watched {
		return
	}
	c.life.watched = true
	k := &c.b.keepAlives
	k.mu.Lock()
	defer k.mu.Unlock()
	heap.Push(&k.queue, due{c, c.reader.lastInput + c.patience()})
	if k.queue[0].conn == c {
		c.b.awaitKeepAliveLocked()
	}
}

// unwatch is for a connection that has ended.
func (c *conn) unwatch() {
	k := &c.b.keepAlives
	k.mu.Lock()
	defer k.mu.Unlock()
	if c.life.duePlace == 0 {
		return
	}
	if heap.Remove(&k.queue, int(c.life.duePlace-1)); len(k.queue) == 0 {
		k.queue = nil
		k.timer.Stop()
	}
}

// awaitKeepAliveLocked sets the timer. The mu of keepAlives is held, and its queue is not empty.
func (b *Broker) awaitKeepAliveLocked() {
	k := &b.keepAlives
	if wait := k.queue[0].at - b.elapsed(); k.timer == nil {
		k.timer = time.AfterFunc(wait, b.endSilent)
	} else {
		k.timer.Reset(wait)
	}
}

// endSilent ends the parked connections whose clients have said nothing for too long. One that has a goroutine has a
// deadline of its own, and is watched again when it parks.
func (b *Broker) endSilent() {
	for c := b.nextDue(); c != nil; c = b.nextDue() {
		c.mu.Lock()
		c.life.watched = false
		if c.life.parked && c.overdue(b.elapsed()) {
			c.failLocked(packets.ErrKeepAliveTimeout)
		} else if c.life.parked {
			c.watchLocked()
		}
		c.mu.Unlock()
	}
}

// nextDue takes a connection whose time has come, or else sets the timer.
func (b *Broker) nextDue() *conn {
	k := &b.keepAlives
	k.mu.Lock()
	defer k.mu.Unlock()
	if len(k.queue) == 0 {
		return nil
	}
	if k.queue[0].at > b.elapsed() {
		b.awaitKeepAliveLocked()
		return nil
	}
	c := k.queue[0].conn
	heap.Pop(&k.queue)
	return c
}

// due is when a connection is looked at, counted from the start of the broker.
type due struct {
	conn *conn
	at   time.Duration
}

// dueQueue implements heap.Interface, and tells each connection its place.
type dueQueue []due

func (q *dueQueue) Len() int           { return len(*q) }
func (q *dueQueue) Less(i, j int) bool { return (*q)[i].at < (*q)[j].at }

func (q *dueQueue) Swap(i, j int) {
	s := *q
	s[i], s[j] = s[j], s[i]
	s[i].conn.life.duePlace, s[j].conn.life.duePlace = int32(i+1), int32(j+1)
}

func (q *dueQueue) Push(x any) {
	d := x.(due)
	*q = append(*q, d)
	d.conn.life.duePlace = int32(len(*q))
}

// Pop returns nothing: who wants the entry has read it before.
func (q *dueQueue) Pop() any {
	last := len(*q) - 1
	(*q)[last].conn.life.duePlace = 0
	(*q)[last], *q = due{}, (*q)[:last]
	return nil
}
