package avx2

import (
	"fmt"
	"math"
)

// Float is four float64 values.
type Float struct{ *value }

// Mask is four conditions.
type Mask struct{ *value }

// Word is four 32-bit values: integers, or the bits of float32 values.
type Word struct{ *value }

// Const returns x in all lanes.
func (p *Program) Const(x float64) Float { return Float{p.repeated(math.Float64bits(x))} }

// Word returns x in all lanes.
func (p *Program) Word(x uint32) Word { return Word{p.repeated(uint64(x)<<32 | uint64(x))} }

func wide(op string, a, b *value) *value   { return a.program.compute(op+" y0, Y1, YD", b, a) }
func narrow(op string, a, b *value) *value { return a.program.compute(op+" x0, X1, XD", b, a) }

// Add returns a + b.
func (a Float) Add(b Float) Float { return Float{wide("VADDPD", a.value, b.value)} }

// Sub returns a - b.
func (a Float) Sub(b Float) Float { return Float{wide("VSUBPD", a.value, b.value)} }

// Mul returns a * b.
func (a Float) Mul(b Float) Float { return Float{wide("VMULPD", a.value, b.value)} }

// Div returns a / b.
func (a Float) Div(b Float) Float { return Float{wide("VDIVPD", a.value, b.value)} }

// Min returns a if a < b, and otherwise b.
func (a Float) Min(b Float) Float { return Float{wide("VMINPD", a.value, b.value)} }

// Max returns a if a > b, and otherwise b.
func (a Float) Max(b Float) Float { return Float{wide("VMAXPD", a.value, b.value)} }

// Plus is Add with a constant.
func (a Float) Plus(x float64) Float { return a.Add(a.program.Const(x)) }

// Times is Mul with a constant.
func (a Float) Times(x float64) Float { return a.Mul(a.program.Const(x)) }

// AtMost is Min with a constant.
func (a Float) AtMost(x float64) Float { return a.Min(a.program.Const(x)) }

// AtLeast is Max with a constant.
func (a Float) AtLeast(x float64) Float { return a.Max(a.program.Const(x)) }

// Abs clears the sign.
func (a Float) Abs() Float { return Float{wide("VANDPD", a.value, a.program.repeated(1<<63-1))} }

// Neg flips the sign.
func (a Float) Neg() Float { return Float{wide("VXORPD", a.value, a.program.repeated(1<<63))} }

// Sqrt returns the square root.
func (a Float) Sqrt() Float { return Float{a.program.compute("VSQRTPD y0, YD", a.value)} }

var predicates = map[string]int{"==": 0, "<": 1, "<=": 2, "!=": 4, ">=": 13, ">": 14}

// Compare applies one of Go's comparison operators.
func (a Float) Compare(operator string, b Float) Mask {
	predicate, ok := predicates[operator]
	if !ok {
		panic("unknown comparison " + operator)
	}
	return Mask{wide(fmt.Sprintf("VCMPPD $%d,", predicate), a.value, b.value)}
}

// Is is Compare with a constant.
func (a Float) Is(operator string, x float64) Mask { return a.Compare(operator, a.program.Const(x)) }

// Single rounds to float32.
func (a Float) Single() Word { return Word{a.program.compute("VCVTPD2PSY y0, XD", a.value)} }

// Int truncates to int32.
func (a Float) Int() Word { return Word{a.program.compute("VCVTTPD2DQY y0, XD", a.value)} }

// AddBits adds an integer to the bits.
func (a Float) AddBits(x uint64) Float { return Float{wide("VPADDQ", a.value, a.program.repeated(x))} }

// Half returns the lower (0) or upper (1) half of the bits.
func (a Float) Half(i uint64) Word {
	order := a.program.constant([lanes]uint64{(i+2)<<32 | i, (i+6)<<32 | (i + 4)})
	return Word{wide("VPERMD", order, a.value)}
}

// WithLowerHalf sets bits in the lower half.
func (a Float) WithLowerHalf(w Word) Float { return Float{wide("VPOR", a.value, w.extended())} }

// And returns m && n.
func (m Mask) And(n Mask) Mask { return Mask{wide("VANDPD", m.value, n.value)} }

// AndNot returns m && !n.
func (m Mask) AndNot(n Mask) Mask { return Mask{wide("VANDNPD", n.value, m.value)} }

// Or returns m || n.
func (m Mask) Or(n Mask) Mask { return Mask{wide("VORPD", m.value, n.value)} }

// Select returns a where m holds, and otherwise b.
func (m Mask) Select(a, b Float) Float {
	return Float{m.program.compute("VBLENDVPD Y0, y1, Y2, YD", m.value, a.value, b.value)}
}

// Then returns a where m holds, and otherwise 0.
func (m Mask) Then(a Float) Float { return Float{wide("VANDPD", m.value, a.value)} }

// Count returns 1 where m holds, and otherwise 0.
func (m Mask) Count() Float { return m.Then(m.program.Const(1)) }

// FromSingle converts from float32.
func (w Word) FromSingle() Float { return Float{w.program.compute("VCVTPS2PD x0, YD", w.value)} }

// FromInt converts from int32.
func (w Word) FromInt() Float { return Float{w.program.compute("VCVTDQ2PD x0, YD", w.value)} }

// AsUpperHalf returns the float64 with these upper bits.
func (w Word) AsUpperHalf() Float {
	return Float{w.program.compute("VPSLLQ $32, Y0, YD", w.extended())}
}

func (w Word) extended() *value { return w.program.compute("VPMOVZXDQ x0, YD", w.value) }

func (w Word) with(op string, x uint32) Word {
	return Word{narrow(op, w.value, w.program.Word(x).value)}
}

// Plus adds an integer.
func (w Word) Plus(x int32) Word { return w.with("VPADDD", uint32(x)) }

// PlusSingle adds in float32.
func (w Word) PlusSingle(x float32) Word { return w.with("VADDPS", math.Float32bits(x)) }

// And keeps the bits of x.
func (w Word) And(x uint32) Word { return w.with("VPAND", x) }

// Clamp limits a signed integer to the range from 0 to most.
func (w Word) Clamp(most uint32) Word { return w.with("VPMAXSD", 0).with("VPMINSD", most) }

func (w Word) or(v Word) Word { return Word{narrow("VPOR", w.value, v.value)} }

// Shift shifts left, or right without sign if bits is negative.
func (w Word) Shift(bits int) Word {
	switch {
	case bits > 0:
		return Word{w.program.compute(fmt.Sprintf("VPSLLD $%d, X0, XD", bits), w.value)}
	case bits < 0:
		return Word{w.program.compute(fmt.Sprintf("VPSRLD $%d, X0, XD", -bits), w.value)}
	}
	return w
}

// ShiftSigned shifts right and keeps the sign.
func (w Word) ShiftSigned(bits int) Word {
	return Word{w.program.compute(fmt.Sprintf("VPSRAD $%d, X0, XD", bits), w.value)}
}
