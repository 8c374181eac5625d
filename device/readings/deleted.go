package readings

import (
	"github.com/sluice-iot/sluice/device"
	"github.com/sluice-iot/sluice/internal/lib/feature"
	"github.com/sluice-iot/sluice/telemetry"
	"github.com/sluice-iot/sluice/telemetry/block"
)

// Fingerprint records in the deletion of a device which messages its window holds, and the latest time of those that have left it.
func (s *State) Fingerprint(dev uint32, d *telemetry.Deletion) {
	w, at := s.windows.Peek(dev), scan{}
	prints := make([]uint64, 0, w.messages)
	for at.begin(&w.packed, s.codec.shapes); at.next(); {
		at.load()
		prints = append(prints, place(at.time, at.readings[0].identity())) // a window has no message without readings
	}
	if d.AddRecent(prints); d.Recent != "" {
		d.Passed = min(w.passed, d.At) // a later time may be that of a new reading
	}
}

// afterDeletion settles a message that must not be stored because its device was deleted with its data; false for any other.
func (s *State) afterDeletion(at device.At, d *telemetry.Deletion, e *block.Entry, b *block.Block, p *Applied) (telemetry.Outcome, bool) {
	if s.level < feature.Fingerprints || e.NoTime || e.Received <= d.Received {
		if d.Repeats(e.Time, e.Received, e.NoTime) {
			return s.repeated(e, p), true
		}
		return 0, false
	}
	if d.Recent != "" {
		for _, r := range b.ReadingsOf(e) {
			if d.HasRecent(place(e.Time, s.scratch.readingOf(&r).identity())) {
				return s.repeated(e, p), true
			}
		}
	}
	if !d.MayRepeat(e.Time) {
		return 0, false
	}
	if s.Barred(d.Device) {
		return s.repeated(e, p), true
	}
	// It may be deleted data or a new reading. The first must not come back, so the quarantine gets no payload.
	s.Counts.Quarantined++
	s.quarantine.Note(at.Now, d.Device, e.Received, telemetry.ReasonDeleted)
	for i := e.Readings.From; i < e.Readings.To; i++ {
		p.Marks[i].flags |= markDrop
	}
	return telemetry.Quarantined, true
}
