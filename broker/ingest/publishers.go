package ingest

import (
	"hash/maphash"
	"sync"
	"sync/atomic"
	"time"

	"github.com/sluice-iot/sluice/telemetry"
)

const (
	// The table tracks publisherSets * publisherWays publishers. One that finds its set full waits for the round, and takes
	// the next free place.
	publisherSets = 1024
	publisherWays = 8
	// busyPeriods is how long a node keeps to the rounds after two publishes have overlapped.
	busyPeriods = 2
)

// urgency says whether a publish waits for a common round.
type urgency uint8

const (
	urgencyUnset urgency = iota // the node has no common rounds
	urgencyRound
	urgencyImmediate
)

// publishers finds the publishes that a common round would only slow down: those on a quiet node, and those of a client that
// the rounds would throttle. Times count from the start of the pipeline.
type publishers struct {
	seed    maphash.Seed
	inRound atomic.Int64 // open publishes with urgencyRound

	mu        sync.Mutex
	open      int // publishes without an outcome
	busyUntil time.Duration
	sets      []publisherSet // allocated on first use
}

type publisherSet struct {
	keys   [publisherWays]uint64
	states [publisherWays]throttle
}

// publisherTicket is the record of one publish in publishers.
type publisherTicket struct {
	states  [2]*throttle // nil if untracked
	urgency urgency
}

// keys identifies the publisher; 0 is no key. A publisher may use a new connection and name for each message, so the
// publishes that do not continue an MQTT connection are also tracked by topic. HTTP requests share the empty topic.
func (ps *publishers) keys(pub *telemetry.Publish) (keys [2]uint64) {
	if pub.QoS == 0 {
		return keys
	}
	name := pub.Client
	if pub.Topic == "" {
		name = pub.RemoteAddr
	}
	keys[0] = maphash.String(ps.seed, name)
	if pub.Transmission.Sequence <= 1 || pub.Datagram {
		keys[1] = ^maphash.String(ps.seed, pub.Topic)
	}
	return keys
}

// find returns the state of a publisher, or nil if all places of its set are in use.
func (ps *publishers) find(key uint64, now, period time.Duration) *throttle {
	if key == 0 {
		return nil
	}
	if ps.sets == nil {
		ps.sets = make([]publisherSet, publisherSets)
	}
	set := &ps.sets[key%publisherSets]
	for i := range set.keys {
		if set.keys[i] == key {
			return &set.states[i]
		}
	}
	for i := range set.keys {
		if set.keys[i] == 0 || !set.states[i].active(now, period) {
			set.keys[i] = key
			set.states[i] = throttle{}
			return &set.states[i]
		}
	}
	return nil
}

// begin records a publish.
func (ps *publishers) begin(pub *telemetry.Publish, now, period time.Duration) publisherTicket {
	keys := ps.keys(pub)
	ps.mu.Lock()
	defer ps.mu.Unlock()
	if ps.open > 0 {
		ps.busyUntil = now + busyPeriods*period
	}
	ps.open++
	t := publisherTicket{urgency: urgencyRound}
	quiet := now >= ps.busyUntil
	bypass := quiet
	for i, key := range keys {
		t.states[i] = ps.find(key, now, period)
		if t.states[i] != nil && t.states[i].begin(now, period, quiet) {
			bypass = true
		}
	}
	if bypass {
		t.urgency = urgencyImmediate
	} else {
		ps.inRound.Add(1)
	}
	return t
}

// end records the outcome of a publish.
func (ps *publishers) end(t publisherTicket, now time.Duration) {
	ps.mu.Lock()
	defer ps.mu.Unlock()
	for _, state := range t.states {
		if state != nil {
			state.end(now)
		}
	}
	ps.open--
	if t.urgency == urgencyRound {
		ps.inRound.Add(-1)
	}
}
