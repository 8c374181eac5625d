package device

import (
	"fmt"
	"math"
	"sync"

	"github.com/sluice-iot/sluice/internal/lib/wire"
	"github.com/sluice-iot/sluice/telemetry"
)

// Deletions are those of the devices of a shard that were deleted with their data: one of each, the latest. They are kept for
// ever, because a store that comes back from a backup has to follow them.
type Deletions struct {
	rows   Column[telemetry.Deletion]
	index  map[string]uint32
	latest uint64
	recent int   // rows with fingerprints
	expiry int64 // while there are some: none expires earlier
}

const (
	day = 24 * 3600 * 1_000_000 // microseconds
	// fingerprintsAge is how long a deletion keeps its fingerprints: they take memory, and allow guesses about deleted readings.
	fingerprintsAge = 7 * day
)

// expiryOf is a whole day, so that Expire scans the rows once a day at most.
func expiryOf(d *telemetry.Deletion) int64 { return (d.At+fingerprintsAge)/day*day + day }

// Due reports whether Expire may have something to do.
func (x *Deletions) Due(now int64) bool { return x.recent > 0 && now >= x.expiry }

// Expire drops old fingerprints.
func (x *Deletions) Expire(now int64) {
	if !x.Due(now) {
		return
	}
	x.expiry = math.MaxInt64
	for i := range x.rows.Len() {
		switch d := x.rows.Peek(i); {
		case d.Recent == "":
		case now < expiryOf(d):
			x.expiry = min(x.expiry, expiryOf(d))
		default:
			d = x.rows.At(i)
			d.Recent, d.Passed = "", 0
			x.recent--
		}
	}
}

// Len is their number.
func (x *Deletions) Len() int { return int(x.rows.Len()) }

// Latest is the index of the latest one, 0 without any.
func (x *Deletions) Latest() uint64 { return x.latest }

// Of is the deletion of a device, nil if there was none. It is only read.
func (x *Deletions) Of(id string) *telemetry.Deletion {
	i, ok := x.index[id]
	if !ok {
		return nil
	}
	return x.rows.Peek(i)
}

// Put takes one in, in the place of an earlier one of the device.
func (x *Deletions) Put(d telemetry.Deletion) {
	i, ok := x.index[d.Device]
	if !ok {
		i = x.rows.Add()
		x.index[d.Device] = i
	}
	if ok && x.rows.Peek(i).Recent != "" {
		x.recent--
	}
	if d.Recent != "" {
		if x.recent++; x.recent == 1 || expiryOf(&d) < x.expiry {
			x.expiry = expiryOf(&d)
		}
	}
	*x.rows.At(i) = d
	x.latest = max(x.latest, d.Index)
}

// All lists them. It takes lock only for a moment.
func (x *Deletions) All(lock sync.Locker) []telemetry.Deletion {
	lock.Lock()
	v := x.rows.View()
	lock.Unlock()
	out := make([]telemetry.Deletion, v.Len())
	for i := range v.Len() {
		out[i] = *v.At(i)
	}
	lock.Lock()
	x.rows.Release()
	lock.Unlock()
	return out
}

// Behind lists those with a greater index.
func (x *Deletions) Behind(index uint64) (out []telemetry.Deletion) {
	if x.latest <= index {
		return nil
	}
	for i := range x.rows.Len() {
		if d := x.rows.Peek(i); d.Index > index {
			out = append(out, *d)
		}
	}
	return out
}

func writeDeletions(w Writer, version uint64, newest int64, rows *ColumnView[telemetry.Deletion]) error {
	if err := w.Section(wire.AppendUint(wire.AppendInt(nil, newest), uint64(rows.Len()))); err != nil {
		return err
	}
	return w.Records(rows.Len(), func(b []byte, i uint32) []byte {
		d := rows.At(i)
		b = wire.AppendInt(wire.AppendUint(wire.AppendString(b, d.Device), d.Index), d.At)
		if b = wire.AppendInt(wire.AppendInt(b, d.Received), d.Measured); version >= 3 {
			b = wire.AppendInt(wire.AppendString(b, d.Recent), d.Passed)
		}
		return b
	}, rows.Pass)
}

func (x *Deletions) restore(version uint64, r Reader) (newest int64, err error) {
	n := uint64(0)
	if err := r.Section("number of deletions", func(in *wire.Reader) error { newest, n = in.Int(), in.Uint(); return nil }); err != nil {
		return 0, err
	}
	if n >= uint64(None) {
		return 0, fmt.Errorf("%d deletions: %w", n, wire.ErrShort)
	}
	return newest, r.Records("deletions", uint32(n), func(in *wire.Reader, _ uint32) error {
		d := telemetry.Deletion{Device: in.String(), Index: in.Uint(), At: in.Int(), Received: in.Int(), Measured: in.Int()}
		if version >= 3 {
			d.Recent, d.Passed = in.String(), in.Int()
		}
		x.Put(d)
		return in.Err()
	})
}
