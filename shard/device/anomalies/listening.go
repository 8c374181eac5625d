package anomalies

// listening tells an outage of the shard from a change of its leader. Only an outage restarts the wait
// for a device that reports rarely. While the shard has such a device, its leaders record the time at regular intervals.
type listening struct {
	since   int64 // the end of the latest outage
	checked int64 // the latest time that a leader has recorded
}

const (
	listeningEvery = 5 * 60 * 1_000_000 // microseconds
	// leaderWaitMax is the longest time for which a new leader waits for a device. It exceeds an outage that is too short to be noticed.
	leaderWaitMax = 3 * listeningEvery
)

// at returns the state after a leader, which has listened from since on, has recorded a time.
func (l listening) at(now, since int64) listening {
	if since > l.checked+2*listeningEvery {
		l.since = since
	}
	return listening{since: min(l.since, since), checked: now}
}

// silentAt is watch.silentAt across the leaders of the shard.
func (s *State) silentAt(w *watch, lastSeen, since int64) int64 {
	due := w.silentAt(lastSeen, since)
	if due == 0 || !s.reportsRarely(w) {
		return due
	}
	return max(w.silentAt(lastSeen, s.listening.at(0, since).since), since+leaderWaitMax)
}

func (s *State) reportsRarely(w *watch) bool {
	return !replaysWithoutListening(s.level) && w.heard() >= silentHeard && silentFactor*w.gap() > leaderWaitMax
}
