package rules

import (
	"math"

	"github.com/sluice-iot/sluice/shard/device"
)

// A late reading that ends a condition may be followed by one that begins it again, so its action waits for the rest of the backlog.

// heldClear is a clearing action that waits.
type heldClear struct {
	event    int64
	received int64 // 0 if there is none
}

// actOnOpen queues the opening action of a track, unless the previous one is still in force.
func (s *State) actOnOpen(at device.At, dev uint32, t *track, event int64) {
	if s.leavesToExact(at, dev, t, false) {
		return
	}
	if other := s.otherAlert(dev, t); other != nil {
		if other.stale && !t.stale {
			s.catchUp(at, dev, t)
		}
		t.stale = other.stale
		return
	}
	if d := s.devices.At(dev); d.findHistory(t.rule).held.received != 0 {
		d.history(t.rule).held = heldClear{}
		if t.stale {
			t.stale = false
			return
		}
	}
	s.enqueue(at, dev, queued{t.rule, false, event}, t.stale)
}

// actOnClear queues the clearing action of a track, unless its opening action was skipped. A rule of version 0 acts on a
// current reading even then.
func (s *State) actOnClear(at device.At, dev uint32, t *track, action heldClear, late bool) {
	if s.leavesToExact(at, dev, t, true) || s.otherAlert(dev, t) != nil {
		return
	}
	if late && !t.stale && t.rule.OnClear != nil && !s.replaysWithoutAlerting() && !s.inAgent() {
		s.devices.At(dev).history(t.rule).held = action
		return
	}
	s.enqueue(at, dev, queued{t.rule, true, action.event}, t.stale && (late || t.rule.OnOpen != nil && t.rule.Version != 0))
}

// heldUntil returns the time at which the held actions of a device run, or math.MaxInt64.
func (s *State) heldUntil(dev uint32) int64 {
	until, histories := int64(math.MaxInt64), s.devices.Peek(dev).histories
	for i := range histories {
		if received := histories[i].held.received; received != 0 {
			until = min(until, max(received, s.lastSeen(dev))+2*backlogPause, received+backlogDelayMax)
		}
	}
	return until
}

func (s *State) releaseHeld(at device.At, devices []uint32) {
	for _, dev := range devices {
		if at.Now < s.heldUntil(dev) {
			continue
		}
		histories := s.devices.At(dev).histories
		for i := range histories {
			h := &histories[i]
			if r := s.rules[h.rule]; r != nil && h.held.received != 0 && !s.deps.Anomalies.Muted(s.id(dev)) {
				s.enqueue(at, dev, queued{r, true, h.held.event}, false)
			}
			h.held = heldClear{}
		}
	}
}
