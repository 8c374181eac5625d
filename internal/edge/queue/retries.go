package queue

import (
	"encoding/binary"
	"slices"

	"github.com/sluice-iot/sluice/internal/protocol/resend"
	"github.com/sluice-iot/sluice/telemetry"
)

const (
	// recentKeysMax is half a minute of messages without timestamps at 1,000 per second, in 512 KiB.
	recentKeysMax = 32 << 10
	// crashKeysMax covers the messages that can be stored but unacknowledged at a crash. Their clients may return much later.
	crashKeysMax = 4 << 10
	// windowMax is the number of recent messages whose connections are known too, in about 300 KiB.
	windowMax = 4 << 10
)

// retries recognizes retransmissions of messages that have no timestamp. They are rare, so it searches linearly.
type retries struct {
	recent []telemetry.DupKey // a ring
	next   int
	crash  []telemetry.DupKey // oldest first
	window *resend.Window     // not restored from the journal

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
	if m.Packet.ID != 0 {
		return r.repeatsPacket(m)
	}
	if m.Retry && r.has(m.Dup) {
		return true
	}
	r.add(m.Dup)
	return false
}

// repeatsPacket is repeats for an MQTT publish. It replaces the key of m by the one that the journal keeps.
func (r *retries) repeatsPacket(m *telemetry.Message) bool {
	if r.window == nil {
		r.window = resend.NewWindow(windowMax)
	}
	sent := resend.Message{Packet: m.Packet, Key: m.Dup, Retry: m.Retry}
	m.Dup = sent.SlotKey()
	m.Packet = telemetry.Packet{}
	var repeated bool
	if r.window.Knows(&sent) {
		repeated = r.window.Judge(&sent) == resend.Repeat
	} else if m.Retry {
		latest, found := r.latest(m.Dup)
		repeated = latest == m.Dup || !found && r.has(sent.Key) // earlier releases wrote the plain key
	}
	r.window.Record(&sent, !repeated)
	if !repeated {
		r.add(m.Dup)
	}
	return repeated
}

// latest returns the newest key with the same first half, which in a slot key identifies the client and the packet ID.
func (r *retries) latest(key telemetry.DupKey) (telemetry.DupKey, bool) {
	for _, keys := range [...][]telemetry.DupKey{r.recent[:r.next], r.recent[r.next:], r.crash} {
		for _, other := range slices.Backward(keys) {
			if [8]byte(other[:]) == [8]byte(key[:]) {
				return other, true
			}
		}
	}
	return telemetry.DupKey{}, false
}

func (r *retries) has(key telemetry.DupKey) bool {
	latest, _ := r.latest(key)
	return latest == key
}

func (r *retries) add(key telemetry.DupKey) {
	if len(r.recent) < recentKeysMax {
		r.recent = append(r.recent, key)
	} else {
		r.recent[r.next], r.next = key, (r.next+1)%recentKeysMax
	}
}

// pin keeps the latest keys for the life of the process.
func (r *retries) pin() {
	n := len(r.recent)
	for i := range min(n, crashKeysMax) {
		r.crash = append(r.crash, r.recent[(r.next+n-1-i)%n])
	}
	slices.Reverse(r.crash)
}
