package bridge

import "github.com/sluice-iot/sluice/telemetry"

// steadyMicros is how long a topic is expected to repeat its payload again. Two days cover a device that reports daily.
const steadyMicros = 48 * 3600 * 1_000_000

// History describes the latest retained message that a bridge has sent on a topic. The zero value means none.
// Shards replicate it, so a change to its decisions needs a feature level.
type History struct {
	Payload  uint64
	Received int64 // microseconds
	Repeated int64 // when a live message last had the payload of its predecessor, or 0
}

// IsReplay reports whether m is no new reading. superseded says that a different value has arrived by another route since.
func (h *History) IsReplay(m *telemetry.Bridged, now int64, superseded bool) bool {
	switch {
	case h.Received == 0 || m.Phase == telemetry.BridgeLive:
		return false
	case m.Phase == telemetry.BridgeCopy:
		return true
	case m.Payload != h.Payload:
		return false
	case m.Phase == telemetry.BridgeReplay || superseded:
		return true
	}
	// A device that is known to repeat its value may have done so during the outage.
	return now-h.Repeated > steadyMicros
}

// Record makes m the latest message.
func (h *History) Record(m *telemetry.Bridged, now int64) {
	if m.Phase == telemetry.BridgeLive && m.Payload == h.Payload {
		h.Repeated = now
	}
	h.Payload = m.Payload
	h.Received = now
}

// Mark sets Bridged in the messages of a publish that have no time by which a replay could be recognized.
func Mark(publish *telemetry.Bridged, messages []telemetry.Message) {
	for i := range messages {
		if m := &messages[i]; m.NoTime && m.Reason == "" {
			m.Bridged = new(*publish)
			m.Bridged.Topic += uint64(i) // the messages of one device must not count as replays of each other
		}
	}
}
