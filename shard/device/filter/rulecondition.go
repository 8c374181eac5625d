package filter

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/sluice-iot/sluice/telemetry"
)

// ParseRuleCondition is ParseCondition with health fields, attributes, shadows, arithmetic and functions.
func ParseRuleCondition(text string) (*Condition, error) {
	p := parser{lexer: lexer{text: text, arithmetic: true}, readings: &Condition{}, now: time.UnixMicro(0)}
	return p.parseCondition()
}

// ParseFilterCondition returns the condition that holds for the devices that a filter expression matches.
func ParseFilterCondition(text string) (*Condition, error) {
	e, err := Parse(text, time.UnixMicro(0))
	if err != nil {
		return nil, err
	}
	p := parser{readings: &Condition{}}
	p.readings.root.test = p.filterTest(text, e)
	return p.readings, nil
}

// QualifySensors rewrites a text for ParseCondition so that ParseRuleCondition gives it the same meaning.
func QualifySensors(text string) string {
	p := parser{lexer: lexer{text: text}, readings: &Condition{}}
	if _, err := p.parse(); err != nil {
		return text
	}
	for _, t := range slices.Backward(p.names) {
		if slices.Contains(measureNames, t.text) || isShadow(t.text) || isNegation(t.text) || t.text == "true" || t.text == "false" {
			text = text[:t.at] + sensorPrefix + text[t.at:]
		}
	}
	return text
}

func errorAt(t token, format string, args ...any) error {
	return &Error{At: t.at + 1, Text: fmt.Sprintf(format, args...)}
}

func isAttribute(word string) bool {
	return strings.HasPrefix(word, "attributes.") || strings.HasPrefix(word, telemetry.FleetPrefix)
}

func isShadow(word string) bool {
	return strings.HasPrefix(word, "shadow.") || strings.HasPrefix(word, "shadows.")
}

func isComparison(t token) bool { return t.kind == tokenSymbol && negations[t.text] != "" }

var mirrored = map[string]string{"=": "=", "!=": "!=", "<": ">", ">": "<", "<=": ">=", ">=": "<="}

// peek returns the token after the current one.
func (p *parser) peek() token {
	ahead := p.lexer
	return ahead.next()
}

// since returns the text from a token up to the current one.
func (p *parser) since(first token) string {
	return strings.TrimSpace(p.text[first.at:p.token.at])
}

// input returns the position of an input, which it adds if it is new.
func (p *parser) input(name string, in Input) int {
	c := p.readings
	for i := range c.Inputs {
		if c.Sensors[i] == name && c.Inputs[i].Kind == in.Kind {
			return i
		}
	}
	c.Sensors, c.Inputs = append(c.Sensors, name), append(c.Inputs, in)
	return len(c.Inputs) - 1
}

func (p *parser) addTest(t *Test) *Test {
	c := p.readings
	c.Tests = append(c.Tests, t)
	if t.Left != nil {
		number := t.Orders() || !t.Left.IsInput() || !t.Right.IsInput()
		c.noteUse(t.Left, true, number)
		c.noteUse(t.Right, true, number)
		return t
	}
	in := &c.Inputs[t.Sensor]
	in.Required = true
	in.Number, in.Text = in.Number || t.Numeric, in.Text || !t.Numeric
	return t
}

func (c *Condition) noteUse(t *Term, required, number bool) {
	switch {
	case t == nil:
	case t.op == opInput:
		in := &c.Inputs[t.input]
		in.Required, in.Number = in.Required || required, in.Number || number
	default:
		c.noteUse(t.left, required && t.op != opCoalesce, number)
		c.noteUse(t.right, required, number)
	}
}

// opensTerm reports whether the current token is a parenthesis that encloses a term instead of a condition.
func (p *parser) opensTerm() bool {
	if !p.arithmetic || !p.token.is("(") {
		return false
	}
	ahead := p.lexer
	for depth := 1; depth > 0; {
		switch t := ahead.next(); {
		case t.kind == tokenEnd, t.kind == tokenBad:
			return false
		case t.is("("):
			depth++
		case t.is(")"):
			depth--
		}
	}
	t := ahead.next()
	return isComparison(t) || operatorOf(t) != opNumber
}

// comparesLiterals reports whether the current token begins "in", "like", or a comparison with a string or Boolean.
func (p *parser) comparesLiterals() bool {
	next := p.peek()
	return p.token.is("in") || p.token.is("like") ||
		isComparison(p.token) && (next.kind == tokenString || next.is("true") || next.is("false"))
}

// ruleCondition reads one comparison.
func (p *parser) ruleCondition() (node, error) {
	first := p.token
	p.comparisonAt = first.at
	if p.beginsFilter() {
		return p.filterCondition()
	}
	left, err := p.side()
	switch {
	case err != nil:
		return nil, err
	case left.IsInput() && p.comparesLiterals():
		return p.literalCondition(left.input)
	case left.op == opBit && !isComparison(p.token):
		return p.comparison(first, left, "=", &Term{number: 1})
	case !isComparison(p.token):
		return nil, p.expected("an operator (+ - * /) or a comparison (= != < <= > >=)")
	}
	op := p.token.text
	p.advance()
	right, err := p.side()
	if err != nil {
		return nil, err
	}
	return p.comparison(first, left, op, right)
}

// Static reports whether a term has only numbers, attributes and shadow values.
func (c *Condition) Static(t *Term) bool {
	return !slices.ContainsFunc(t.Inputs(), func(i int) bool {
		return c.Inputs[i].Kind != InputAttribute && c.Inputs[i].Kind != InputShadow
	})
}

// comparison puts the threshold on the right side.
func (p *parser) comparison(first token, left *Term, op string, right *Term) (node, error) {
	if len(left.Inputs()) == 0 || p.readings.Static(left) && !p.readings.Static(right) {
		left, op, right = right, mirrored[op], left
	}
	switch inputs := left.Inputs(); {
	case len(inputs) == 0:
		return nil, errorAt(first, "the comparison has only numbers: name a sensor")
	case left.IsInput() && right.op == opNumber:
		return p.addTest(&Test{Sensor: left.input, Op: op, Numeric: true, Number: right.number}), nil
	default:
		measured := slices.IndexFunc(inputs, func(i int) bool { return p.readings.Inputs[i].Kind <= InputChange })
		return p.addTest(&Test{Sensor: inputs[max(measured, 0)], Op: op, Numeric: true, Left: left, Right: right}), nil
	}
}

// beginsFilter reports whether the next comparison is one of the filter language.
func (p *parser) beginsFilter() bool {
	if p.token.kind != tokenWord {
		return false
	}
	if !isAttribute(p.token.text) {
		return slices.Contains([]string{"id", "group", "exists", "first_seen", "last_seen"}, p.token.text)
	}
	ahead := parser{lexer: p.lexer, token: p.token}
	_, err := ahead.field()
	return err == nil && ahead.comparesLiterals() && ahead.peek().kind != tokenWord
}

func (p *parser) filterCondition() (node, error) {
	first := p.token
	inner := parser{lexer: p.lexer, token: first, now: p.now}
	root, err := inner.condition()
	if err != nil {
		return nil, err
	}
	p.lexer, p.token = inner.lexer, inner.token
	if c, ok := root.(*comparison); ok && c.of.kind == fieldLastSeen && len(c.values) == 1 && c.values[0].relative {
		input := p.input(first.text, Input{Kind: InputSilence})
		return p.addTest(&Test{Sensor: input, Op: mirrored[c.op], Numeric: true, Number: -c.values[0].number / 1e6}), nil
	}
	return p.filterTest(p.since(first), &Expression{root, inner.uses}), nil
}

func (p *parser) filterTest(text string, e *Expression) *Test {
	input := p.input(text, Input{Kind: InputFilter, Filter: e})
	return p.addTest(&Test{Sensor: input, Op: "=", Numeric: true, Boolean: true, Number: 1, selects: true})
}
