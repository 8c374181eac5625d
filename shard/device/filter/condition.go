package filter

import (
	"cmp"
	"fmt"
	"math"
	"slices"
	"strconv"
	"strings"

	"github.com/sluice-iot/sluice/telemetry"
)

// Latest is what a device has last reported for a sensor, ignoring values that are not good.
type Latest struct {
	Number    float64 // a Boolean is 0 or 1
	Text      string
	HasNumber bool
	IsText    bool  // Text is set, and not older than Number
	Time      int64 // of the newer one, microseconds
}

// Condition is an expression on the latest readings of a device. It is immutable.
type Condition struct {
	// Sensors are the names that it uses, in order of appearance. Holds takes their values in the same order.
	Sensors []string
	// Inputs has the source of each name. ParseCondition yields only sensors.
	Inputs []Input
	// Tests are its comparisons, in order of appearance. A list has one for each value.
	Tests []*Test
	root  clause
}

// Test compares one sensor with a literal, or two terms.
type Test struct {
	Sensor  int    // in Condition.Sensors
	Op      string // = != < <= > >= like, or "not like"; enclosing negations are already applied
	Numeric bool
	Boolean bool    // Number was written as true or false
	Number  float64 // if Numeric
	Text    string  // otherwise
	// Converted says that ingest may store Text as Number, so that both match.
	Converted bool
	// Left and Right replace Number in a computed test. Sensor is then the first sensor of Left.
	Left, Right *Term
	pattern     like
	selects     bool // its input is a filter, which describes an alert less well than a reading
}

// matches makes a Test a node for the parser. ParseCondition converts such trees, and never evaluates them on a Device.
func (*Test) matches(Device) bool { return false }

// clause is a Test, or the conjunction or disjunction of its parts. It has no negations, so a missing sensor satisfies nothing.
type clause struct {
	test  *Test
	all   bool
	parts []clause
}

// ParseCondition parses a condition on readings. The error is an *Error.
func ParseCondition(text string) (*Condition, error) {
	p := parser{lexer: lexer{text: text}, readings: &Condition{}}
	return p.parseCondition()
}

func (p *parser) parseCondition() (*Condition, error) {
	e, err := p.parse()
	if err != nil {
		return nil, err
	}
	p.readings.root = clauseOf(e.root, false)
	return p.readings, nil
}

// ConvertLiterals lets a quoted literal such as "ON" or "21.5" also match the number that ingest makes of it, and reports whether
// the condition has one. Call it before the condition is shared.
func (c *Condition) ConvertLiterals() (converted bool) {
	for _, t := range c.Tests {
		in := &c.Inputs[t.Sensor]
		if t.Numeric || len(t.pattern.pieces) > 1 || in.Kind != InputSensor {
			continue
		}
		value, _ := telemetry.TextValue(in.Key, t.Text)
		if value.Kind == telemetry.KindText || value.Kind == telemetry.KindNull {
			continue
		}
		t.Converted = true
		t.Number = value.Float64()
		t.Boolean = value.Kind == telemetry.KindBool
		in.Number = true
		converted = true
	}
	return converted
}

var negations = map[string]string{"=": "!=", "!=": "=", "<": ">=", ">=": "<", ">": "<=", "<=": ">", "like": "not like"}

// clauseOf moves negations into the tests, by De Morgan's laws.
func clauseOf(n node, negated bool) (c clause) {
	var parts []node
	switch n := n.(type) {
	case not:
		return clauseOf(n.of, !negated)
	case *Test:
		if negated {
			n.Op = negations[n.Op]
		}
		c.test = n
	case allOf:
		parts, c.all = n, !negated
	case anyOf:
		parts, c.all = n, negated
	}
	for _, part := range parts {
		c.parts = append(c.parts, clauseOf(part, negated))
	}
	return c
}

// Holds returns the first test that makes the condition true, or nil if it is not true.
func (c *Condition) Holds(values []Latest) *Test { return c.root.holds(values) }

func (c *clause) holds(values []Latest) (first *Test) {
	if c.test != nil && c.test.holds(values) {
		return c.test
	}
	for i := range c.parts {
		switch t := c.parts[i].holds(values); {
		case (t == nil) == c.all:
			return t
		case first == nil, first.selects:
			first = t
		}
	}
	return first
}

// Orders reports whether the test is one of < <= > >=. These use the latest number even if a text such as "unavailable" has
// followed it.
func (t *Test) Orders() bool { return t.Op[0] == '<' || t.Op[0] == '>' }

func (t *Test) holds(values []Latest) bool {
	if t.Left != nil {
		return t.holdsComputed(values)
	}
	v := &values[t.Sensor]
	if t.Orders() {
		return v.HasNumber && (&comparison{op: t.Op}).holds(cmp.Compare(v.Number, t.Number), true)
	}
	var equal bool
	switch {
	case !v.HasNumber && !v.IsText:
		return false
	case t.Numeric, t.Converted && !v.IsText:
		equal = !v.IsText && v.Number == t.Number
	case t.pattern.pieces != nil:
		equal = v.IsText && t.pattern.fits(v.Text)
	default:
		equal = v.IsText && v.Text == t.Text
	}
	return equal == (t.Op == "=" || t.Op == "like")
}

// sensorPrefix marks a sensor whose name is reserved, or needs quotes.
const sensorPrefix = "sensors."

// deviceFields are not sensors unless they have sensorPrefix. Other fields, such as state and battery, are common sensor names.
var deviceFields = []string{"id", "group", "first_seen", "last_seen", "anomaly", "exists", "battery_trend", "battery_days", "signal_trend"}

// sensor reads the name of a sensor, and returns its position in Condition.Sensors.
func (p *parser) sensor() (int, error) {
	name, err := p.sensorName()
	return p.input(name, Input{Key: name}), err
}

func (p *parser) sensorName() (string, error) {
	t := p.token
	p.names = append(p.names, t)
	name, prefixed := strings.CutPrefix(t.text, sensorPrefix)
	_, notNumber := strconv.ParseFloat(t.text, 64)
	switch {
	case t.kind != tokenWord, notNumber == nil, t.text == "and", t.text == "or":
		return "", p.expected(`a sensor, such as temperature or sensors."flow rate"`)
	case slices.Contains(deviceFields, t.text), strings.HasPrefix(t.text, "attributes."), strings.HasPrefix(t.text, telemetry.FleetPrefix):
		return "", &Error{At: t.at + 1, Text: fmt.Sprintf("%s is not a reading: select devices with the rule's devices filter, or write sensors.%[1]s for a sensor of that name", t.text)}
	}
	if p.advance(); prefixed && name == "" && p.token.kind == tokenString {
		name = p.token.text
		p.advance()
	}
	if name == "" || len(name) > telemetry.NameBytesMax || strings.ContainsFunc(name, func(r rune) bool { return r < ' ' }) {
		return "", &Error{At: t.at + 1, Text: fmt.Sprintf("a sensor name has 1 to %d bytes and no control characters", telemetry.NameBytesMax)}
	}
	return name, nil
}

// sensorCondition is condition for readings.
func (p *parser) sensorCondition() (node, error) {
	sensor, err := p.sensor()
	if err != nil {
		return nil, err
	}
	return p.literalCondition(sensor)
}

// literalCondition reads the comparison of an input with one or more literals.
func (p *parser) literalCondition(sensor int) (node, error) {
	if p.word("in") {
		return p.sensorList(sensor)
	}
	op := p.token.text
	if p.token.kind == tokenString || negations[op] == "" {
		return nil, p.expected(`a comparison (= != < <= > >=), "like" or "in"`)
	}
	p.advance()
	return p.test(sensor, op)
}

func (p *parser) sensorList(sensor int) (node, error) {
	if !p.symbol("(") {
		return nil, p.expected(`"(" and a list of values`)
	}
	var list anyOf
	for more := true; more; more = p.symbol(",") {
		if len(list) == conditionsMax {
			return nil, &Error{At: p.token.at + 1, Text: fmt.Sprintf("a list can have at most %d values", conditionsMax)}
		}
		t, err := p.test(sensor, "=")
		if err != nil {
			return nil, err
		}
		list = append(list, t)
	}
	if !p.symbol(")") {
		return nil, p.expected(`"," or ")"`)
	}
	return list, nil
}

// test reads the literal of a comparison.
func (p *parser) test(sensor int, op string) (node, error) {
	t, literal := &Test{Sensor: sensor, Op: op, Numeric: true}, p.token
	number, err := strconv.ParseFloat(literal.text, 64)
	switch isWord := literal.kind == tokenWord; {
	case op == "like" && literal.kind != tokenString:
		return nil, p.expected(`a quoted pattern, such as "error*"`)
	case isWord && err == nil && !math.IsNaN(number) && !math.IsInf(number, 0):
		t.Number = number
	case t.Orders():
		return nil, p.expected("a number")
	case isWord && literal.text == "true":
		t.Number, t.Boolean = 1, true
	case isWord && literal.text == "false":
		t.Boolean = true
	case literal.kind == tokenString:
		if t.Numeric, t.Text = false, literal.text; op == "like" {
			t.pattern.pieces = strings.Split(t.Text, "*")
		}
	default:
		return nil, p.expected("a number, true, false or a quoted string")
	}
	p.advance()
	return p.addTest(t), nil
}
