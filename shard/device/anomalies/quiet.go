package anomalies

import "math"

// An anomaly that imported history opens (block.Entry.Quiet) is quiet: it is listed and streamed, but never sent to receivers.

// The flag of a device whose latest values are imported.
const (
	importedBit     = math.MinInt64  // in watch.rhythm
	importedEncoded = 1 << heardBits // in the message count of a snapshot
)

func (w *watch) imported() bool { return w.rhythm&importedBit != 0 }

// HeardHistory replaces Heard for a quiet message. An import does not show that the device is alive, so it neither ends a
// silence nor changes the expected reporting rate.
func (s *State) HeardHistory(dev uint32) {
	if s.devices.Devices.Peek(dev).LastSeen == 0 {
		s.watches.At(dev).rhythm |= importedBit
	}
}

// Imported reports whether a device has sent nothing but quiet messages.
func (s *State) Imported(dev uint32) bool { return s.watches.Peek(dev).imported() }

// Superseded reports whether an anomaly is quiet and still open although its device has since sent live data.
func (s *State) Superseded(dev uint32, seq uint64) bool {
	a := s.alerts.at(seq)
	return a != nil && a.quiet && a.Closed == 0 && !s.watches.Peek(dev).imported()
}
