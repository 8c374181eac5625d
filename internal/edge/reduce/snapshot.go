package reduce

import (
	"maps"
	"slices"

	"github.com/sluice-iot/sluice/internal/lib/wire"
)

// Append encodes the state, without the settings.
func (r *Reducer) Append(b []byte) []byte {
	b = wire.AppendUint(b, uint64(len(r.devices)))
	for _, id := range slices.Sorted(maps.Keys(r.devices)) {
		d := r.devices[id]
		b = wire.AppendInt(wire.AppendBool(wire.AppendUint(wire.AppendString(b, id), d.attributes), d.anomalous), d.fullUntil)
		b = wire.AppendUint(b, uint64(len(d.sensors)))
		for _, s := range d.sensors {
			b = wire.AppendFloat(wire.AppendInt(wire.AppendBool(wire.AppendString(b, s.name), s.known), s.time), s.value)
		}
		if b = wire.AppendBool(b, d.lookBack != nil); d.lookBack != nil {
			b = wire.AppendString(b, d.lookBack)
		}
	}
	return b
}

// Read decodes the state into a Reducer that has only been configured. Errors latch in the reader.
func (r *Reducer) Read(in *wire.Reader) {
	for range in.Count(6) {
		d := &device{id: in.String(), attributes: in.Uint(), anomalous: in.Bool(), fullUntil: in.Int()}
		for range in.Count(11) {
			name := in.String()
			d.sensors = append(d.sensors, sensor{name, r.ruleFor(d.id, name), in.Bool(), in.Int(), in.Float()})
		}
		if in.Bool() {
			d.lookBack = append([]byte{}, in.Blob()...)
			r.holders++
		}
		r.devices[d.id] = d
		r.sensors += len(d.sensors)
	}
}
