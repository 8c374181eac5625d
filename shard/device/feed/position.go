package feed

import (
	"cmp"
	"math"

	"github.com/sluice-iot/sluice/internal/lib/wire"
	"github.com/sluice-iot/sluice/store"
	"github.com/sluice-iot/sluice/store/lineage"
)

// Position separates the records of a shard that a consumer has read from those that it has not.
type Position struct {
	Index uint64 // all entries up to this one are read
	// After is the last record read of entry Index+1. It is zero if there is none.
	After Key
	// Epoch is the entry that created the consumer or last repositioned it. Positions from other epochs are rejected.
	Epoch uint64
	// Timeline is that of the last entry read. It is 0 in committed positions, which are part of the log that they refer to.
	Timeline lineage.ID
}

// Key orders the records of one entry.
type Key struct {
	Received, Time int64
	Device, Sensor string
	Bits           uint64 // of the value
}

// KeyOf returns the key of a record.
func KeyOf(r *store.Record) Key {
	return Key{Received: r.Received, Time: r.Time, Device: r.Device, Sensor: r.Sensor, Bits: math.Float64bits(r.Value)}
}

// Compare orders keys. The readings of a message are adjacent.
func (k Key) Compare(o Key) int {
	switch {
	case k.Received != o.Received:
		return cmp.Compare(k.Received, o.Received)
	case k.Time != o.Time:
		return cmp.Compare(k.Time, o.Time)
	case k.Device != o.Device:
		return cmp.Compare(k.Device, o.Device)
	}
	return cmp.Or(cmp.Compare(k.Sensor, o.Sensor), cmp.Compare(k.Bits, o.Bits))
}

// Partial reports whether a part of entry Index+1 is read.
func (p Position) Partial() bool { return p.After.Device != "" }

// Last returns the last entry of which anything is read.
func (p Position) Last() uint64 {
	if p.Partial() {
		return p.Index + 1
	}
	return p.Index
}

// Before reports whether p has read less than o.
func (p Position) Before(o Position) bool {
	if p.Index != o.Index {
		return p.Index < o.Index
	}
	return o.Partial() && (!p.Partial() || p.After.Compare(o.After) < 0)
}

// At returns the position of the same epoch after a whole entry.
func (p Position) At(index uint64) Position { return Position{Index: index, Epoch: p.Epoch} }

// Append encodes the position.
func (p Position) Append(b []byte) []byte {
	b = wire.AppendInt(wire.AppendUint(wire.AppendUint(b, p.Index), p.Epoch), int64(p.Timeline))
	if b = wire.AppendString(b, p.After.Device); !p.Partial() {
		return b
	}
	b = wire.AppendInt(wire.AppendInt(wire.AppendString(b, p.After.Sensor), p.After.Received), p.After.Time)
	return wire.AppendUint(b, p.After.Bits)
}

// ReadPosition decodes the output of Position.Append. Errors are left in r.
func ReadPosition(r *wire.Reader) Position {
	p := Position{Index: r.Uint(), Epoch: r.Uint(), Timeline: lineage.ID(r.Int())}
	if p.After.Device = r.String(); p.Partial() {
		p.After.Sensor, p.After.Received, p.After.Time, p.After.Bits = r.String(), r.Int(), r.Int(), r.Uint()
	}
	if p.Index >= math.MaxInt64 {
		r.Fail()
	}
	return p
}
