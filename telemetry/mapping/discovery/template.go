package discovery

import (
	"errors"
	"fmt"
	"regexp"
	"slices"
	"strconv"
	"strings"
)

// expression is what a template makes of a payload, as far as a rule can: the value at a path, times scale
// plus offset.
type expression struct {
	named         bool // it has a value; else it is the number offset
	json          bool // the value is in value_json, else it is the whole payload
	path          []string
	scale, offset float64
}

// parseTemplate reads the forms that devices use, such as {{ value_json.a['b'][0] | float / 10 | round(1) }}.
// Rounding, conversions and defaults are left out, because readings are stored as they were measured.
func parseTemplate(text string) (e expression, err error) {
	defer func() {
		if err != nil {
			err = fmt.Errorf("template %s: %w", text, err)
		}
	}()
	inner, begins := strings.CutPrefix(strings.TrimSpace(text), "{{")
	inner, ends := strings.CutSuffix(inner, "}}")
	if !begins || !ends || strings.Contains(inner, "{{") {
		return e, errors.New("more than one expression")
	}
	p := templateParser{}
	for _, m := range tokens.FindAllStringSubmatch(strings.Trim(inner, "-"), -1) {
		p.tokens = append(p.tokens, m[1])
	}
	if e, err = p.sum(); err != nil {
		return e, err
	}
	if rest := p.peek(); rest != "" {
		return e, fmt.Errorf("unsupported syntax %s", rest)
	}
	if !e.named {
		return e, errors.New("no value is referenced")
	}
	return e, nil
}

var tokens = regexp.MustCompile(`\s*([A-Za-z_]\w*|\d+(?:\.\d+)?|'[^']*'|"[^"]*"|[^\s])`)

type templateParser struct{ tokens []string }

func (p *templateParser) peek() string {
	if len(p.tokens) == 0 {
		return ""
	}
	return p.tokens[0]
}

func (p *templateParser) next() string {
	t := p.peek()
	p.tokens = p.tokens[min(1, len(p.tokens)):]
	return t
}

// take takes t if it comes next.
func (p *templateParser) take(t string) bool {
	if p.peek() != t {
		return false
	}
	p.next()
	return true
}

func (p *templateParser) expect(t string) error {
	if !p.take(t) {
		return fmt.Errorf("unexpected %s, expected %s", p.peek(), t)
	}
	return nil
}

func (p *templateParser) sum() (expression, error) {
	a, err := p.product()
	for err == nil && (p.peek() == "+" || p.peek() == "-") {
		minus := p.next() == "-"
		var b expression
		if b, err = p.product(); err != nil {
			break
		}
		if minus {
			b.scale, b.offset = -b.scale, -b.offset
		}
		if a.named && b.named {
			return a, errors.New("adding two values is not supported")
		}
		if b.named {
			a, b = b, a
		}
		a.offset += b.offset
	}
	return a, err
}

func (p *templateParser) product() (expression, error) {
	a, err := p.filtered()
	for err == nil && (p.peek() == "*" || p.peek() == "/") {
		divide := p.next() == "/"
		var b expression
		if b, err = p.filtered(); err != nil {
			break
		}
		if b.named && !divide {
			a, b = b, a
		}
		if b.named || divide && b.offset == 0 {
			return a, errors.New("only scaling by a constant is supported")
		}
		by := b.offset
		if divide {
			by = 1 / by
		}
		a.scale, a.offset = a.scale*by, a.offset*by
	}
	return a, err
}

// harmless are filters and functions that change how a value is written, or what holds without one.
var harmless = []string{"float", "int", "round", "is_defined", "default", "string", "trim", "bool"}

func (p *templateParser) filtered() (expression, error) {
	e, err := p.primary()
	for err == nil && p.take("|") {
		if name := p.next(); !slices.Contains(harmless, name) {
			return e, fmt.Errorf("unsupported filter %s", name)
		}
		if p.take("(") {
			err = p.arguments()
		}
	}
	return e, err
}

// arguments passes over those of a harmless filter.
func (p *templateParser) arguments() error {
	for depth := 1; depth > 0; {
		switch p.next() {
		case "":
			return errors.New("missing )")
		case "(":
			depth++
		case ")":
			depth--
		}
	}
	return nil
}

func (p *templateParser) primary() (e expression, err error) {
	switch t := p.next(); {
	case t == "(":
		if e, err = p.sum(); err == nil {
			err = p.expect(")")
		}
		return e, err
	case t == "value":
		return expression{named: true, scale: 1}, nil
	case t == "value_json":
		e = expression{named: true, json: true, scale: 1}
		e.path, err = p.path()
		return e, err
	case slices.Contains(harmless, t) && p.take("("):
		if e, err = p.sum(); err == nil {
			err = p.arguments()
		}
		return e, err
	default:
		if e.offset, err = strconv.ParseFloat(t, 64); err != nil {
			return e, fmt.Errorf("unsupported syntax %s", t)
		}
		return e, nil
	}
}

// path reads .name, ['name'], [0] and .get('name').
func (p *templateParser) path() (path []string, err error) {
	for {
		var step string
		switch {
		case p.take("."):
			if step = p.next(); step == "get" && p.take("(") {
				step = p.next()
				err = p.arguments()
			}
		case p.take("["):
			step = p.next()
			err = p.expect("]")
		default:
			return path, nil
		}
		step = strings.Trim(step, `'"`)
		if err != nil || step == "" {
			return nil, errors.Join(err, errors.New("missing name"))
		}
		path = append(path, step)
	}
}
