package tombstones

import (
	"maps"
	"slices"
	"sync"

	"github.com/sluice-iot/sluice/device"
	"github.com/sluice-iot/sluice/internal/lib/wire"
	"github.com/sluice-iot/sluice/telemetry"
)

// Append encodes a deletion for the log, a snapshot or a query.
func Append(b []byte, d *telemetry.RangeDeletion) []byte {
	b = wire.AppendString(wire.AppendString(b, d.Device), d.Sensor)
	b = wire.AppendInt(wire.AppendInt(b, d.From), d.To)
	return wire.AppendInt(wire.AppendInt(wire.AppendUint(b, d.Index), d.At), d.Received)
}

// Read decodes the output of Append. Errors latch in r.
func Read(r *wire.Reader) telemetry.RangeDeletion {
	return telemetry.RangeDeletion{Device: r.String(), Sensor: r.String(), From: r.Int(), To: r.Int(), Index: r.Uint(), At: r.Int(), Received: r.Int()}
}

// AppendList encodes the deletions of a device.
func AppendList(b []byte, list telemetry.RangeDeletions) []byte {
	b = wire.AppendUint(b, uint64(len(list)))
	for i := range list {
		b = Append(b, &list[i])
	}
	return b
}

// ReadList decodes the output of AppendList. Errors latch in r.
func ReadList(r *wire.Reader) (list telemetry.RangeDeletions) {
	const bytesMin = 7 // one for each field
	for range r.Count(bytesMin) {
		list = append(list, Read(r))
	}
	return list
}

// View is that of a device.Component.
func (s *Set) View(sync.Locker, uint32) (device.View, uint64) { return view(maps.Clone(s.byDevice)), 1 }

type view map[string]telemetry.RangeDeletions

// Release implements device.View.
func (view) Release() {}

// Write implements device.View.
func (v view) Write(w device.Writer) error {
	var b []byte
	for _, id := range slices.Sorted(maps.Keys(v)) {
		b = AppendList(b, v[id])
	}
	return w.Section(b)
}

// Restore is that of a device.Component.
func (s *Set) Restore(_ uint64, r device.Reader) error {
	return r.Section("range deletions", func(in *wire.Reader) error {
		for in.Len() > 0 && in.Err() == nil {
			if list := ReadList(in); len(list) > 0 {
				s.put(list[0].Device, list)
			}
		}
		return nil
	})
}
