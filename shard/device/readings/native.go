package readings

import (
	"encoding/binary"
	"errors"
	"math/bits"
	"slices"

	"github.com/sluice-iot/sluice/internal/lib/wire"
	"github.com/sluice-iot/sluice/shard/device"
)

// VersionNative is the version of the snapshot part that has the windows as they are in memory.
// It is several times smaller and faster than version 1, but differs between replicas.
const VersionNative = 2

var (
	errShape  = errors.New("invalid list of sensors")
	errWindow = errors.New("invalid deduplication window")
)

// Native implements device.NativeView.
func (v *view) Native() (device.View, uint64, bool) { return nativeView{v}, VersionNative, v.native }

type nativeView struct{ *view }

// Write implements device.View.
func (v nativeView) Write(w device.Writer) error {
	if err := w.Section(v.resends.Append(v.dups.append(v.head))); err != nil {
		return err
	}
	if err := w.Section(appendShapes(nil, v.shapes)); err != nil {
		return err
	}
	return w.Uncompressed().Records(v.windows.Len(), func(b []byte, dev uint32) []byte {
		v.windows.Prefetch(dev)
		if next := dev + aheadRest; next < v.windows.Len() {
			v.windows.At(next).prefetchAll()
		}
		return v.windows.At(dev).appendNative(b)
	}, v.windows.Pass)
}

func (s *State) restoreNative(r device.Reader) error {
	if err := r.Section("shapes", s.codec.readShapes); err != nil {
		return err
	}
	return r.BorrowedRecords("windows", s.windows.Len(), func(in *wire.Reader, dev uint32) error { return s.windows.At(dev).readNative(&s.codec, in) })
}

func appendShapes(b []byte, shapes [][]uint64) []byte {
	b = wire.AppendUint(b, uint64(len(shapes)))
	for _, salts := range shapes {
		named := &salts[0] != &nameless[0]
		b = wire.AppendBool(wire.AppendUint(b, uint64(len(salts))), named)
		for i := 0; named && i < len(salts); i++ {
			b = binary.LittleEndian.AppendUint64(b, salts[i])
		}
	}
	return b
}

func (c *codec) readShapes(in *wire.Reader) error {
	for range in.Count(2) {
		n, named := in.Uint(), in.Bool()
		if n == 0 || n > windowCountMask {
			return errShape
		}
		salts := nameless[:n]
		c.key = binary.LittleEndian.AppendUint16(c.key[:0], uint16(n))
		if named {
			c.key, salts = append(c.key[:0], in.Bytes(8*int(n))...), nil
			for salt := range slices.Chunk(c.key, 8) {
				salts = append(salts, binary.LittleEndian.Uint64(salt))
			}
			c.taken += len(salts)
		}
		if _, twice := c.known[string(c.key)]; twice || in.Err() != nil || c.taken > shapesMax {
			return errShape
		}
		c.learn(salts)
	}
	return nil
}

func (w *window) appendNative(b []byte) []byte {
	b = wire.AppendInt(wire.AppendInt(b, w.passed), w.latest)
	if w.messages == 0 {
		return append(b, 0, 0)
	}
	return wire.AppendString(append(b, w.number), w.bytes[w.frame:])
}

func (w *window) readNative(c *codec, in *wire.Reader) error {
	w.passed, w.latest = in.Int(), in.Int()
	dropped, frames := in.Byte(), in.Blob()
	if len(frames) == 0 {
		return nil
	}
	p := packed{bytes: frames, number: dropped}
	if !p.recount(c) {
		return errWindow
	}
	p.bytes = append(slices.Grow([]byte(nil), len(frames)+len(frames)/(2*slackShare)), frames...)
	w.packed = p
	if p.count >= frameSeen && c.habits[shapeOf(p.bytes[p.newest:])] == nil {
		s := &c.scan
		for s.begin(&p, c.shapes); s.left > 0; {
			s.next()
		}
		s.load()
		c.follow(&p, &s.message)
	}
	return nil
}

func shapeOf(frame []byte) int { return int(binary.LittleEndian.Uint16(frame[3:])) }

// recount derives the other fields from bytes and number, and reports whether those are valid.
func (p *packed) recount(c *codec) bool {
	f, dropped := &c.frame, p.number
	for at := 0; at < len(p.bytes); dropped = 0 {
		if !f.readChecked(p.bytes[at:], c.shapes) {
			return false
		}
		if at == 0 {
			p.oldest = uint32(f.length + int(dropped)*f.size)
		}
		p.newest, p.count = uint32(at), 0
		for at += f.length; at < len(p.bytes) && p.bytes[at]&1 != 0; at += f.size {
			if p.count++; p.count > frameMessages || at+f.size > len(p.bytes) {
				return false
			}
			readings := len(f.salts)
			if f.masked {
				mask := bitReader{p.bytes, 8*at + 1}
				readings = bits.OnesCount64(mask.take(uint8(len(f.salts))))
			}
			if readings == 0 {
				return false
			}
			if p.count > dropped {
				p.messages, p.readings = p.messages+1, p.readings+uint32(readings)
			}
		}
		if p.count < max(dropped, 1) {
			return false
		}
	}
	return p.messages > 0
}

// readChecked is read for bytes that may be invalid.
func (f *frame) readChecked(b []byte, shapes [][]uint64) bool {
	if len(b) < frameFixed || b[0]&1 != 0 || shapeOf(b) >= len(shapes) {
		return false
	}
	each, columns := int(b[0]>>flagEach), len(shapes[shapeOf(b)])
	if each != 2 && each != 4 && each != 8 || len(b) < frameFixed+(fieldFirst+columns)*(each+1)+columns {
		return false
	}
	f.read(b, shapes)
	size := 1
	if f.masked {
		size += columns
	}
	for _, width := range f.widths {
		size += int(width)
	}
	return f.size == (size+7)/8 && slices.Max(f.widths) <= 64 && slices.Max(f.scales) <= asIdentity && (!f.masked || columns <= columnsMax)
}
