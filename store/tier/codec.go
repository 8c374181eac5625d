package tier

import (
	"fmt"

	"github.com/sluice-iot/sluice/internal/lib/wire"
	"github.com/sluice-iot/sluice/telemetry"
)

// Append encodes the catalog.
func (c *Catalog) Append(b []byte) []byte {
	b = appendOwner(appendProgress(wire.AppendUint(b, c.Version), c.Progress), &c.Owner)
	return appendList(appendList(b, c.Objects, appendObject), c.Garbage, wire.AppendString)
}

// ReadCatalog decodes a catalog. The caller checks r.Err.
func ReadCatalog(r *wire.Reader) *Catalog {
	return &Catalog{
		Version: r.Uint(), Progress: readProgress(r), Owner: readOwner(r),
		Objects: readList(r, readObject), Garbage: readList(r, (*wire.Reader).String),
	}
}

// Append encodes the change.
func (c *Change) Append(b []byte) []byte {
	b = wire.AppendBool(wire.AppendUint(b, c.Base), c.Owner != nil)
	if c.Owner != nil {
		return appendOwner(b, c.Owner)
	}
	b = appendList(appendProgress(b, c.Progress), c.Put, appendObject)
	return appendList(appendList(b, c.Discard, wire.AppendString), c.Removed, wire.AppendString)
}

// ApplyEncoded is Apply for the result of Change.Append.
func (c *Catalog) ApplyEncoded(b []byte) (*Catalog, error) {
	r := wire.NewReader(b)
	change := &Change{Base: r.Uint()}
	if r.Bool() {
		change.Owner = new(readOwner(r))
	} else {
		change.Progress = readProgress(r)
		change.Put = readList(r, readObject)
		change.Discard = readList(r, (*wire.Reader).String)
		change.Removed = readList(r, (*wire.Reader).String)
	}
	if r.Err() != nil {
		return nil, fmt.Errorf("decode a change of the tier: %w", r.Err())
	}
	return c.Apply(change)
}

func appendList[T any](b []byte, list []T, appendOne func([]byte, T) []byte) []byte {
	b = wire.AppendUint(b, uint64(len(list)))
	for _, v := range list {
		b = appendOne(b, v)
	}
	return b
}

func readList[T any](r *wire.Reader, readOne func(*wire.Reader) T) (list []T) {
	for n := r.Count(1); n > 0 && r.Err() == nil; n-- {
		list = append(list, readOne(r))
	}
	return list
}

func appendProgress(b []byte, p Progress) []byte {
	return wire.AppendInt(wire.AppendUint(wire.AppendUint(b, p.End), p.Released), p.Horizon)
}

func readProgress(r *wire.Reader) Progress {
	return Progress{End: r.Uint(), Released: r.Uint(), Horizon: r.Int()}
}

func appendOwner(b []byte, o *Owner) []byte {
	return appendList(wire.AppendString(b, o.Folder), o.Tokens, wire.AppendUint)
}

func readOwner(r *wire.Reader) Owner {
	return Owner{Folder: r.String(), Tokens: readList(r, (*wire.Reader).Uint)}
}

// numbers lists the numeric fields in the order of their encoding.
func (o *Object) numbers() ([7]*uint64, [9]*int64) {
	return [...]*uint64{&o.From, &o.To, &o.Rows, &o.Messages, &o.Sum, &o.Followed, &o.Rules.Version},
		[...]*int64{
			&o.MaxReceived, &o.Bytes, &o.Tail, &o.Day, &o.Rules.At, &o.Rules.Due,
			&o.Alerts.OpenedMin, &o.Alerts.OpenedMax, &o.Alerts.ClosedMax,
		}
}

func appendObject(b []byte, o *Object) []byte {
	b = wire.AppendString(wire.AppendString(wire.AppendString(b, o.Folder), o.FirstDevice), o.LastDevice)
	b = append(wire.AppendBool(wire.AppendUint(b, uint64(o.Shard)), o.Rolled), o.Digest[:]...)
	unsigned, signed := o.numbers()
	for _, n := range unsigned {
		b = wire.AppendUint(b, *n)
	}
	for _, n := range signed {
		b = wire.AppendInt(b, *n)
	}
	return appendList(b, o.Spans, appendSpan)
}

func readObject(r *wire.Reader) *Object {
	o := &Object{Folder: r.String(), FirstDevice: r.String(), LastDevice: r.String(), Shard: telemetry.ShardID(r.Uint()), Rolled: r.Bool()}
	copy(o.Digest[:], r.Bytes(len(o.Digest)))
	unsigned, signed := o.numbers()
	for _, n := range unsigned {
		*n = r.Uint()
	}
	for _, n := range signed {
		*n = r.Int()
	}
	o.Spans = readList(r, readSpan)
	return o
}

func appendSpan(b []byte, s Span) []byte {
	b = wire.AppendInt(wire.AppendInt(b, s.First), s.Last)
	return appendList(b, s.Devices, func(b []byte, hash uint32) []byte { return wire.AppendUint(b, uint64(hash)) })
}

func readSpan(r *wire.Reader) Span {
	return Span{First: r.Int(), Last: r.Int(), Devices: readList(r, func(r *wire.Reader) uint32 { return uint32(r.Uint()) })}
}
