package queue

import (
	"encoding/binary"
	"slices"

	"github.com/zeebo/xxh3"

	"github.com/sluice-iot/sluice/telemetry"
)

// exchange identifies a QoS 2 publish of a persistent session until its PUBREL. It is the first half of the keys of the
// publish's messages. Its lowest bit is clear, unlike that of any other key.
type exchange [8]byte

func exchangeOf(client string, packetID uint16) (e exchange) {
	binary.LittleEndian.PutUint64(e[:], xxh3.HashStringSeed(client, uint64(packetID))&^1)
	return e
}

// mark makes the messages of a publish part of the exchange.
func (e exchange) mark(messages []telemetry.Message) {
	for i := range messages {
		if key := &messages[i].Dup; *key != (telemetry.DupKey{}) {
			copy(key[:], e[:])
		}
	}
}

func inExchange(key telemetry.DupKey) bool { return key[0]&1 == 0 }

// exchanges has the keys of the open exchanges. Clients can abandon theirs, so a full generation replaces the previous one.
type exchanges struct {
	current, previous map[exchange][]uint64
	keys              int // in current
}

// repeats reports whether m is a retransmission, and remembers it otherwise.
func (x *exchanges) repeats(m *telemetry.Message) bool {
	e, key := exchange(m.Dup[:]), shorten(m.Dup)
	if m.Retry && (slices.Contains(x.current[e], key) || slices.Contains(x.previous[e], key)) {
		return true
	}
	if x.current == nil || x.keys >= recentKeysMax {
		*x = exchanges{current: map[exchange][]uint64{}, previous: x.current}
	}
	x.current[e] = append(x.current[e], key)
	x.keys++
	return false
}

// release ends an exchange, and reports whether it was open.
func (x *exchanges) release(e exchange) bool {
	open := x.current[e] != nil || x.previous[e] != nil
	x.keys -= len(x.current[e])
	delete(x.current, e)
	delete(x.previous, e)
	return open
}

// Release implements edge.Intake.
func (q *Queue) Release(client string, packetID uint16, done func(telemetry.Result)) {
	if result := q.journal.release(exchangeOf(client, packetID), done); result != nil {
		done(*result)
	}
}

// release puts the end of an exchange into the next commit. Otherwise it returns the result.
func (j *journal) release(e exchange, done func(telemetry.Result)) *telemetry.Result {
	j.mu.Lock()
	defer j.mu.Unlock()
	c := j.next
	if c == nil {
		return &stopping
	}
	if !j.retries.exchanges.release(e) {
		return &telemetry.Result{}
	}
	j.cut()
	now := j.outbox.clock.now()
	c.records = append(c.records, &record{cursor: cursor{To: now}, from: now, body: e[:]})
	c.waiters = append(c.waiters, waiter{done: done})
	j.pending.notify()
	return nil
}
