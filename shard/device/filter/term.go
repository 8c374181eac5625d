package filter

import (
	"math"
	"time"
)

// InputKind is the source of an Input.
type InputKind byte

// The kinds of inputs.
const (
	InputSensor    InputKind = iota
	InputChange              // of the sensor Key during Window
	InputAttribute           // with the name Key
	InputShadow              // Key is "shadow.desired.PATH", or "shadows.NAME.desired.PATH"
	InputMeasure
	InputSilence // seconds since the device was last seen
	InputFilter  // 1 if Filter matches the device, otherwise 0
	InputAge     // seconds since the latest good reading of the sensor Key
)

// Input is a value that a Condition needs.
type Input struct {
	Kind     InputKind
	Key      string
	Window   time.Duration
	Counter  bool // the change is the increase of a counter
	Measure  Measure
	Filter   *Expression // takes a *DeviceAt
	Required bool        // it is used without a default
	Number   bool        // it is used as a number
	Text     bool        // it is compared with a string
}

// DeviceAt is a device at the time to which the relative times in Input.Filter refer.
type DeviceAt struct {
	Device
	Now int64 // microseconds
}

// Measure implements Device.
func (d *DeviceAt) Measure(m Measure, _ int64) (float64, bool) { return d.Device.Measure(m, d.Now) }

// UsesHealth reports whether the result of the expression can change without a change of attributes.
func (e *Expression) UsesHealth() bool { return e.seen || len(e.measures) > 0 }

type operation byte

const (
	opNumber operation = iota
	opInput
	opAdd
	opSubtract
	opMultiply
	opDivide
	opAbs
	opMin
	opMax
	opBit
	opCoalesce
)

// exactBits is the size of the integers that a float64 holds exactly.
const exactBits = 53

// Term is an arithmetic expression. It is immutable.
type Term struct {
	Text        string // as written; set for the sides of a comparison
	op          operation
	number      float64
	input       int
	left, right *Term
}

// IsInput reports whether the term is a single input.
func (t *Term) IsInput() bool { return t.op == opInput }

// Inputs returns the positions of the term's inputs in Condition.Inputs.
func (t *Term) Inputs() []int {
	switch {
	case t == nil:
		return nil
	case t.op == opInput:
		return []int{t.input}
	}
	return append(t.left.Inputs(), t.right.Inputs()...)
}

// Value returns NaN if an input is missing or the result is undefined.
func (t *Term) Value(values []Latest) float64 {
	if t.op == opNumber {
		return t.number
	}
	return t.compute(values)
}

func (t *Term) compute(values []Latest) float64 {
	switch t.op {
	case opInput:
		if v := &values[t.input]; v.HasNumber {
			return v.Number
		}
		return math.NaN()
	case opAbs:
		return math.Abs(t.left.Value(values))
	}
	if x := t.op.apply(t.left.Value(values), t.right.Value(values)); !math.IsInf(x, 0) {
		return x
	}
	return math.NaN()
}

// apply performs a single operation, so no CPU can fuse two of them.
func (op operation) apply(x, y float64) float64 {
	switch op {
	case opAdd:
		return Difference(x, -y)
	case opSubtract:
		return Difference(x, y)
	case opMultiply:
		return roundNoise(x * y)
	case opDivide:
		return roundNoise(x / y)
	case opMin:
		return min(x, y)
	case opMax:
		return max(x, y)
	case opBit:
		if x != math.Trunc(x) || math.Abs(x) >= 1<<exactBits {
			return math.NaN()
		}
		return float64(int64(x) >> int(y) & 1)
	}
	if math.IsNaN(x) {
		return y
	}
	return x
}

// Difference subtracts as a Term does.
func Difference(x, y float64) float64 { return roundNoise(x - y) }

// roundNoise removes the error of binary fractions from results of everyday size, so that 16.1 - 8.1 is not greater than 8.
func roundNoise(x float64) float64 {
	if size := math.Abs(x); size < 1e-3 || size > 1e6 {
		return x
	}
	return math.RoundToEven(float64(x*1e9)) / 1e9
}

// ComparesTexts reports whether a computed test is the equality or inequality of two texts.
func (t *Test) ComparesTexts(values []Latest) bool {
	return !t.Orders() && t.Left.IsInput() && t.Right.IsInput() && values[t.Left.input].IsText && values[t.Right.input].IsText
}

func (t *Test) holdsComputed(values []Latest) bool {
	if t.ComparesTexts(values) {
		return (values[t.Left.input].Text == values[t.Right.input].Text) == (t.Op == "=")
	}
	switch x, y := t.Left.Value(values), t.Right.Value(values); {
	case x < y:
		return t.Op[0] == '<' || t.Op[0] == '!'
	case x > y:
		return t.Op[0] == '>' || t.Op[0] == '!'
	default:
		return x == y && (t.Op == "=" || t.Op == "<=" || t.Op == ">=")
	}
}

// Rebind returns a condition for Holds and Required alone, which finds input i at positions[i] of the values.
func (c *Condition) Rebind(positions []int) *Condition {
	return &Condition{root: c.root.rebind(positions)}
}

func (c *clause) rebind(positions []int) clause {
	out := clause{all: c.all}
	if t := c.test; t != nil {
		out.test = new(*t)
		out.test.Sensor = positions[t.Sensor]
		out.test.Left, out.test.Right = t.Left.rebind(positions), t.Right.rebind(positions)
	}
	for i := range c.parts {
		out.parts = append(out.parts, c.parts[i].rebind(positions))
	}
	return out
}

func (t *Term) rebind(positions []int) *Term {
	if t == nil {
		return nil
	}
	return &Term{op: t.op, number: t.number, input: positions[t.input], left: t.left.rebind(positions), right: t.right.rebind(positions)}
}
