package state

import (
	"encoding/binary"

	"github.com/sluice-iot/sluice/internal/lib/feature"
	"github.com/sluice-iot/sluice/internal/lib/wire"
	"github.com/sluice-iot/sluice/shard/device"
)

// Operation is what a request does; the numbers are part of the log format.
type Operation byte

// The operations.
const (
	Get    Operation = 1
	Update Operation = 2
	Delete Operation = 3
	remind Operation = 4 // send one client the deltas that there are
)

// String is the last level of the operation's topic.
func (o Operation) String() string { return [...]string{"", "get", "update", "delete", "remind"}[o] }

// request is an entry of the log.
type request struct {
	op          Operation
	id          ID
	all         bool   // remind: of all named shadows of the thing
	published   bool   // a rejection is published, too
	token       string // clientToken as JSON, "" for none
	writer      string // remind: the client id
	conditional bool
	version     uint64
	bytesMax    int
	identity    identity
	rejected    *Error // by the node that took it: the shard only says so, in its order
	patch       *value // of an update: an object with desired, reported, both or none
}

func (r *request) encode() []byte {
	b := append(device.Request(Kind, feature.Management), byte(r.op))
	b = wire.AppendString(wire.AppendString(b, r.id.Thing), r.id.Name)
	b = wire.AppendString(wire.AppendBool(wire.AppendBool(b, r.all), r.published), r.token)
	if b = appendError(b, r.rejected); r.rejected != nil {
		return b
	}
	b = wire.AppendUint(wire.AppendBool(wire.AppendString(b, r.writer), r.conditional), r.version)
	b = wire.AppendUint(wire.AppendUint(wire.AppendUint(b, uint64(r.bytesMax)), r.identity.key), r.identity.sum)
	if b = append(b, byte(r.identity.trust)); r.op == Update {
		b = (*stamps)(nil).appendValue(b, r.patch)
	}
	return b
}

func decodeRequest(body []byte) (*request, error) {
	in := wire.NewReader(body)
	r := &request{op: Operation(in.Byte()), id: ID{in.String(), in.String()}, all: in.Bool(), published: in.Bool(), token: in.String(), rejected: readError(in)}
	if r.rejected == nil {
		r.writer, r.conditional, r.version, r.bytesMax = in.String(), in.Bool(), in.Uint(), int(uint32(in.Uint()))
		r.identity = identity{in.Uint(), in.Uint(), trust(in.Byte())}
		if r.op == Update {
			r.patch = (*stamps)(nil).readValue(in, 0)
		}
		if r.id.check() != nil {
			in.Fail()
		}
	}
	if r.op < Get || r.op > remind || in.Len() > 0 {
		in.Fail()
	}
	return r, in.Err()
}

func appendError(b []byte, e *Error) []byte {
	if e == nil {
		return append(b, 0)
	}
	return wire.AppendString(wire.AppendUint(b, uint64(e.Code)), e.Message)
}

func readError(in *wire.Reader) *Error {
	if code := in.Uint(); code > 0 {
		return &Error{int(code), in.String()}
	}
	return nil
}

// outcome is the response to a request.
type outcome struct {
	rejected *Error
	version  uint64
	at       int64 // microseconds
	repeat   bool  // version and time are those of the first one
}

func (o outcome) encode() []byte {
	return wire.AppendBool(wire.AppendInt(wire.AppendUint(appendError(nil, o.rejected), o.version), o.at), o.repeat)
}

func decodeOutcome(b []byte) (outcome, error) {
	in := wire.NewReader(b)
	return outcome{readError(in), in.Uint(), in.Int(), in.Bool()}, in.Err()
}

// The first byte of a record, which the index has as well.
const (
	flagDeleted = 1
	flagDiffers = 2 // there is a delta
)

func (d *document) encode() []byte {
	b := make([]byte, 1, 1024)
	if d.deleted {
		b[0] |= flagDeleted
	}
	if d.delta() != nil {
		b[0] |= flagDiffers
	}
	b = wire.AppendUint(wire.AppendUint(b, d.version), uint64(len(d.applied)))
	for _, a := range d.applied {
		b = binary.LittleEndian.AppendUint64(binary.LittleEndian.AppendUint64(b, a.key), a.sum)
		b = wire.AppendBool(wire.AppendInt(wire.AppendUint(b, d.version-a.version), a.at), a.reused)
	}
	return (&stamps{}).appendValue(b, d.state)
}

func decodeDocument(record []byte) (*document, error) {
	in := wire.NewReader(record)
	d := &document{deleted: in.Byte()&flagDeleted != 0, version: in.Uint()}
	d.applied = make([]applied, in.Count(19))
	for i := range d.applied {
		if b := in.Bytes(16); b != nil {
			d.applied[i] = applied{binary.LittleEndian.Uint64(b), binary.LittleEndian.Uint64(b[8:]), d.version - in.Uint(), in.Int(), in.Bool()}
		}
	}
	if d.state = (&stamps{}).readValue(in, 0); d.state.kind != object || in.Len() > 0 {
		in.Fail()
	}
	return d, in.Err()
}

// stamps numbers those of a record, each of which is written where it first occurs. Values without stamps are written
// and read by nil.
type stamps struct {
	list    []*stamp
	numbers map[stamp]int
}

func (s *stamps) appendValue(b []byte, v *value) []byte {
	b = append(b, byte(v.kind))
	if v.kind != object && s != nil {
		b, s = s.appendStamp(b, v.stamp), nil
	}
	switch v.kind {
	case null:
		return b
	case scalar:
		return wire.AppendString(b, v.text)
	}
	b = wire.AppendUint(b, uint64(len(v.members)))
	for _, m := range v.members {
		if v.kind == object {
			b = wire.AppendString(b, m.key)
		}
		b = s.appendValue(b, m.value)
	}
	return b
}

func (s *stamps) appendStamp(b []byte, x *stamp) []byte {
	n, known := s.numbers[*x]
	if known {
		return wire.AppendUint(b, uint64(n))
	}
	if s.numbers == nil {
		s.numbers = map[stamp]int{}
	}
	n = len(s.numbers)
	s.numbers[*x] = n
	return wire.AppendString(wire.AppendInt(wire.AppendUint(b, uint64(n)), x.at), x.writer)
}

// readValue never returns nil. What it has read is a value only if the reader has no error.
func (s *stamps) readValue(in *wire.Reader, nesting int) *value {
	v := &value{kind: kind(in.Byte())}
	if v.kind != object && s != nil {
		v.stamp, s = s.readStamp(in), nil
	}
	switch {
	case v.kind > object || nesting > nestingMax+2:
		in.Fail()
	case v.kind == scalar:
		if v.text = in.String(); v.text == "" {
			in.Fail()
		}
	case v.kind != null:
		v.members = make([]member, in.Count(1))
		for i := 0; i < len(v.members) && in.Err() == nil; i++ {
			m := &v.members[i]
			if v.kind == object {
				if m.key = in.String(); i > 0 && m.key <= v.members[i-1].key {
					in.Fail()
				}
			}
			m.value = s.readValue(in, nesting+1)
		}
	}
	return v
}

func (s *stamps) readStamp(in *wire.Reader) *stamp {
	switch n := in.Uint(); {
	case n < uint64(len(s.list)):
		return s.list[n]
	case n > uint64(len(s.list)):
		in.Fail()
	}
	x := &stamp{in.Int(), in.String()}
	s.list = append(s.list, x)
	return x
}
