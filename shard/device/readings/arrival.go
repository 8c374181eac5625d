package readings

import (
	"github.com/sluice-iot/sluice/shard/device"
	"github.com/sluice-iot/sluice/telemetry/block"
)

// arrivalSkewMax bounds how far a receive time is raised, in microseconds. A larger difference comes from a wrong clock.
const arrivalSkewMax = 2_000_000

// keepOrder makes the stored receive time of a message later than those of the device's earlier messages. It is called if
// one of them may have the same timestamp, because stores order such readings by their receive times. The messages of
// one publish share theirs, and the clocks of nodes differ.
func (s *State) keepOrder(at *device.At, pos int, dev uint32, e *block.Entry, lastSeen int64) {
	if replaysWithoutArrivalOrder(at.Level) || e.Received > lastSeen || lastSeen-e.Received > arrivalSkewMax {
		return
	}
	if e.NoTime || e.Derived || e.Readings.From == e.Readings.To {
		return
	}
	received := lastSeen + 1
	s.devices.Seen(dev, received) // a deletion covers the rows up to this time
	s.scratch.amendments.add(markReceived, uint32(pos), uint32(received>>32), uint32(received))
}
