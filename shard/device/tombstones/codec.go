package tombstones

import (
	"maps"
	"slices"
	"sync"

	"github.com/sluice-iot/sluice/internal/lib/wire"
	"github.com/sluice-iot/sluice/shard/device"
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

// VersionAttributes is the version of the snapshot part that says which deletions include an attribute. It is written only
// if one does.
const VersionAttributes = 2

// View is that of a device.Component.
func (s *Set) View(sync.Locker, uint32) (device.View, uint64) {
	v := view{byDevice: maps.Clone(s.byDevice), version: 1}
	for _, list := range v.byDevice {
		if slices.ContainsFunc(list, func(d telemetry.RangeDeletion) bool { return d.Attribute }) {
			v.version = VersionAttributes
			break
		}
	}
	return v, v.version
}

type view struct {
	byDevice map[string]telemetry.RangeDeletions
	version  uint64
}

// Release implements device.View.
func (view) Release() {}

// Write implements device.View.
func (v view) Write(w device.Writer) error {
	var b []byte
	for _, id := range slices.Sorted(maps.Keys(v.byDevice)) {
		list := v.byDevice[id]
		b = AppendList(b, list)
		for i := 0; v.version >= VersionAttributes && i < len(list); i++ {
			b = wire.AppendBool(b, list[i].Attribute)
		}
	}
	return w.Section(b)
}

// Restore is that of a device.Component.
func (s *Set) Restore(version uint64, r device.Reader) error {
	return r.Section("range deletions", func(in *wire.Reader) error {
		for in.Len() > 0 && in.Err() == nil {
			list := ReadList(in)
			for i := 0; version >= VersionAttributes && i < len(list); i++ {
				list[i].Attribute = in.Bool()
			}
			if len(list) > 0 {
				s.put(list[0].Device, list)
			}
		}
		return nil
	})
}
