package modbus

import (
	"encoding/hex"
	"encoding/json"
	"testing"
	"unicode/utf8"

	"github.com/sluice-iot/sluice/internal/edge"
)

func TestDecode(t *testing.T) {
	for _, c := range []struct{ settings, data, want string }{
		{"scale: 0.1", "0003", "0.3"},
		{"scale: 0.01, offset: -273.15", "7319", "21.5"},
		{"scale: 100/27648", "3600", "50"},
		{"type: int16, scale: 1e-3", "ffff", "-0.001"},
		{"type: float32, scale: 1000", "3f8ccccd", "1100"},
		{"type: uint64", "ffffffffffffffff", "18446744073709551615"},
		{"type: uint64, byte_order: CDABGHEF", "0000000000020001", "65538"},
		{"type: uint32, byte_order: CDAB, bit: 31", "00008000", "true"},
		{"type: bool", "ff00", "true"},
		{"type: string, length: 2, byte_order: DCBA, encoding: windows-1252", "43b00020", "°C"},
		{"type: float32, scale: 2", "7fc00000", errNotFinite.Error()},
		{"type: float64, scale: 1e300", "7fe0000000000000", errNotFinite.Error()},
		{"type: int32, invalid: 0x80000000", "80000000", errInvalid.Error()},
		{"type: int64, invalid: -1", "ffffffffffffffff", errInvalid.Error()},
		{"type: float32, invalid: -9999", "c61c3c00", errInvalid.Error()},
	} {
		var errs edge.FieldErrors
		p := parse[Sensor](t, "{register: 40001, "+c.settings+"}").compile(&errs, "")
		data, _ := hex.DecodeString(c.data)
		v, err := p.decode(data)
		if err != nil {
			v.Data = err.Error()
		}
		if v.Data != c.want || errs != nil {
			t.Errorf("%s of %s: got %q, %v; want %q", c.settings, c.data, v.Data, errs, c.want)
		}
	}
}

func FuzzDecode(f *testing.F) {
	f.Add("float32", "CDAB", "0.1", "", "-1", 0, []byte{0, 0, 0x7f, 0x80})
	f.Add("string", "BADC", "", "", "", 125, []byte("caf\xe9"))
	f.Add("int64", "GHEFCDAB", "", "63", "0xffff", 0, []byte{0x80})
	f.Fuzz(func(t *testing.T, typ, order, scale, bit, invalid string, length int, data []byte) {
		var errs edge.FieldErrors
		s := Sensor{Register: "40001", Type: typ, ByteOrder: order, Scale: Literal(scale), Bit: Literal(bit), Invalid: Literal(invalid), Length: length}
		p := s.compile(&errs, "")
		if errs != nil {
			return
		}
		v, err := p.decode(append(data, make([]byte, 2*p.size)...))
		if err == nil && (!utf8.ValidString(v.Data) || !v.IsText && !json.Valid([]byte(v.Data))) {
			t.Errorf("%+v of %x: invalid result %q", s, data, v.Data)
		}
	})
}
