package anomalies

import (
	"slices"

	"github.com/sluice-iot/sluice/anomaly"
	"github.com/sluice-iot/sluice/shard/device"
	"github.com/sluice-iot/sluice/telemetry/block"
)

// An idle backlog closes its anomalies. It then pauses if more may follow: it keeps its detectors, so that
// the next batch extends these anomalies instead of raising them again, and slow faults are found across batches.

const (
	backlogPauseMax = 24 * 3600 * 1_000_000 // us after which a paused backlog ends
	backlogGapMax   = 3 * 3600 * 1_000_000  // us of device time between adjacent messages of a backlog
	pausedSeriesMax = BacklogSeriesMax / 4  // leaves room for active backlogs
)

// continuesWith reports whether a late message belongs to the backlog.
func (b *backlog) continuesWith(e *block.Entry, reordered, reimported bool) bool {
	adjacent := max(e.Time-b.time, b.time-e.Time) <= backlogGapMax
	if e.Received < b.heard+backlogIdle {
		return adjacent || !reordered
	}
	return adjacent && !reimported && e.Time <= b.heard // a later reading is from another outage
}

// pastOf returns the listed anomalies that a backlog may still change.
func (s *State) pastOf(b *backlog) (list []*alert) {
	for _, seq := range b.open {
		if a := s.alerts.at(seq); a != nil {
			list = append(list, a)
		}
	}
	if !s.replaysWithoutFaultKeys() {
		list = append(list, s.faults(b.device, true)...)
	}
	return list
}

func (s *State) hasPast(b *backlog) bool { return b.open != [2]uint64{} || len(s.pastOf(b)) > 0 }

// backlogTimeout returns the idle time after which a backlog ends.
func (s *State) backlogTimeout(b *backlog) int64 {
	unfinished := s.hasPast(b) || b.heard-b.time > backlogGapMax
	if unfinished && !replaysWithoutPausedBacklogs(s.level) && s.backlogs.series <= pausedSeriesMax && b.time > 0 { // nothing can close at time 0
		return backlogPauseMax
	}
	return backlogIdle
}

// extensible reports whether a backlog may still change a closed anomaly.
func (s *State) extensible(a *alert) bool { return !replaysWithoutPausedBacklogs(s.level) && !a.Normal }

// unsettled reports whether an anomaly of a backlog is open, or does not include the latest message.
func (s *State) unsettled(b *backlog, a *alert) bool {
	return a != nil && (a.Closed == 0 || s.extensible(a) && (b.time < a.Opened || b.time > a.Closed))
}

// settle ends an anomaly of a backlog with the latest message, which is the oldest if the newest came first.
func (s *State) settle(at device.At, b *backlog, a *alert) {
	switch {
	case !s.unsettled(b, a):
	case a.Closed == 0:
		a.Opened, a.Closed = min(a.Opened, b.time), max(a.Opened, b.time)
		s.changed(at, a, anomaly.Closed)
	default:
		a.Opened, a.Closed = min(a.Opened, b.time), max(a.Closed, b.time)
		s.changedFor(at, a, anomaly.Updated, Streams)
	}
}

// closePast settles an anomaly for the last time.
func (s *State) closePast(at device.At, b *backlog, i int) {
	s.settle(at, b, s.alerts.at(b.open[i]))
	b.open[i] = 0
}

func (s *State) endBacklog(at device.At, id string) {
	if b := s.backlogs.change(id); b != nil {
		for _, a := range s.pastOf(b) {
			s.settle(at, b, a)
			a.fault = 0
		}
		s.backlogs.remove(id)
	}
}

// backlogDeadline returns the time at which an idle backlog settles its anomalies or ends.
func (s *State) backlogDeadline(b *backlog) int64 {
	if slices.ContainsFunc(s.pastOf(b), func(a *alert) bool { return s.unsettled(b, a) }) {
		return b.heard + backlogIdle
	}
	return b.heard + s.backlogTimeout(b)
}

func (s *State) backlogsDue(now int64) bool {
	for _, b := range s.backlogs.of {
		if now >= s.backlogDeadline(b) {
			return true
		}
	}
	return false
}

// backlogExpired lets a backlog without an anomaly end a little early, so that those of a fleet do not take one entry each.
func (s *State) backlogExpired(b *backlog, now int64) bool {
	left := b.heard + s.backlogTimeout(b) - now
	return left <= 0 || left <= backlogIdle/10 && !s.hasPast(b)
}

func (s *State) expireBacklogs(at device.At) {
	var idle []*backlog
	for _, b := range s.backlogs.of {
		if s.backlogExpired(b, at.Now) || at.Now >= s.backlogDeadline(b) {
			idle = append(idle, b)
		}
	}
	slices.SortFunc(idle, byDevice)
	for _, b := range idle {
		if s.backlogExpired(b, at.Now) { // ending the previous ones may have made room
			s.endBacklog(at, b.device)
			continue
		}
		for _, a := range s.pastOf(b) {
			s.settle(at, b, a)
		}
	}
}
