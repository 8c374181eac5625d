package readings

import (
	"github.com/sluice-iot/sluice/shard/device"
	"github.com/sluice-iot/sluice/store"
	"github.com/sluice-iot/sluice/telemetry"
	"github.com/sluice-iot/sluice/telemetry/block"
)

// DeleteRange records a deletion and applies it to the device's window and latest values. previous is the sensor's newest good
// reading before the range, or nil. It replaces a latest value that is deleted.
func (s *State) DeleteRange(dev uint32, d *telemetry.RangeDeletion, previous *store.Point) {
	s.Tombstones.Add(*d)
	if s.Observer != nil {
		s.Observer.Reset(dev)
	}
	s.windows.At(dev).invalidate(&s.codec, d.From, d.To)
	latest := s.States.DeleteRange(dev, d)
	var series *device.Series
	if n := s.devices.FindSeries(dev, d.Sensor); n != device.None {
		series = s.devices.Series.At(n)
		if series.Known && d.From <= series.Time && series.Time < d.To {
			series.Known, latest = false, true // the detector still needs Time and Value
		}
	}
	if !latest || previous == nil || s.isDeleted(d.Device, previous) {
		return
	}
	if k := telemetry.ParseKey(previous.Sensor); k.IsText {
		s.States.Observe(dev, k, previous.Time, previous.Quality)
	} else if series != nil && (!series.Known || series.Time < previous.Time) {
		series.Known, series.Time, series.Value, series.Quality = true, previous.Time, previous.Value, previous.Quality
		series.SetScore(previous.Score)
	}
}

// isDeleted reports whether a point was deleted since it was read.
func (s *State) isDeleted(id string, p *store.Point) bool {
	whole := s.devices.Deleted.Of(id)
	return whole != nil && p.Received <= whole.Received || s.Tombstones.Of(id).Covers(p.Sensor, p.Time, p.Received)
}

// keepVisible raises the stored receive time of a message that an earlier deletion would otherwise cover, because it was in
// flight or came through a node whose clock is behind.
func (s *State) keepVisible(pos int, e *block.Entry, b *block.Block) {
	id := b.Devices[e.Device]
	deleted := s.Tombstones.Of(id)
	for _, r := range b.ReadingsOf(e) {
		if deleted.Covers(b.Sensors[r.Sensor], e.Time, e.Received) {
			received := s.Tombstones.Uncovered(id)
			s.scratch.amendments.add(markReceived, uint32(pos), uint32(received>>32), uint32(received))
			return
		}
	}
}

// invalidate leaves it to the store to find duplicates of the messages in [from, to). That includes their other sensors, because a
// restored window may have only identities, which do not reveal the sensor. Placeholders remain, for Rate.
func (w *window) invalidate(c *codec, from, to int64) {
	var fresh packed
	var s scan
	for s.begin(&w.packed, c.shapes); s.next(); {
		s.load()
		if from <= s.time && s.time < to {
			w.pass(&s.message)
			s.readings = append(s.readings[:0], reading{column: column{scale: asIdentity}})
		}
		fresh.add(c, &s.message, false)
	}
	w.packed, w.index = fresh, nil
}
