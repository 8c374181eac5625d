package machine

import (
	"fmt"
	"math"
	"strings"
	"unicode/utf8"

	"github.com/sluice-iot/sluice/internal/lib/feature"
	"github.com/sluice-iot/sluice/internal/lib/wire"
	"github.com/sluice-iot/sluice/shard/device"
	"github.com/sluice-iot/sluice/shard/device/tombstones"
	"github.com/sluice-iot/sluice/store"
	"github.com/sluice-iot/sluice/telemetry"
)

// rangesKind is the number of the component that deletes time ranges.
const rangesKind device.Kind = 27

// Its requests. The numbers are in the log.
const (
	opDeleteRange = 1
	opEraseRange  = 2
	// opEraseAttribute is opEraseRange of a deletion with Attribute.
	opEraseAttribute = 3
)

// CheckRange returns a device.ErrInvalid unless the sensor and the times of a deletion are valid.
func CheckRange(d *telemetry.RangeDeletion) error {
	control := func(r rune) bool { return r < ' ' }
	switch {
	case d.Sensor == "" || len(d.Sensor) > telemetry.NameBytesMax || !utf8.ValidString(d.Sensor) || strings.ContainsFunc(d.Sensor, control):
		return fmt.Errorf("%w: a sensor name must be 1 to %d bytes of UTF-8 without control characters", device.ErrInvalid, telemetry.NameBytesMax)
	case d.From >= d.To:
		return fmt.Errorf("%w: from must be before to", device.ErrInvalid)
	}
	return nil
}

// DeleteRange is the request that deletes readings by Device, Sensor, From and To. It must be sent with device.Once. previous is
// the sensor's newest good reading before the range, or nil.
func DeleteRange(d *telemetry.RangeDeletion, previous *store.Point) []byte {
	b := rangeRequest(opDeleteRange, d)
	if p := previous; p != nil {
		b = wire.AppendString(wire.AppendInt(wire.AppendInt(b, p.Time), p.Received), p.Sensor)
		b = append(wire.AppendFloat(wire.AppendFloat(b, p.Value), float64(p.Score)), byte(p.Quality))
	}
	return b
}

// ReadDeletedRange reads the response to DeleteRange: the complete record, and the shards that need an EraseRange.
func ReadDeletedRange(response []byte) (d telemetry.RangeDeletion, earlier []telemetry.ShardID, err error) {
	r := wire.NewReader(response)
	d = tombstones.Read(r)
	for range r.Count(1) {
		earlier = append(earlier, telemetry.ShardID(r.Uint()))
	}
	d.Attribute = r.Len() > 0 && r.Bool()
	return d, earlier, r.Err()
}

// EraseRange is the request that copies a complete record to a shard that had the device before a resize. It may be repeated.
func EraseRange(d *telemetry.RangeDeletion) []byte {
	if d.Attribute {
		return tombstones.Append(append(device.Request(rangesKind, feature.Version14), opEraseAttribute), d)
	}
	return rangeRequest(opEraseRange, d)
}

func rangeRequest(op byte, d *telemetry.RangeDeletion) []byte {
	return tombstones.Append(append(device.Request(rangesKind, feature.RangeDeletions), op), d)
}

// readPrevious reads the end of a DeleteRange. It ignores numbers that no detector could use, as an edited database may have.
func readPrevious(r *wire.Reader) *store.Point {
	if r.Len() == 0 {
		return nil
	}
	p := &store.Point{Time: r.Int(), Received: r.Int(), Sensor: r.String(), Value: r.Float(), Score: float32(r.Float()), Quality: telemetry.Quality(r.Byte())}
	if math.Abs(p.Value) <= math.MaxFloat64 && p.Score >= 0 && p.Score <= 1 {
		return p
	}
	return nil
}

// ranges is the component that deletes time ranges.
type ranges struct {
	*tombstones.Set
	s *state
}

// Apply implements device.Component.
func (c ranges) Apply(at device.At, request []byte) (response []byte, err error) {
	r := wire.NewReader(request)
	op, d, previous := r.Byte(), tombstones.Read(r), readPrevious(r)
	if op == opEraseAttribute && !replaysWithoutAttributeDeletion(at.Level) {
		op = opEraseRange
		d.Attribute = true
	}
	if r.Err() != nil || op != opDeleteRange && op != opEraseRange {
		return nil, fmt.Errorf("decode range deletion: %w", device.ErrInvalid)
	}
	if err := CheckRange(&d); err != nil {
		return nil, err
	}
	if d.Index = at.Index; op == opEraseRange {
		c.Add(d)
	} else if response, err = c.delete(at, &d, previous); err != nil {
		return nil, err
	}
	c.s.pending.add(&Block{index: c.s.index, term: c.s.term}) // removal begins when a flush has passed this entry
	return response, nil
}

func (c ranges) delete(at device.At, d *telemetry.RangeDeletion, previous *store.Point) ([]byte, error) {
	dev, ok := c.s.devices.Find(d.Device)
	if !ok {
		return nil, fmt.Errorf("device %q: %w", d.Device, device.ErrNotFound)
	}
	d.At, d.Received = at.Now, max(at.Now, c.s.devices.Devices.Peek(dev).LastSeen, c.Uncovered(d.Device))
	if err := c.CheckLimits(d); err != nil {
		return nil, err
	}
	c.s.features.DeleteRange(dev, d)
	if !replaysWithoutAttributeDeletion(at.Level) {
		d.Attribute = c.deleteAttribute(at, dev, d, previous)
	}
	c.s.readings.DeleteRange(dev, d, previous)
	earlier := EarlierShards(d.Device, c.s.handover.count, c.s.handover.earlier)
	b := wire.AppendUint(tombstones.Append(nil, d), uint64(len(earlier)))
	for _, id := range earlier {
		b = wire.AppendUint(b, uint64(id))
	}
	if d.Attribute {
		b = wire.AppendBool(b, true)
	}
	return b, nil
}

// deleteAttribute removes the copies of a sensor's texts from the attributes, and reports whether the store may have such
// copies too. Only operators set the attributes of the fleet, so these are never copies.
func (c ranges) deleteAttribute(at device.At, dev uint32, d *telemetry.RangeDeletion, previous *store.Point) bool {
	if strings.HasPrefix(d.Sensor, telemetry.FleetPrefix) {
		return false
	}
	before := int64(math.MinInt64)
	if previous != nil {
		before = previous.Time
	}
	exists := c.s.attributes.DeleteRange(at, dev, d, before, c.Of(d.Device))
	for _, x := range c.s.readings.States.Of(dev) {
		exists = exists || x.Name == d.Sensor
	}
	return exists
}

// Due implements device.Component.
func (ranges) Due(int64, int64) bool { return false }

// Tick implements device.Component.
func (ranges) Tick(device.At, int64) {}

// Take implements device.Taker.
func (c ranges) Take(from device.Component, m *device.Move) { c.Set.Take(from.(ranges).Set, m) }

// DeletedRanges returns the range deletions of a device. The list is read-only.
func (m *Machine) DeletedRanges(id string) telemetry.RangeDeletions {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.readings.Tombstones.Of(id)
}

// DeletedRangesByDevice is DeletedRanges for several devices, omitting those that have none.
func (m *Machine) DeletedRangesByDevice(ids []string) map[string]telemetry.RangeDeletions {
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.readings.Tombstones.Empty() {
		return nil
	}
	out := map[string]telemetry.RangeDeletions{}
	for _, id := range ids {
		if list := m.readings.Tombstones.Of(id); list != nil {
			out[id] = list
		}
	}
	return out
}

// RangeDeletions returns those of all devices with from < Index <= to.
func (m *Machine) RangeDeletions(from, to uint64) []telemetry.RangeDeletion {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.readings.Tombstones.Between(from, to)
}
