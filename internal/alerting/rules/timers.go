package rules

import (
	"math"
	"slices"
	"time"

	"github.com/sluice-iot/sluice/device"
)

// A device that reports only changes sends nothing while its door stays open. So a pending or clearing phase also ends by the clock
// of the shard, counted from the receipt of the reading that began it.

// reconnectGrace is how long a new leader waits before it trusts a silence: after an outage, devices need time to send what they
// have buffered.
const reconnectGrace = time.Minute

// transitionsPerTick keeps one entry to some tens of milliseconds. The leader checks timers every 5 s.
const transitionsPerTick = 5000

// expired reports whether the clock ends the phase of a track. since is when the leader began to listen.
func (s *State) expired(dev uint32, t *track, now, since int64) bool {
	return now >= s.deadline(dev, t, since)
}

// deadline is the time at which a track expires, or math.MaxInt64.
func (s *State) deadline(dev uint32, t *track, since int64) int64 {
	if t.phase == firing || t.quiet || t.phase != clearing && s.deps.Anomalies.RuleAlertsFull() {
		return math.MaxInt64
	}
	delay := t.rule.delay(&t.progress)
	due := max(t.received+delay.Microseconds(), since+min(delay, reconnectGrace).Microseconds())
	if t.phase == clearing {
		return due
	}
	return max(due, s.deps.Anomalies.MaintenanceUntil(dev))
}

func (s *State) timerDue(dev uint32, now, since int64) bool {
	tracks := s.devices.Peek(dev).tracks
	for i := range tracks {
		if s.expired(dev, &tracks[i], now, since) || s.obsolete(dev, &tracks[i]) {
			return true
		}
	}
	return false
}

// Due implements device.Component.
func (s *State) Due(now, since int64) bool {
	if len(s.queue) > 0 {
		return true
	}
	for dev := uint32(0); since > 0 && dev < s.devices.Len(); dev++ {
		if s.timerDue(dev, now, since) {
			return true
		}
	}
	return false
}

// Tick implements device.Component.
func (s *State) Tick(at device.At, since int64) {
	for dev, n := uint32(0), 0; since > 0 && dev < s.devices.Len() && n < transitionsPerTick; dev++ {
		if !s.timerDue(dev, at.Now, since) {
			continue
		}
		s.update(dev, func(t *track) {
			if s.obsolete(dev, t) {
				s.abandon(at, t, at.Now)
			} else if s.expired(dev, t, at.Now, since) {
				s.effects = effects{s: s, at: at, dev: dev, track: t, now: at.Now, late: t.late}
				t.rule.advance(&t.progress, s.inputs(dev, t.rule), &s.effects)
			}
		})
		n++
	}
	s.runActions(at)
}

// Latest implements device.Clocked. Receive times are those of the registry, which reports them.
func (s *State) Latest() int64 { return 0 }

// PutBack implements device.Clocked: phases that began by a clock that was ahead begin now.
func (s *State) PutBack(_ device.At, now, latest int64) {
	for dev := range s.devices.Len() {
		if slices.ContainsFunc(s.devices.Peek(dev).tracks, func(t track) bool { return t.received > latest }) {
			s.update(dev, func(t *track) {
				if t.received > latest {
					t.received, t.since = now, min(t.since, now)
				}
			})
		}
	}
}
