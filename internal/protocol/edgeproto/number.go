package edgeproto

import (
	"math"
	"math/bits"

	"github.com/sluice-iot/sluice/internal/lib/wire"
	"github.com/sluice-iot/sluice/telemetry"
)

// value is the latest value of a series. A form up to scaleMax is the number of decimals.
type value struct {
	mantissa int64
	form     uint8
}

const (
	scaleMax  = 18
	formBool  = scaleMax + 1
	formFloat = scaleMax + 2

	mantissaMax = 1 << 53 // of a decimal, see telemetry.Value.Float64
)

func zigzag(v int64) uint64   { return uint64(v<<1) ^ uint64(v>>63) }
func unzigzag(u uint64) int64 { return int64(u>>1) ^ -int64(u&1) }
func uvarintLen(u uint64) int { return (bits.Len64(u|1) + 6) / 7 }

func valueOf(v telemetry.Value) value {
	switch v.Kind {
	case telemetry.KindBool:
		return value{v.Mantissa, formBool}
	case telemetry.KindFloat64:
		return value{v.Mantissa, formFloat}
	}
	return value{v.Mantissa, v.Scale}
}

// append writes v as a difference from s, or in full if that is impossible or longer.
func (s *value) append(dst []byte, v value) []byte {
	scaled := v
	for s.form <= scaleMax && scaled.form < s.form && zigzag(scaled.mantissa) <= mantissaMax/10 {
		scaled = value{scaled.mantissa * 10, scaled.form + 1}
	}
	delta := zigzag(scaled.mantissa - s.mantissa)
	if scaled.form == s.form && delta>>63 == 0 && uvarintLen(delta<<1) <= 1+uvarintLen(zigzag(v.mantissa)) {
		*s = scaled
		return wire.AppendUint(dst, delta<<1)
	}
	*s = v
	return wire.AppendInt(append(dst, v.form<<1|1), v.mantissa)
}

func (s *value) read(r *wire.Reader) telemetry.Value {
	if token := r.Uint(); token&1 == 0 {
		s.mantissa += unzigzag(token >> 1)
	} else {
		*s = value{r.Int(), uint8(min(token>>1, formFloat+1))}
	}
	v, valid := telemetry.Value{Mantissa: s.mantissa, Kind: telemetry.KindInt64}, true
	switch s.form {
	case 0:
	case formBool:
		v.Kind, valid = telemetry.KindBool, uint64(v.Mantissa) <= 1
	case formFloat:
		v.Kind = telemetry.KindFloat64
		valid = math.Abs(v.Float64()) <= math.MaxFloat64
	default:
		v.Kind, v.Scale = telemetry.KindDecimal, s.form
		valid = s.form <= scaleMax && zigzag(v.Mantissa) <= 2*mantissaMax
	}
	if !valid {
		r.Fail()
	}
	return v
}

// timeUnits are indexed by the two low bits of a time difference. The fourth tag announces a full varint.
var timeUnits = [...]int64{1_000_000, 1_000, 1}

func appendTime(dst []byte, difference int64) []byte {
	for tag, unit := range timeUnits {
		if u := zigzag(difference / unit); difference%unit == 0 && u>>62 == 0 {
			return wire.AppendUint(dst, u<<2|uint64(tag))
		}
	}
	return wire.AppendInt(append(dst, byte(len(timeUnits))), difference)
}

func readTime(r *wire.Reader) int64 {
	token := r.Uint()
	if tag := int(token & 3); tag < len(timeUnits) {
		return unzigzag(token>>2) * timeUnits[tag]
	}
	return r.Int()
}
