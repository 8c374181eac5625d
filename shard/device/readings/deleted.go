package readings

import (
	"strings"

	"github.com/sluice-iot/sluice/shard/device"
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
	if replaysWithoutFingerprints(s.level) || e.NoTime || e.Received <= d.Received {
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
		return s.discard(at, d.Device, e, p), true
	}
	// It may be deleted data or a new reading. The first must not come back, so the quarantine gets no payload.
	return s.noteDropped(at, d.Device, telemetry.ReasonDeleted, e, p), true
}

// discard settles a message that must not create its device again. No device has sent the output of a model.
func (s *State) discard(at device.At, id string, e *block.Entry, p *Applied) telemetry.Outcome {
	if replaysWithoutDropNotes(at.Level) || e.Derived {
		return s.repeated(e, p)
	}
	return s.noteDropped(at, strings.Clone(id), telemetry.ReasonUnregistered, e, p)
}

// noteDropped counts a message as quarantined, and names its device there.
func (s *State) noteDropped(at device.At, id, reason string, e *block.Entry, p *Applied) telemetry.Outcome {
	s.Counts.Quarantined++
	s.quarantine.NoteAt(at, id, e.Received, reason)
	for i := e.Readings.From; i < e.Readings.To; i++ {
		p.Marks[i].flags |= markDrop
	}
	return telemetry.Quarantined
}
