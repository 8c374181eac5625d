package reduce

import (
	"slices"

	"github.com/sluice-iot/sluice/internal/lib/wire"
	"github.com/sluice-iot/sluice/internal/protocol/edgeproto"
	"github.com/sluice-iot/sluice/telemetry"
)

// A device's look-back buffer has one record for each message with dropped readings, oldest first:
//
//	int time, uint epoch, byte flags, str(uint sensor, byte kind<<5|scale, int mantissa ...)

const (
	flagNoTime = 1 << iota
	flagClockUnset
	flagDerived
	flagBackfill
)

const scaleBits = 5

type record struct {
	time     int64
	epoch    uint32
	flags    byte
	readings []byte
}

func readRecord(in *wire.Reader) record {
	return record{in.Int(), uint32(in.Uint()), in.Byte(), in.Blob()}
}

func appendReading(b []byte, sensor int, v telemetry.Value) []byte {
	return wire.AppendInt(append(wire.AppendUint(b, uint64(sensor)), byte(v.Kind)<<scaleBits|v.Scale), v.Mantissa)
}

// expired reports whether a record is too old for an anomaly at a time. Times of different epochs cannot be compared.
func (r *Reducer) expired(x record, time int64, epoch uint32) bool {
	return x.epoch == epoch && x.time < time-r.cfg.FullResolution.Before.Microseconds()
}

func (r *Reducer) share() int { return int(r.cfg.FullResolution.Memory) / max(1, r.holders) }

// hold adds r.held to the look-back buffer.
func (r *Reducer) hold(d *device, m *edgeproto.Message) {
	if r.cfg.FullResolution.Before.Duration == 0 {
		return
	}
	if d.lookBack == nil {
		d.lookBack = []byte{}
		r.holders++
		r.trimAll()
	}
	var flags byte
	for bit, set := range [...]bool{m.NoTime, m.ClockUnset, m.Derived, m.Backfill != telemetry.Live} {
		if set {
			flags |= 1 << bit
		}
	}
	b := append(wire.AppendUint(wire.AppendInt(r.held, m.Time), uint64(m.Epoch)), flags)
	b = wire.AppendString(b, r.held)
	b, r.held = b[len(r.held):], b
	for in := wire.NewReader(d.lookBack); in.Len() > 0 && r.expired(readRecord(in), m.Time, m.Epoch); {
		d.lookBack = d.lookBack[len(d.lookBack)-in.Len():]
	}
	if need := len(d.lookBack) + len(b); need > cap(d.lookBack) { // append would double it
		d.lookBack = append(make([]byte, 0, need+need/4), d.lookBack...)
	}
	d.lookBack = append(d.lookBack, b...)
	d.trim(r.share())
}

// trim drops the oldest records beyond a size.
func (d *device) trim(size int) {
	in := wire.NewReader(d.lookBack)
	for in.Len() > size {
		readRecord(in)
	}
	d.lookBack = d.lookBack[len(d.lookBack)-in.Len():]
}

func (r *Reducer) trimAll() {
	for _, d := range r.devices {
		if len(d.lookBack) > r.share() {
			d.trim(r.share())
			d.lookBack = slices.Clone(d.lookBack)
		}
	}
}

// Release sends the readings that were dropped before an anomaly of a device, and begins full resolution.
func (r *Reducer) Release(id string, opened int64, epoch uint32, out Output) {
	d := r.devices[id]
	if d == nil {
		return
	}
	for in := wire.NewReader(d.lookBack); in.Len() > 0; {
		if x := readRecord(in); !r.expired(x, opened, epoch) && x.decode(d, &r.released) {
			out.Message(&r.released)
		}
	}
	d.anomalous, d.lookBack = true, d.lookBack[:0]
}

// decode reports whether the record is valid. The message has no deduplication key, which its first part may have used.
func (x *record) decode(d *device, m *edgeproto.Message) bool {
	m.Epoch, m.Message = x.epoch, telemetry.Message{
		Device: d.id, Time: x.time, Readings: m.Readings[:0], Monitored: true,
		NoTime: x.flags&flagNoTime != 0, ClockUnset: x.flags&flagClockUnset != 0, Derived: x.flags&flagDerived != 0,
	}
	if x.flags&flagBackfill != 0 {
		m.Backfill = telemetry.BackfillNotify
	}
	for in := wire.NewReader(x.readings); in.Len() > 0; {
		n, form, mantissa := in.Uint(), in.Byte(), in.Int()
		if in.Err() != nil || n >= uint64(len(d.sensors)) {
			return false
		}
		value := telemetry.Value{Mantissa: mantissa, Kind: telemetry.Kind(form >> scaleBits), Scale: form & (1<<scaleBits - 1)}
		m.Readings = append(m.Readings, telemetry.Reading{Sensor: d.sensors[n].name, Value: value})
	}
	return len(m.Readings) > 0
}
