package tombstones

import (
	"cmp"
	"fmt"
	"maps"
	"slices"

	"github.com/sluice-iot/sluice/shard/device"
	"github.com/sluice-iot/sluice/telemetry"
)

// Limits on deletions. A deletion replaces the earlier ones that it contains.
const (
	DeviceMax = 4096    // a query compares each row with the deletions in its time range
	ShardMax  = 200_000 // about 30 MB
)

// Set has the range deletions of a shard. The zero value is empty.
type Set struct {
	byDevice map[string]telemetry.RangeDeletions // lists are replaced, never changed
	count    int
	latest   uint64 // >= every Index
	received int64  // >= every Received
}

// Of returns the deletions of a device. The list never changes.
func (s *Set) Of(id string) telemetry.RangeDeletions { return s.byDevice[id] }

// Latest returns the log index of the latest deletion, or 0.
func (s *Set) Latest() uint64 { return s.latest }

// MayCover reports, without a lookup, whether any deletion may cover a row with this receive time.
func (s *Set) MayCover(received int64) bool { return received <= s.received }

// Uncovered returns the earliest receive time that no deletion of a device covers, or 0 if it has none.
func (s *Set) Uncovered(id string) (received int64) {
	for _, d := range s.byDevice[id] {
		received = max(received, d.Received+1)
	}
	return received
}

// Between returns the deletions with from < Index <= to, by index.
func (s *Set) Between(from, to uint64) (out []telemetry.RangeDeletion) {
	if s.latest <= from {
		return nil
	}
	for _, list := range s.byDevice {
		for _, d := range list {
			if from < d.Index && d.Index <= to {
				out = append(out, d)
			}
		}
	}
	slices.SortFunc(out, func(a, b telemetry.RangeDeletion) int { return cmp.Compare(a.Index, b.Index) })
	return out
}

// contains reports whether a covers every row that b covers.
func contains(a, b *telemetry.RangeDeletion) bool {
	return a.From <= b.From && a.To >= b.To && a.Received >= b.Received && a.Sensor == b.Sensor
}

// CheckLimits returns a device.ErrInvalid if Add would exceed a limit.
func (s *Set) CheckLimits(d *telemetry.RangeDeletion) error {
	const remedy = "delete a range that contains earlier ones of the same sensor, which replaces them"
	switch list := s.byDevice[d.Device]; {
	case slices.ContainsFunc(list, func(old telemetry.RangeDeletion) bool { return contains(d, &old) }):
	case len(list) >= DeviceMax:
		return fmt.Errorf("%w: device %q has reached the limit of %d deleted ranges: %s", device.ErrInvalid, d.Device, DeviceMax, remedy)
	case s.count >= ShardMax:
		return fmt.Errorf("%w: the shard of device %q has reached the limit of %d deleted ranges: %s", device.ErrInvalid, d.Device, ShardMax, remedy)
	}
	return nil
}

// Add records a deletion in place of those that it contains.
func (s *Set) Add(d telemetry.RangeDeletion) {
	for _, old := range s.byDevice[d.Device] { // a store may not have followed the old one yet
		d.Attribute = d.Attribute || old.Attribute && contains(&d, &old)
	}
	list := slices.Concat(s.byDevice[d.Device], telemetry.RangeDeletions{d})
	kept := slices.DeleteFunc(list[:len(list)-1], func(old telemetry.RangeDeletion) bool { return contains(&d, &old) })
	s.put(d.Device, append(kept, d))
}

func (s *Set) put(id string, list telemetry.RangeDeletions) {
	if s.byDevice == nil {
		s.byDevice = map[string]telemetry.RangeDeletions{}
	}
	s.count += len(list) - len(s.byDevice[id])
	s.byDevice[id] = list
	for i := range list {
		s.latest, s.received = max(s.latest, list[i].Index), max(s.received, list[i].Received)
	}
}

// Empty implements device.Sparse.
func (s *Set) Empty() bool { return s.count == 0 }

// Forget implements device.Forgetter. Deleting a device with its data replaces its range deletions.
func (s *Set) Forget(_ device.At, id string, data bool) {
	if data {
		s.count -= len(s.byDevice[id])
		delete(s.byDevice, id)
	}
}

// Take copies deletions during a resize. A shard keeps those of devices that leave, because it keeps their rows. Those that
// arrive count as new, so the shard learns by itself when a database no longer has their rows.
func (s *Set) Take(from *Set, m *device.Move) {
	if m.Own {
		*s = *from
		s.byDevice = maps.Clone(from.byDevice)
		return
	}
	for id, list := range from.byDevice { // devices are independent, so the order has no effect
		if m.Has(id) {
			s.merge(id, list, m.Index)
		}
	}
}

// merge is Add for the deletions of a device that arrives at an index.
func (s *Set) merge(id string, arrived telemetry.RangeDeletions, index uint64) {
	list := slices.DeleteFunc(slices.Clone(s.byDevice[id]), func(old telemetry.RangeDeletion) bool {
		return slices.ContainsFunc(arrived, func(d telemetry.RangeDeletion) bool { return contains(&d, &old) })
	})
	for _, d := range arrived {
		d.Index = index
		list = append(list, d)
	}
	s.put(id, list)
}
