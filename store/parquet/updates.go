package parquet

import (
	"encoding/binary"
	"encoding/json"
	"slices"
	"strconv"
	"strings"
	"unicode/utf8"
	"unsafe"

	"github.com/sluice-iot/sluice/internal/lib/prefetch"
	"github.com/sluice-iot/sluice/internal/lib/zhint"
	"github.com/sluice-iot/sluice/telemetry"
)

// In a large fleet a flush has an update for nearly every message, and encoding/json takes several times as long for it as
// the rows take. So updates are written here, byte for byte as that package does, and read here if they are in that form.

// appendUpdates writes the JSON array of updates.
func appendUpdates(b []byte, updates []telemetry.DeviceUpdate, hints *zhint.Hints) ([]byte, error) {
	if len(updates) == 0 {
		return append(b, "null"...), nil
	}
	w := updateWriter{hints: hints}
	b = append(slices.Grow(b, plainUpdatesBytes(updates)), '[')
	for i := range updates {
		prefetchUpdate(updates, i)
		u := &updates[i]
		b = w.appendText(append(b, `{"device_id":`...), u.Device)
		w.hint(0, len(b))
		b = appendMicros(append(b, `,"first_seen":`...), u.FirstSeen)
		b = appendMicros(append(b, `,"last_seen":`...), u.LastSeen)
		b = append(b, `,"attributes":[`...)
		for k, a := range u.Attributes {
			if k > 0 {
				b = append(b, ',')
			}
			b = w.appendText(append(b, '['), a.Key)
			b = w.appendText(append(b, ','), a.Value)
			w.hint(1+k, len(b))
			b = append(b, ']')
		}
		b = append(b, "]},"...)
	}
	b[len(b)-1] = ']'
	return b, w.err
}

// prefetchUpdate requests the attributes of an update after number i. Sorting has left them scattered.
func prefetchUpdate(updates []telemetry.DeviceUpdate, i int) {
	const ahead = 8
	if i+ahead < len(updates) {
		list := updates[i+ahead].Attributes
		prefetch.Lines(unsafe.Pointer(unsafe.SliceData(list)), uintptr(len(list))*unsafe.Sizeof(list[0]))
	}
}

type updateWriter struct {
	hints *zhint.Hints
	ends  []int // of the latest device ID, and of the latest attribute at each position
	err   error
}

// hint notes that a field of variable length is followed by the same text as in the previous update.
func (w *updateWriter) hint(field, end int) {
	if field == len(w.ends) {
		w.ends = append(w.ends, end)
	}
	w.hints.Add(end-len(`"`), end-w.ends[field])
	w.ends[field] = end
}

func (w *updateWriter) appendText(b []byte, s string) []byte {
	if isPlain(s) {
		return append(append(append(b, '"'), s...), '"')
	}
	quoted, err := text(s).MarshalJSON()
	if err != nil {
		w.err = err
	}
	return append(b, quoted...)
}

// appendMicros is strconv.AppendInt, but faster for the 16 digits of a time between 2001 and 2286.
func appendMicros(b []byte, t int64) []byte {
	if t < 1e15 || t >= 1e16 {
		return strconv.AppendInt(b, t, 10)
	}
	b = binary.LittleEndian.AppendUint64(b, eightDigits(uint64(t)/1e8))
	return binary.LittleEndian.AppendUint64(b, eightDigits(uint64(t)%1e8))
}

// eightDigits splits a number into two, four and eight lanes of a word. The multiplications divide each lane by 100 and by 10.
func eightDigits(v uint64) uint64 {
	v = v/1e4 | v%1e4<<32
	high := v * 10486 >> 20 & 0x0000007f_0000007f
	v = high | (v-100*high)<<16
	high = v * 103 >> 10 & 0x000f_000f_000f_000f
	return high | (v-10*high)<<8 | 0x30303030_30303030
}

// plainUpdatesBytes is the length of updates without escapes, with times of this era.
func plainUpdatesBytes(updates []telemetry.DeviceUpdate) (n int) {
	for i := range updates {
		n += len(`{"device_id":"","first_seen":,"last_seen":,"attributes":[]},`) + 2*16 + len(updates[i].Device)
		for _, a := range updates[i].Attributes {
			n += len(`["",""],`) + len(a.Key) + len(a.Value)
		}
	}
	return n
}

// plainBytes are those that encoding/json writes as they are, wherever they stand.
var plainBytes = func() (plain [256]bool) {
	for c := ' '; c <= '~'; c++ {
		plain[c] = !strings.ContainsRune(`"\<>&`, c)
	}
	return plain
}()

func isPlain(s string) bool {
	for i := range len(s) {
		if !plainBytes[s[i]] {
			return false
		}
	}
	return true
}

// updateReader reads what appendUpdates has written. Its strings share the memory of the input.
type updateReader struct {
	rest   string
	failed bool // the input is in another form, which may be JSON all the same
}

// attributesAtOnce is how many attributes share an allocation: 32 KiB.
const attributesAtOnce = 1024

func (r *updateReader) updates() []telemetry.DeviceUpdate {
	if r.skip("null") {
		return nil
	}
	const begin = `{"device_id":`
	out := make([]telemetry.DeviceUpdate, 0, strings.Count(r.rest, begin))
	var attributes []telemetry.Attribute
	r.expect("[")
	for more := true; more && !r.failed; more = r.skip(",") {
		u := telemetry.DeviceUpdate{Device: r.text(begin), FirstSeen: r.number(`,"first_seen":`), LastSeen: r.number(`,"last_seen":`)}
		if r.expect(`,"attributes":[`); !r.skip("]}") {
			if len(attributes) == cap(attributes) {
				attributes = make([]telemetry.Attribute, 0, attributesAtOnce)
			}
			attributes = attributes[len(attributes):]
			for more := true; more && !r.failed; more = r.skip(",") {
				attributes = append(attributes, telemetry.Attribute{Key: r.text("["), Value: r.text(",")})
				r.expect("]")
			}
			r.expect("]}")
			u.Attributes = attributes[:len(attributes):len(attributes)]
		}
		out = append(out, u)
	}
	r.expect("]")
	return out
}

func (r *updateReader) skip(s string) (found bool) {
	r.rest, found = strings.CutPrefix(r.rest, s)
	return found
}

func (r *updateReader) expect(s string) {
	if !r.skip(s) {
		r.failed = true
	}
}

// numberDigitsMax always fit an int64; times have 16.
const numberDigitsMax = 18

func (r *updateReader) number(before string) (v int64) {
	r.expect(before)
	negative, s, n := r.skip("-"), r.rest, 0
	for ; n < len(s) && s[n]-'0' <= 9; n++ {
		v = 10*v + int64(s[n]-'0')
	}
	if r.rest = s[n:]; n == 0 || n > numberDigitsMax || n > 1 && s[0] == '0' {
		r.failed = true
	}
	if negative {
		return -v
	}
	return v
}

func (r *updateReader) text(before string) string {
	r.expect(before)
	if s := r.rest; s != "" && s[0] == '"' {
		n, bits := 1, byte(0)
		for ; n < len(s) && s[n] != '"' && s[n] != '\\' && s[n] >= ' '; n++ {
			bits |= s[n]
		}
		if n < len(s) && s[n] == '"' && (bits < utf8.RuneSelf || utf8.ValidString(s[1:n])) {
			r.rest = s[n+1:]
			return s[1:n]
		}
	}
	var t text // with escapes, or as base64
	d := json.NewDecoder(strings.NewReader(r.rest))
	if r.failed || d.Decode(&t) != nil {
		r.failed = true
		return ""
	}
	r.rest = r.rest[d.InputOffset():]
	return string(t)
}
