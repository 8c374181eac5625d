package machine

import (
	"encoding/binary"
	"encoding/hex"
	"fmt"
	"math"
	"strings"
	"sync"

	"github.com/sluice-iot/sluice/shard/device/health"
)

// DeviceOrder sorts devices by a health field. Devices without a value come last, and ties are in ascending order of ID.
type DeviceOrder struct {
	field      string
	descending bool
}

// positionPrefix is the length of the encoded value that precedes the ID in a position.
const positionPrefix = 16

// ParseDeviceOrder reads the name of a field, with a leading "-" for descending order.
func ParseDeviceOrder(text string) (o DeviceOrder, err error) {
	o.field, o.descending = strings.CutPrefix(text, "-")
	switch o.field {
	case "severity", "last_seen", "rate", "battery", "signal":
		return o, nil
	}
	return o, fmt.Errorf("invalid sort %.40q: use severity, last_seen, rate, battery or signal, with a leading - for descending order", text)
}

// Position returns a string whose byte order is the order of the devices.
func (o DeviceOrder) Position(d *Device) string {
	value := o.value(d)
	if o.descending {
		value = -value
	}
	bits := math.Float64bits(value)
	switch {
	case math.IsNaN(value):
		bits = math.MaxUint64
	case value < 0:
		bits = ^bits
	default:
		bits |= 1 << 63
	}
	return hex.EncodeToString(binary.BigEndian.AppendUint64(nil, bits)) + d.ID
}

// value returns NaN for a device without the field.
func (o DeviceOrder) value(d *Device) float64 {
	var gauge *health.Gauge
	switch life := d.Life; {
	case life == nil:
	case o.field == "severity":
		return life.Severity
	case o.field == "last_seen" && life.HasSent:
		return float64(d.LastSeen)
	case o.field == "rate" && life.Rate != nil:
		return *life.Rate
	case o.field == "battery":
		gauge = life.Battery
	case o.field == "signal":
		gauge = life.Signal
	}
	if gauge == nil {
		return math.NaN()
	}
	return gauge.Value
}

// sorted lists the first devices after q.AfterPosition. Each keeps the position that it had during the scan.
func (d devices) sorted(lock sync.Locker, q *DeviceQuery, sel *selection) (out []Device, _ error) {
	order, err := ParseDeviceOrder(q.Sort)
	if err != nil || q.Limit < 1 {
		return nil, err
	}
	x := sel.subject(d.state)
	first := smallest{after: q.AfterPosition, n: q.Limit}
	d.scan(lock, sel, func(string) bool { return true }, func(id string) {
		x.find(id)
		found := Device{ID: id, Life: x.life(q.Now)}
		_, found.LastSeen = x.Seen()
		if position := order.Position(&found); first.wants(position) {
			first.add(position)
		}
	}, first.prune)
	for _, position := range first.sorted() {
		lock.Lock()
		found := Device{ID: position[positionPrefix:]}
		if x.find(found.ID) { // a device that was just deleted stays listed, because a short list is the last one
			found = d.describe(x, q)
		}
		lock.Unlock()
		found.Position = position
		out = append(out, found)
	}
	return out, nil
}
