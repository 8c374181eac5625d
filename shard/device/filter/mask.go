package filter

import (
	"slices"
	"strings"
	"time"
)

// Masked replaces the texts that Mask removes.
const Masked = "hidden"

// literal is a quoted ID, group or attribute value in an expression.
type literal struct {
	text       string
	start, end int    // bytes, with the quotes
	selector   string // selects the devices that have the text
}

var escaper = strings.NewReplacer(`\`, `\\`, `"`, `\"`)

// Quote returns a text as a string literal of an expression.
func Quote(text string) string { return `"` + escaper.Replace(text) + `"` }

// noteLiteral records the current token if it is a text with which an ID or attribute is compared.
func (p *parser) noteLiteral(f field, operator string) {
	if p.token.kind != tokenString || f.kind != fieldID && f.kind != fieldAttribute {
		return
	}
	name := "id"
	if f.kind == fieldAttribute {
		name = "attributes." + Quote(f.key)
	}
	selector := name + " " + operator + " " + Quote(p.token.text)
	p.literals = append(p.literals, literal{text: p.token.text, start: p.token.at, end: p.at, selector: selector})
}

// Mask replaces the IDs, groups and attribute values that a set of devices lacks, and returns them. The new expression selects the
// same devices of that set. selects reports whether a selector matches any device of the set.
func Mask(text string, selects func(selector string) bool) (masked string, removed []string, err error) {
	p := parser{lexer: lexer{text: text}, now: time.Unix(0, 0)}
	if _, err := p.parse(); err != nil {
		return "", nil, err
	}
	for _, l := range slices.Backward(p.literals) {
		if !selects(l.selector) {
			text = text[:l.start] + Quote(Masked) + text[l.end:]
			removed = append(removed, l.text)
		}
	}
	return text, removed, nil
}

// NeedsMasked reports whether an expression can select only devices that have a text which Mask has removed.
func (e *Expression) NeedsMasked() bool { return needsMasked(e.root) }

func needsMasked(n node) bool {
	switch n := n.(type) {
	case allOf:
		return slices.ContainsFunc(n, needsMasked)
	case anyOf:
		return !slices.ContainsFunc(n, func(part node) bool { return !needsMasked(part) })
	case *comparison:
		return n.op == "=" && !slices.ContainsFunc(n.values, func(v value) bool { return v.text != Masked })
	case *like:
		return slices.Equal(n.pieces, []string{Masked})
	}
	return false
}
