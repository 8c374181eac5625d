package memory

import (
	"sync"
	"time"
)

// Room is the number of bytes by which each replica on a node may grow.
type Room struct {
	Fleet  int64 // for new devices and series
	Queues int64 // for all other state; at least Fleet
}

// ampleBytes is more than a node can allocate before its next report takes effect.
const ampleBytes = 4 << 30

// Ample is the Room of a node whose shards need no budget.
var Ample = Room{Fleet: ampleBytes, Queues: ampleBytes}

// Min returns the Room that both nodes have.
func (r Room) Min(other Room) Room {
	return Room{Fleet: min(r.Fleet, other.Fleet), Queues: min(r.Queues, other.Queues)}
}

// An encoded Room has two fields in KiB, and a bit that distinguishes it from zero.
const (
	fieldBits  = 24
	fieldMask  = 1<<fieldBits - 1
	presentBit = 1 << (2 * fieldBits)
)

// Encode returns a non-zero value of 49 bits.
func (r Room) Encode() uint64 {
	return presentBit | uint64(r.Queues>>10)<<fieldBits | uint64(r.Fleet>>10)
}

// reportAge is how long the last report of a silent node applies. It covers a restart, after which the node must catch
// up with the others. A node that is gone for good must not block growth for ever.
const reportAge = 10 * time.Minute

// Reports remembers the Room of other nodes. The zero value is ready for concurrent use.
type Reports struct {
	mu     sync.Mutex
	byPeer map[string]report
}

type report struct {
	room Room
	at   time.Time
}

// Record stores the result of a peer's Room.Encode. It ignores zero.
func (r *Reports) Record(now time.Time, peer string, encoded uint64) {
	if encoded&presentBit == 0 {
		return
	}
	room := Room{Fleet: int64(encoded&fieldMask) << 10, Queues: int64(encoded>>fieldBits&fieldMask) << 10}
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.byPeer == nil {
		r.byPeer = map[string]report{}
	}
	r.byPeer[peer] = report{room, now}
}

// Min returns the Room that all of the peers have, as far as they have reported it.
func (r *Reports) Min(now time.Time, peers []string) Room {
	r.mu.Lock()
	defer r.mu.Unlock()
	room := Ample
	for _, peer := range peers {
		if last, ok := r.byPeer[peer]; ok && now.Sub(last.at) < reportAge {
			room = room.Min(last.room)
		}
	}
	return room
}
