package ingest

import (
	"hash/maphash"
	"sync"
	"time"

	"github.com/sluice-iot/sluice/internal/lib/feature"
	"github.com/sluice-iot/sluice/telemetry"
)

const (
	// publisherSlots is the number of publishers that are tracked. One that finds its slot in use waits for the round.
	publisherSlots = 4096
	// A publisher is synchronous after so many publishes that each followed its previous acknowledgement within
	// 1/promptShare of a period.
	promptStreak = 3
	promptShare  = 4
	// synchronousMax is the number of synchronous publishers that may bypass the rounds. More are a load that needs batching.
	synchronousMax = 4
	// busyPeriods is how long a node keeps to the rounds after two publishes have overlapped.
	busyPeriods = 2
)

// commonPeriod returns the period of the rounds that all nodes share, or 0 without them.
func (p *Pipeline) commonPeriod() time.Duration {
	if p.cfg.RoundPeriod == 0 || p.cfg.Level == nil || p.cfg.Level() < feature.Version11 {
		return 0
	}
	return p.cfg.RoundPeriod
}

// alignRound extends a delay to the start of the next common round.
func (p *Pipeline) alignRound(delay time.Duration) time.Duration {
	period := p.commonPeriod()
	if period == 0 {
		return delay
	}
	delay = max(0, delay-period) // only an overloaded node skips rounds
	now := time.Now()
	if p.cfg.RoundClock != nil {
		now = p.cfg.RoundClock()
	}
	phase := time.Duration(now.Add(delay).UnixNano()) % period
	return delay + period - phase
}

// urgency says whether a publish waits for a common round.
type urgency uint8

const (
	urgencyUnset urgency = iota // the node has no common rounds
	urgencyRound
	urgencyImmediate
)

// publishers finds the publishes that a common round would only slow down: those on a quiet node, and those of a client that
// waits for each acknowledgement. Times count from the start of the pipeline.
type publishers struct {
	seed maphash.Seed

	mu          sync.Mutex
	open        int // publishes without an outcome
	synchronous int // of those, the ones from synchronous publishers
	busyUntil   time.Duration
	slots       [publisherSlots]publisher
}

type publisher struct {
	key          uint64
	open         int32
	streak       int32
	acknowledged time.Duration
}

// begin records a publish, and reports whether its publisher is synchronous. An active publisher keeps its slot.
func (s *publisher) begin(key uint64, now, period time.Duration) bool {
	prompt := now-s.acknowledged < period/promptShare
	switch {
	case s.key != key && (s.open > 0 || prompt):
		return false
	case s.key != key:
		*s = publisher{key: key}
	case s.open == 0 && prompt:
		s.streak = min(s.streak+1, promptStreak)
	default:
		s.streak = 0
	}
	s.open++
	return s.streak == promptStreak
}

// publisherTicket is the record of one publish in publishers.
type publisherTicket struct {
	key         uint64 // hash of the client ID
	synchronous bool
	urgency     urgency
}

// begin records a publish.
func (ps *publishers) begin(pub *telemetry.Publish, now, period time.Duration) publisherTicket {
	t := publisherTicket{urgency: urgencyRound}
	if pub.Topic != "" { // HTTP requests have no lasting identity, and share a slot
		t.key = maphash.String(ps.seed, pub.Client)
	}
	ps.mu.Lock()
	defer ps.mu.Unlock()
	if ps.open > 0 {
		ps.busyUntil = now + busyPeriods*period
	}
	ps.open++
	t.synchronous = ps.slots[t.key%publisherSlots].begin(t.key, now, period) && pub.QoS > 0
	if t.synchronous {
		ps.synchronous++
	}
	if now >= ps.busyUntil || t.synchronous && ps.synchronous <= synchronousMax {
		t.urgency = urgencyImmediate
	}
	return t
}

// end records the outcome of a publish.
func (ps *publishers) end(t publisherTicket, now time.Duration) {
	ps.mu.Lock()
	defer ps.mu.Unlock()
	if s := &ps.slots[t.key%publisherSlots]; s.key == t.key {
		s.open = max(0, s.open-1)
		s.acknowledged = now
	}
	ps.open--
	if t.synchronous {
		ps.synchronous--
	}
}
