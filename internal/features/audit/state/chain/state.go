package chain

import (
	"bytes"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/sluice-iot/sluice/internal/lib/feature"
	"github.com/sluice-iot/sluice/internal/lib/format"
	"github.com/sluice-iot/sluice/internal/lib/wire"
	"github.com/sluice-iot/sluice/shard/device"
)

const (
	// Kind is the number of the component.
	Kind device.Kind = 12
	// Home is the name whose shard has the logs.
	Home = "audit:log"
	// BodyBytesMax bounds a record: a list of 500 devices fits.
	BodyBytesMax = 128 << 10
	// sourcesMax bounds the nodes that are remembered; the one that was silent for longest is forgotten.
	sourcesMax = 4096
)

// Limits say how much is kept.
type Limits struct {
	Bytes int64         // of all lines: half for the acts, a quarter for each of the others
	Age   time.Duration // since the record came to the shard
}

// DefaultLimits are in force until others are set.
var DefaultLimits = Limits{Bytes: 64 << 20, Age: 90 * 24 * time.Hour}

// share is the part of the bytes that a log may have.
func (l Limits) share(log Log) int {
	if log == Acts {
		return int(l.Bytes / 2)
	}
	return int(l.Bytes / 4)
}

// State is the component. It is empty but for one shard.
type State struct {
	logs    [logs]records
	limits  Limits
	sources []source // the one that was heard last is the last
}

// source is a node that sends records.
type source struct {
	id    string
	floor uint64   // all numbers below it have come, or never will
	above []uint64 // that have come, ascending
}

// New returns the component before the first record.
func New() *State { return &State{limits: DefaultLimits} }

// Record is one as a node sends it.
type Record struct {
	Number uint64 // unlike all others of the source
	Log    Log
	Body   []byte // JSON object without a member "chain", on one line
}

// The requests, by their first byte.
const (
	doAppend = 'a'
	doLimit  = 'l'
)

// Append is a request that adds records. source is the same in all requests of a node, and floor a number below which
// it will send no other record. It is harmless to repeat.
func Append(source string, floor uint64, list []Record) []byte {
	b := wire.AppendUint(wire.AppendString(append(device.Request(Kind, feature.Audit), doAppend), source), floor)
	b = wire.AppendUint(b, uint64(len(list)))
	for _, r := range list {
		b = wire.AppendString(append(wire.AppendUint(b, r.Number), byte(r.Log)), r.Body)
	}
	return b
}

// Limit is a request that changes how much is kept.
func Limit(l Limits) []byte {
	return wire.AppendInt(wire.AppendInt(append(device.Request(Kind, feature.Audit), doLimit), l.Bytes), int64(l.Age))
}

// Apply implements device.Component.
func (s *State) Apply(at device.At, request []byte) ([]byte, error) {
	in := wire.NewReader(request)
	switch in.Byte() {
	case doAppend:
		return nil, s.append(at.Now, in)
	case doLimit:
		l := Limits{Bytes: in.Int(), Age: time.Duration(in.Int())}
		if in.Err() != nil || l.Bytes <= 0 || l.Age <= 0 {
			return nil, fmt.Errorf("audit log limits: %w", device.ErrInvalid)
		}
		s.limits = l
		s.trim(at.Now)
		return nil, nil
	}
	return nil, format.Unknown("audit log request")
}

func (s *State) append(now int64, in *wire.Reader) error {
	id, floor := in.String(), in.Uint()
	list := make([]Record, in.Count(3))
	for i := range list {
		list[i] = Record{Number: in.Uint(), Log: Log(in.Byte()), Body: in.Blob()}
		if b := list[i].Body; in.Err() == nil && (list[i].Log >= logs || len(b) < 2 || b[0] != '{' || len(b) > BodyBytesMax || bytes.IndexByte(b, '\n') >= 0) {
			return fmt.Errorf("record %d of %s is not an audit log record: %w", list[i].Number, id, device.ErrInvalid)
		}
	}
	if in.Err() != nil {
		return fmt.Errorf("decode records for the audit log: %w", in.Err())
	}
	from := s.heard(id)
	for _, r := range list {
		if from.take(r.Number) {
			s.logs[r.Log].add(r.Log, now, r.Body)
		}
	}
	from.pass(floor)
	s.trim(now)
	return nil
}

// heard finds a source, and makes it the last.
func (s *State) heard(id string) *source {
	x := source{id: id}
	if i := slices.IndexFunc(s.sources, func(x source) bool { return x.id == id }); i >= 0 {
		x = s.sources[i]
		s.sources = slices.Delete(s.sources, i, i+1)
	} else if len(s.sources) == sourcesMax {
		s.sources = slices.Delete(s.sources, 0, 1)
	}
	s.sources = append(s.sources, x)
	return &s.sources[len(s.sources)-1]
}

// take reports whether a number is new.
func (x *source) take(n uint64) bool {
	i, found := slices.BinarySearch(x.above, n)
	if n < x.floor || found {
		return false
	}
	x.above = slices.Insert(x.above, i, n)
	return true
}

// pass forgets the numbers below a floor.
func (x *source) pass(floor uint64) {
	x.floor = max(x.floor, floor)
	i, _ := slices.BinarySearch(x.above, x.floor)
	x.above = slices.Clone(x.above[i:])
}

func (s *State) trim(now int64) {
	for i := range s.logs {
		s.logs[i].trim(s.limits.share(Log(i)), now-s.limits.Age.Microseconds())
	}
}

// Empty implements device.Sparse.
func (s *State) Empty() bool { return len(s.sources) == 0 && s.limits == DefaultLimits }

// Due implements device.Component.
func (s *State) Due(now, _ int64) bool {
	for i := range s.logs {
		if b := s.logs[i].blocks; len(b) > 0 && b[0].at < now-s.limits.Age.Microseconds() {
			return true
		}
	}
	return false
}

// Tick implements device.Component.
func (s *State) Tick(at device.At, _ int64) { s.trim(at.Now) }

// View implements device.Component.
func (s *State) View(sync.Locker, uint32) (device.View, uint64) {
	v := &view{limits: s.limits, sources: slices.Clone(s.sources)}
	for i := range v.sources {
		v.sources[i].above = slices.Clone(v.sources[i].above)
	}
	for i := range s.logs {
		v.logs[i] = s.logs[i].view()
	}
	return v, 1
}

// view is the log as it is now. A block does not change once it is packed, and the bytes of the last one only grow.
func (r *records) view() records {
	v := *r
	v.blocks = slices.Clone(r.blocks)
	if n := len(v.blocks); n > 0 {
		last := *v.blocks[n-1]
		v.blocks[n-1] = &last
	}
	return v
}

type view struct {
	logs    [logs]records
	limits  Limits
	sources []source
}

// Release implements device.View.
func (v *view) Release() {}

// Write implements device.View. Blocks are written unpacked: a snapshot is packed as a whole, and equal on all replicas.
func (v *view) Write(w device.Writer) error {
	b := wire.AppendInt(wire.AppendInt(nil, v.limits.Bytes), int64(v.limits.Age))
	b = wire.AppendUint(b, uint64(len(v.sources)))
	for _, x := range v.sources {
		b = wire.AppendUint(wire.AppendUint(wire.AppendString(b, x.id), x.floor), uint64(len(x.above)))
		for _, n := range x.above {
			b = wire.AppendUint(b, n)
		}
	}
	b = wire.AppendUint(b, uint64(len(v.logs)))
	for i := range v.logs {
		b = v.logs[i].end.append(b)
		b = wire.AppendUint(b, uint64(len(v.logs[i].blocks)))
	}
	if err := w.Section(b); err != nil {
		return err
	}
	for i := range v.logs {
		for _, x := range v.logs[i].blocks {
			bodies, err := x.unpack()
			if err != nil {
				return fmt.Errorf("decompress audit log records after %d: %w", x.before.seq, err)
			}
			b = wire.AppendUint(x.before.append(b[:0]), x.last)
			b = wire.AppendBool(wire.AppendUint(wire.AppendInt(b, x.at), uint64(x.size)), x.packed)
			if err := w.Section(append(b, bodies...)); err != nil {
				return err
			}
		}
	}
	return nil
}

func (p *place) append(b []byte) []byte { return append(wire.AppendUint(b, p.seq), p.hash[:]...) }

func readPlace(in *wire.Reader) (p place) {
	p.seq = in.Uint()
	copy(p.hash[:], in.Bytes(len(p.hash)))
	return p
}

// Restore implements device.Component.
func (s *State) Restore(_ uint64, r device.Reader) error {
	var blocks [logs]int
	err := r.Section("audit log counters", func(in *wire.Reader) error {
		s.limits = Limits{Bytes: in.Int(), Age: time.Duration(in.Int())}
		for range in.Count(3) {
			x := source{id: in.String(), floor: in.Uint()}
			for range in.Count(1) {
				x.above = append(x.above, in.Uint())
			}
			s.sources = append(s.sources, x)
		}
		if n := in.Count(1); n != int(logs) && in.Err() == nil {
			return fmt.Errorf("there are %d logs, this version has %d", n, logs)
		}
		for i := range blocks {
			s.logs[i].end = readPlace(in)
			blocks[i] = int(in.Uint())
		}
		return nil
	})
	for i := range blocks {
		for range blocks[i] {
			if err != nil {
				return err
			}
			err = r.Section("audit log records", func(in *wire.Reader) error {
				x := &block{before: readPlace(in), last: in.Uint(), at: in.Int(), size: int(in.Uint())}
				full := in.Bool()
				x.bodies = bytes.Clone(in.Rest())
				in.Bytes(len(x.bodies))
				if full {
					x.pack()
				}
				s.logs[i].blocks, s.logs[i].size = append(s.logs[i].blocks, x), s.logs[i].size+x.size
				return nil
			})
		}
	}
	return err
}

// Take implements device.Taker: the logs go where Home does.
func (s *State) Take(from device.Component, m *device.Move) {
	if other := from.(*State); m.Has(Home) && !other.Empty() {
		whole, _ := other.View(nil, 0)
		v := whole.(*view)
		s.logs, s.limits, s.sources = v.logs, v.limits, v.sources
	}
}
