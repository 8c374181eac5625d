package anomalies

import (
	"math"

	"github.com/sluice-iot/sluice/anomaly"
	"github.com/sluice-iot/sluice/device"
	"github.com/sluice-iot/sluice/telemetry/block"
)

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

// supersede closes the device's quiet anomaly if a live message is anomalous too, and makes the verdict open a new one.
// The detector sees a single incident, so receivers would otherwise never be notified.
func (s *State) supersede(at device.At, dev uint32, e *block.Entry, v *anomaly.DeviceVerdict) {
	a := s.alerts.at(s.watches.Peek(dev).alert)
	if a == nil || !a.quiet {
		return
	}
	switch {
	case v.Lasting && v.Alert == anomaly.None: // the detector opens it again, with what lasts
		s.closeAt(at, s.watches.Peek(dev).alert, e.Time)
		s.watches.At(dev).alert = 0
		s.withhold(dev)
	case v.Alert == anomaly.Closed && s.trends.on(): // an earlier alert keeps the device open
	case v.Alert == anomaly.Updated || v.Score >= alertScore || v.Top >= 0 && s.unusual(v.Top):
		s.closeAt(at, s.watches.Peek(dev).alert, e.Time)
		s.watches.At(dev).alert = 0
		if s.trends.on() && v.Alert == anomaly.None {
			s.row.Explain(v)
		}
		v.Alert, v.Score = anomaly.Opened, max(v.Score, alertScore)
	}
}
