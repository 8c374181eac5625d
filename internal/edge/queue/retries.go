package queue

import (
	"encoding/binary"
	"slices"

	"github.com/sluice-iot/sluice/telemetry"
)

const (
	// recentKeysMax is half a minute of messages without timestamps at 1,000 per second, in 256 KiB.
	recentKeysMax = 32 << 10
	// crashKeysMax covers the messages that can be stored but unacknowledged at a crash. Their clients may return much later.
	crashKeysMax = 4 << 10
)

// retries recognizes retransmissions of messages that have no timestamp. They are rare, so it searches linearly.
type retries struct {
	recent []uint64 // a ring
	next   int
	crash  []uint64

	exchanges exchanges
}

func shorten(key telemetry.DupKey) uint64 { return binary.LittleEndian.Uint64(key[8:]) }

// repeats reports whether m is a retransmission, and remembers it otherwise.
func (r *retries) repeats(m *telemetry.Message) bool {
	if m.Dup == (telemetry.DupKey{}) {
		return false
	}
	if inExchange(m.Dup) {
		return r.exchanges.repeats(m)
	}
	key := shorten(m.Dup)
	if m.Retry && (slices.Contains(r.recent, key) || slices.Contains(r.crash, key)) {
		return true
	}
	if len(r.recent) < recentKeysMax {
		r.recent = append(r.recent, key)
	} else {
		r.recent[r.next], r.next = key, (r.next+1)%recentKeysMax
	}
	return false
}

// pin keeps the latest keys for the life of the process.
func (r *retries) pin() {
	n := len(r.recent)
	for i := range min(n, crashKeysMax) {
		r.crash = append(r.crash, r.recent[(r.next+n-1-i)%n])
	}
}
