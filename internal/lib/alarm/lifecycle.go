package alarm

import "time"

// Most alarms follow from stored state, so a new process or leader raises them again at once. Two kinds do not: those about a past event,
// and those whose cause takes time to detect. A node remembers both.

// recalls has the time that a new process or leader needs to suspect the cause of an alarm.
var recalls = map[Code]time.Duration{
	CleanupFailing:     2 * time.Minute,
	DatabaseOverloaded: 4 * time.Minute,
	HeadroomLow:        3 * time.Minute,
	MigrationStalled:   20 * time.Second,
	ModelStale:         time.Hour,
	PeersFailing:       90 * time.Second,
	ReceiverFailing:    time.Minute,
	RetentionFailing:   2 * time.Minute,
	TierFailing:        time.Minute,
}

// Recall returns how long an alarm stays after a restart or a change of leader, although its source does not report it.
func (c Code) Recall() time.Duration { return recalls[c] }

// Codes returns the codes of the catalog.
func Codes() (codes []Code) {
	for _, k := range catalog {
		codes = append(codes, k.code)
	}
	return codes
}

// Lasting marks an alarm about a past event, which stays for the remaining time whatever happens to its source.
func (a Alarm) Lasting(remaining time.Duration) Alarm {
	a.remaining = remaining
	return a
}

// CutRemaining reverses Lasting.
func (a Alarm) CutRemaining() (Alarm, time.Duration) { return a.Lasting(0), a.remaining }
