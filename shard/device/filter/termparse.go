package filter

import (
	"math"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/sluice-iot/sluice/internal/lib/duration"
)

const (
	operandsMax     = 4 * conditionsMax
	changeWindowMax = 30 * 24 * time.Hour
)

var (
	operators = map[byte]operation{'+': opAdd, '-': opSubtract, '*': opMultiply, '/': opDivide}
	functions = map[string]operation{"abs": opAbs, "min": opMin, "max": opMax, "bit": opBit, "coalesce": opCoalesce}
)

// operatorOf returns the operator with which a token begins, or opNumber. The lexer takes + and - for parts of words.
func operatorOf(t token) operation {
	if t.kind != tokenWord && t.kind != tokenSymbol {
		return opNumber
	}
	return operators[t.text[0]]
}

// isNegation reports whether a word begins with a minus that is not part of a sensor's name.
func isNegation(word string) bool {
	rest, ok := strings.CutPrefix(word, "-")
	return ok && (rest == "" || rest == "change" || functions[rest] != opNumber ||
		isAttribute(rest) || isShadow(rest) || strings.HasPrefix(rest, sensorPrefix))
}

func (p *parser) skipOperator() {
	p.at = p.token.at + 1
	p.advance()
}

// side reads one side of a comparison.
func (p *parser) side() (*Term, error) {
	first := p.token
	t, err := p.sum()
	if err == nil {
		t.Text = p.since(first)
	}
	return t, err
}

func (p *parser) sum() (*Term, error)     { return p.operations(p.product, opAdd, opSubtract) }
func (p *parser) product() (*Term, error) { return p.operations(p.operand, opMultiply, opDivide) }

func (p *parser) operations(operand func() (*Term, error), ops ...operation) (*Term, error) {
	t, err := operand()
	for err == nil && slices.Contains(ops, operatorOf(p.token)) {
		t = &Term{op: operatorOf(p.token), left: t}
		p.skipOperator()
		first := p.token
		if t.right, err = operand(); err == nil && t.op == opDivide && *t.right == (Term{}) {
			err = errorAt(first, "division by zero")
		}
	}
	return t, err
}

func (p *parser) operand() (*Term, error) {
	t := p.token
	if p.operands++; p.operands > operandsMax {
		return nil, errorAt(t, "an expression can have at most %d operands", operandsMax)
	}
	number, err := strconv.ParseFloat(t.text, 64)
	switch {
	case p.symbol("("):
		return p.closed(p.sum())
	case t.kind != tokenWord:
		return nil, p.expected("a number, a sensor, attributes.NAME or a function")
	case err == nil && !math.IsNaN(number) && !math.IsInf(number, 0):
		p.advance()
		return &Term{number: number}, nil
	case p.word("true"):
		return &Term{number: 1}, nil
	case p.word("false"):
		return &Term{}, nil
	case isNegation(t.text):
		p.skipOperator()
		negated, err := p.operand()
		return &Term{op: opSubtract, left: &Term{}, right: negated}, err
	case p.peek().is("("):
		p.advance()
		p.advance()
		return p.closed(p.arguments(t))
	}
	if length, err := duration.Parse(t.text); err == nil && p.followsAge() {
		p.advance()
		return &Term{number: length.Seconds()}, nil
	}
	input, err := p.namedInput()
	return &Term{op: opInput, input: input}, err
}

// closed reads the parenthesis after a term.
func (p *parser) closed(t *Term, err error) (*Term, error) {
	if err == nil && !p.symbol(")") {
		err = p.expected(`")"`)
	}
	return t, err
}

func (p *parser) namedInput() (int, error) {
	t := p.token
	digits := strings.TrimLeft(t.text, "+-.")
	switch measure := slices.Index(measureNames, t.text); {
	case measure >= 0:
		p.advance()
		return p.input(t.text, Input{Kind: InputMeasure, Measure: Measure(measure)}), nil
	case isAttribute(t.text):
		f, err := p.field()
		return p.input(p.since(t), Input{Kind: InputAttribute, Key: f.key}), err
	case isShadow(t.text):
		if _, path := SplitShadowKey(t.text); len(path) < 2 || path[0] != "desired" && path[0] != "reported" || slices.Contains(path, "") {
			return 0, errorAt(t, "invalid shadow value: use shadow.desired.KEY, shadow.reported.KEY or shadows.NAME.desired.KEY")
		}
		p.advance()
		return p.input(t.text, Input{Kind: InputShadow, Key: t.text}), nil
	case digits != "" && digits[0] >= '0' && digits[0] <= '9' && !isComparison(p.peek()) && !p.peek().is("in") && !p.peek().is("like"):
		return 0, errorAt(t, "invalid number %q: omit units, put spaces around + and -, or write sensors.%[1]s for a sensor", t.text)
	}
	return p.sensor()
}

// SplitShadowKey returns the name of the shadow and the path in its state, for the Key of an InputShadow.
func SplitShadowKey(key string) (name string, path []string) {
	path = strings.Split(key, ".")
	if path[0] == "shadows" && len(path) > 1 {
		return path[1], path[2:]
	}
	return "", path[1:]
}

func (p *parser) arguments(function token) (*Term, error) {
	op, known := functions[function.text]
	if function.text == "change" || function.text == "increase" {
		return p.change(function.text)
	} else if function.text == "age" {
		return p.age()
	} else if !known {
		return nil, errorAt(function, "unknown function %q: use abs, min, max, bit, change, increase, age or coalesce", function.text)
	}
	t, err := p.sum()
	if err != nil || op == opAbs {
		return &Term{op: op, left: t}, err
	}
	if !p.symbol(",") {
		return nil, p.expected(`"," and the second argument of ` + function.text)
	}
	if op == opBit {
		bit, err := strconv.ParseUint(p.token.text, 10, 8)
		if err != nil || bit >= exactBits {
			return nil, p.expected("a bit number from 0 to 52")
		}
		p.advance()
		return &Term{op: op, left: t, right: &Term{number: float64(bit)}}, nil
	}
	for more := true; more && err == nil; more = p.symbol(",") {
		t = &Term{op: op, left: t}
		t.right, err = p.sum()
	}
	return t, err
}

func (p *parser) change(function string) (*Term, error) {
	if t := p.token; slices.Contains(measureNames, t.text) || isShadow(t.text) {
		return nil, errorAt(t, "%s takes a sensor: write sensors.%s for a sensor of that name", function, t.text)
	}
	sensor, err := p.sensorName()
	if err != nil {
		return nil, err
	}
	if !p.symbol(",") {
		return nil, p.expected(`"," and a duration, such as 10m`)
	}
	window, err := duration.Parse(p.token.text)
	if err != nil || window < time.Second || window > changeWindowMax {
		return nil, p.expected("a duration from 1s to 30d")
	}
	name := function + "(" + sensor + ", " + p.token.text + ")"
	p.advance()
	in := Input{Kind: InputChange, Key: sensor, Window: window, Counter: function == "increase"}
	return &Term{op: opInput, input: p.input(name, in)}, nil
}

func (p *parser) age() (*Term, error) {
	sensor, err := p.sensorName()
	if err != nil {
		return nil, err
	}
	return &Term{op: opInput, input: p.input("age("+sensor+")", Input{Kind: InputAge, Key: sensor})}, nil
}

// followsAge reports whether the current comparison has an age. Elsewhere, 5m could be metres.
func (p *parser) followsAge() bool {
	return strings.Contains(p.text[p.comparisonAt:p.token.at], "age(")
}
