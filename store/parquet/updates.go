package parquet

import (
	"encoding/json"
	"slices"
	"strconv"
	"strings"
	"unicode/utf8"

	"github.com/sluice-iot/sluice/telemetry"
)

// In a large fleet a flush has an update for nearly every message, and encoding/json takes several times as long for it as
// the rows take. So updates are written here, byte for byte as that package does, and read here if they are in that form.

// appendUpdates writes the JSON array of updates.
func appendUpdates(b []byte, updates []telemetry.DeviceUpdate) (_ []byte, err error) {
	if len(updates) == 0 {
		return append(b, "null"...), nil
	}
	str := func(before, s string) {
		if b = append(b, before...); isPlain(s) {
			b = append(append(append(b, '"'), s...), '"')
			return
		}
		quoted, failed := text(s).MarshalJSON()
		if b = append(b, quoted...); failed != nil {
			err = failed
		}
	}
	b = append(slices.Grow(b, plainUpdatesBytes(updates)), '[')
	for i := range updates {
		u := &updates[i]
		if i > 0 {
			b = append(b, ',')
		}
		str(`{"device_id":`, u.Device)
		b = strconv.AppendInt(append(b, `,"first_seen":`...), u.FirstSeen, 10)
		b = strconv.AppendInt(append(b, `,"last_seen":`...), u.LastSeen, 10)
		b = append(b, `,"attributes":[`...)
		for k, a := range u.Attributes {
			if k > 0 {
				b = append(b, ',')
			}
			str("[", a.Key)
			str(",", a.Value)
			b = append(b, ']')
		}
		b = append(b, "]}"...)
	}
	return append(b, ']'), err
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
