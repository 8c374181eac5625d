package resend

import (
	"time"

	"github.com/sluice-iot/sluice/telemetry"
)

const (
	// inFlightMax is more than any client leaves unacknowledged, and less than one cycle of packet IDs.
	inFlightMax = 1 << 15
	// acknowledgementTimeout is the time after which a connection that still works has delivered an acknowledgement.
	// With the usual keep-alive of a minute, a client detects a broken direction within two minutes.
	acknowledgementTimeout = 3 * time.Minute
)

// Tracker numbers the publishes of one connection, and infers which acknowledgements the client has received.
type Tracker struct {
	// Shards have messages of the connection. The broker adds them.
	Shards telemetry.ShardMask

	latest telemetry.Transmission

	// A client that recycles packet IDs returns to its lowest one, so only that ID is watched.
	lowestID       uint16
	lowestSequence uint32

	// The broker had answered all publishes up to answeredSequence at answeredAt.
	answeredSequence uint32
	answeredAt       int64
}

// NewTracker returns the Tracker of a connection that began at the given time, in microseconds since the epoch.
func NewTracker(connected int64) *Tracker {
	return &Tracker{latest: telemetry.Transmission{Connection: connected}}
}

// Next records a publish of QoS 1 or 2 on any topic. unanswered is the number of earlier publishes that the broker has not
// acknowledged yet.
func (t *Tracker) Next(packetID uint16, dup bool, received int64, unanswered int) telemetry.Transmission {
	if received-t.answeredAt >= acknowledgementTimeout.Microseconds() {
		t.acknowledge(t.answeredSequence)
		t.answeredSequence = t.latest.Sequence - uint32(unanswered)
		t.answeredAt = received
	}
	t.latest.Sequence++
	t.acknowledge(t.latest.Sequence - inFlightMax)
	if packetID == t.lowestID && !dup {
		t.acknowledge(t.lowestSequence)
	}
	if packetID <= t.lowestID || t.lowestID == 0 {
		t.lowestID = packetID
		t.lowestSequence = t.latest.Sequence
	}
	return t.latest
}

// Latest returns the latest result of Next.
func (t *Tracker) Latest() telemetry.Transmission { return t.latest }

func (t *Tracker) acknowledge(sequence uint32) {
	t.latest.Acknowledged = later(t.latest.Acknowledged, sequence)
}

// after compares two counters that wrap.
func after(a, b uint32) bool { return int32(a-b) > 0 }

func later(a, b uint32) uint32 {
	if after(b, a) {
		return b
	}
	return a
}
