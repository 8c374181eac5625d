package readings

import (
	"math"
	"math/bits"

	"github.com/sluice-iot/sluice/telemetry"
)

// reading is one of a message as the device's window keeps it. Its identity is what tells whether two are equal; the
// value it comes from takes fewer bits.
type reading struct {
	column
	mantissa int64
}

// column is what readings have in common that come again and again.
type column struct {
	salt  uint64 // hash of the sensor's name
	scale uint8  // decimal digits of the value, asFloat or asIdentity
}

const (
	scaleMax   = 18             // see telemetry.Value
	asFloat    = scaleMax + 1   // the mantissa is the bits of a float64
	asIdentity = asFloat + 1    // the mantissa is the identity, because the sensor is not known
	exact      = int64(1) << 53 // integers up to this are numbers without an error
	likely     = 1 << 32        // values below this with digitsMost at most are no coincidence: there are 2^64 bit patterns
	digitsMost = 6
)

var tens = func() (t [scaleMax + 1]int64) {
	t[0] = 1
	for i := range scaleMax {
		t[i+1] = 10 * t[i]
	}
	return t
}()

// readingOf is the reading of a sensor.
func readingOf(salt uint64, v telemetry.Value) reading {
	switch {
	case v.Kind == telemetry.KindDecimal:
		return reading{column{salt, v.Scale}, v.Mantissa}
	case v.Kind != telemetry.KindFloat64 && -exact <= v.Mantissa && v.Mantissa <= exact:
		return reading{column{salt, 0}, v.Mantissa}
	}
	return reading{column{salt, asFloat}, int64(math.Float64bits(v.Float64()))}
}

func (r reading) number() float64 {
	if r.scale == asFloat {
		return math.Float64frombits(uint64(r.mantissa))
	}
	return telemetry.Value{Kind: telemetry.KindDecimal, Mantissa: r.mantissa, Scale: r.scale}.Float64()
}

// scaled is the mantissa of the same number in another scale, if it has one.
func (r reading) scaled(scale uint8) (int64, bool) {
	switch {
	case r.scale == scale:
		return r.mantissa, true
	case r.scale > scale || scale == asIdentity:
		return 0, false
	case scale == asFloat:
		return int64(math.Float64bits(r.number())), true
	}
	most, m := exact/tens[scale-r.scale], r.mantissa
	return m * tens[scale-r.scale], -most <= m && m <= most
}

func (r reading) identity() uint64 {
	if r.scale == asIdentity {
		return uint64(r.mantissa)
	}
	return identity(r.salt, r.number())
}

// named finds the reading behind an identity, if it is one of the column's sensor with a decimal value. The column gets
// as many digits as the value has.
func (c *column) named(identity uint64) (reading, bool) {
	h := unavalanche(identity) ^ c.salt
	v := math.Float64frombits(bits.RotateLeft64(h*inverse1, -31) * inverse2)
	if !(math.Abs(v) < likely) {
		return reading{}, false
	}
	if r := c.rounded(v); r.is(v) {
		return r, true
	}
	most := column{c.salt, digitsMost}
	r := most.rounded(v)
	if !r.is(v) {
		return reading{}, false
	}
	for r.scale > c.scale && r.mantissa%10 == 0 {
		r.scale--
		r.mantissa /= 10
	}
	c.scale = r.scale
	return r, true
}

// rounded is the reading with the digits of the column that is next to v.
func (c *column) rounded(v float64) reading {
	return reading{*c, int64(math.RoundToEven(v * float64(tens[c.scale])))}
}

func (r reading) is(v float64) bool { return math.Float64bits(r.number()) == math.Float64bits(v) }

// The multipliers of xxHash64 (Collet, BSD 2-clause, specification 0.1.1), and what undoes them.
const (
	prime1 = 0x9E3779B185EBCA87
	prime2 = 0xC2B2AE3D27D4EB4F
	prime3 = 0x165667B19E3779F9
)

var inverse1, inverse2, inverse3 = inverse(prime1), inverse(prime2), inverse(prime3)

// inverse is 1/p modulo 2^64 (Newton: each step doubles the bits that are right).
func inverse(p uint64) uint64 {
	x := p
	for range 5 {
		x *= 2 - p*x
	}
	return x
}

// identity is a hash of sensor and value bits; salt is the hash of the sensor's name. Two
// readings of a device at the same time are repeats if it is equal. For one sensor it is
// a bijection of the bits, so two values of a sensor always differ.
func identity(salt uint64, value float64) uint64 {
	h := salt ^ bits.RotateLeft64(math.Float64bits(value)*prime2, 31)*prime1
	return avalanche(h)
}

func avalanche(h uint64) uint64 {
	h ^= h >> 33
	h *= prime2
	h ^= h >> 29
	h *= prime3
	return h ^ h>>32
}

func unavalanche(h uint64) uint64 {
	h ^= h >> 32
	h *= inverse3
	h ^= h>>29 ^ h>>58
	h *= inverse2
	return h ^ h>>33
}
