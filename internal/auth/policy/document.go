package policy

import (
	"errors"
	"fmt"
	"maps"
	"net/netip"
	"slices"
	"strings"

	"github.com/goccy/go-yaml"
	"github.com/goccy/go-yaml/ast"
	"github.com/goccy/go-yaml/lexer"
	"github.com/goccy/go-yaml/parser"

	"github.com/sluice-iot/sluice/internal/auth"
	"github.com/sluice-iot/sluice/internal/lib/nearest"
	"github.com/sluice-iot/sluice/internal/lib/obs"
	"github.com/sluice-iot/sluice/internal/lib/yamldoc"
)

// TextBytesMax bounds one document.
const TextBytesMax = 64 << 10

const rulesMax = 1000 // of one document: each is looked at when a client connects

type document struct {
	dry   bool // decides nothing, and tells what it would refuse
	auto  bool // dry only until another document is in force
	rules []*rule

	withoutOwnTopics bool // and false
}

// rule is one of a document.
type rule struct {
	document        string
	line            int
	dry, deny       bool
	interim         bool  // it ends when the dry runs are enforced
	actions         uint8 // bits by auth.Action
	who             []condition
	clients, topics []string
}

// condition is what a variable must be: one of some texts, or an address in one of some networks.
type condition struct {
	name     string
	values   []string
	networks []netip.Prefix
	literal  map[string]bool // of values, if there are many and none has a wildcard
}

func bits(actions ...auth.Action) (all uint8) {
	for _, a := range actions {
		all |= 1 << a
	}
	return all
}

// words are the actions as documents name them.
var words = map[string]uint8{
	"connect":        bits(auth.Connect),
	"publish":        bits(auth.Publish),
	"retain":         bits(auth.Retain),
	"subscribe":      bits(auth.Subscribe, auth.Receive),
	"receive":        bits(auth.Receive),
	"subscribe_only": bits(auth.Subscribe),
	"store":          bits(auth.Store),
}

// reader turns YAML into rules and gathers what is wrong with them.
type reader struct{ errs []error }

func (p *reader) wrong(n ast.Node, format string, args ...any) {
	p.errs = append(p.errs, fmt.Errorf("line %d: "+format, append([]any{line(n)}, args...)...))
}

// line is where a node begins. That of a mapping is its first key.
func line(n ast.Node) int {
	if m, ok := n.(*ast.MappingNode); ok && len(m.Values) > 0 {
		n = m.Values[0].Key
	}
	return n.GetToken().Position.Line
}

// parse reads a document. The error has a line for each mistake; what could be read is there all the same.
func parse(name, text string) (d document, err error) {
	if len(text) > TextBytesMax {
		return d, fmt.Errorf("the document is %d bytes, the limit is %d: split it", len(text), TextBytesMax)
	}
	if line := tooDeep(text); line > 0 {
		return d, fmt.Errorf("line %d: the document is nested too deeply", line)
	}
	tokens := lexer.Tokenize(text)
	if line, err := yamldoc.Check(tokens); err != nil {
		return d, fmt.Errorf("line %d: the document is %w", line, err)
	}
	f, err := parser.Parse(tokens, 0)
	if err != nil {
		return d, errors.New(obs.OneLine(yaml.FormatError(err, false, false)) + " (a string that begins with *, { or # needs quotes)")
	}
	var bodies []ast.Node
	for _, doc := range f.Docs {
		if doc.Body != nil && doc.Body.Type() != ast.CommentType {
			bodies = append(bodies, doc.Body)
		}
	}
	if len(bodies) != 1 {
		return d, fmt.Errorf("found %d YAML documents, want one that begins with \"rules:\" or \"dry_run:\"", len(bodies))
	}
	p := &reader{}
	p.keys(bodies[0], map[string]func(ast.Node){
		"dry_run": func(n ast.Node) {
			if s, ok := n.(*ast.StringNode); ok && s.Value == "auto" {
				d.dry, d.auto = true, true
				return
			}
			b, ok := n.(*ast.BoolNode)
			if !ok {
				p.wrong(n, "dry_run must be true, false or auto")
				return
			}
			d.dry = b.Value
		},
		"own_topics": func(n ast.Node) {
			b, ok := n.(*ast.BoolNode)
			if !ok {
				p.wrong(n, "own_topics must be true or false")
				return
			}
			d.withoutOwnTopics = !b.Value
		},
		"rules": func(n ast.Node) {
			list, ok := n.(*ast.SequenceNode)
			if !ok {
				p.wrong(n, "rules must be a list: begin each with -")
				return
			}
			for _, item := range list.Values {
				d.rules = append(d.rules, p.rule(item))
			}
		},
	})
	if len(d.rules) > rulesMax {
		p.wrong(bodies[0], "found %d rules, the limit is %d: use variables to combine similar rules", len(d.rules), rulesMax)
	}
	for _, r := range d.rules {
		r.document, r.dry = name, d.dry
	}
	return d, errors.Join(p.errs...)
}

// tooDeep is the line where brackets, or dashes, are nested deeper than any rule; 0: nowhere. The time of the parser
// grows with the square of the depth.
func tooDeep(text string) int {
	const depthMax = 50
	depth, number := 0, 0
	for line := range strings.Lines(text) {
		number++
		depth += strings.Count(line, "[") + strings.Count(line, "{") - strings.Count(line, "]") - strings.Count(line, "}")
		if max(depth, strings.Count(line, "["), strings.Count(line, "{"), strings.Count(line, "- "), strings.Count(line, "? ")) > depthMax {
			return number
		}
	}
	return 0
}

// keys hands the values of an object to those who know them.
func (p *reader) keys(n ast.Node, known map[string]func(ast.Node)) {
	p.each(n, slices.Sorted(maps.Keys(known)), func(key string, at, value ast.Node) {
		if read := known[key]; read != nil {
			read(value)
		} else {
			p.wrong(at, "unknown field %s, the closest match is %s", key, nearest.Name(key, maps.Keys(known)))
		}
	})
}

func (p *reader) each(n ast.Node, want []string, do func(key string, at, value ast.Node)) {
	m, ok := n.(*ast.MappingNode)
	if !ok {
		p.wrong(n, "want a mapping with these fields: %s", strings.Join(want, ", "))
		return
	}
	for _, pair := range m.Values {
		key := p.text(pair.Key)
		if pair.Value.Type() == ast.NullType {
			p.wrong(pair.Key, "%s has no value", key)
		} else {
			do(key, pair.Key, pair.Value)
		}
	}
}

// text is a value that is no list and no object.
func (p *reader) text(n ast.Node) string {
	switch v := n.(type) {
	case *ast.StringNode:
		return v.Value
	case *ast.LiteralNode:
		return v.Value.Value
	case ast.ScalarNode:
		return v.GetToken().Value
	}
	p.wrong(n, "want a string")
	return ""
}

// texts are those of a list, or of one alone. check may be nil.
func (p *reader) texts(n ast.Node, check func(string) error) (out []string) {
	items := []ast.Node{n}
	if list, ok := n.(*ast.SequenceNode); ok {
		items = list.Values
	}
	if len(items) == 0 {
		p.wrong(n, "the list is empty")
	}
	for _, item := range items {
		text := p.text(item)
		if check != nil {
			if err := check(text); err != nil {
				p.wrong(item, "%w", err)
			}
		}
		out = append(out, text)
	}
	return out
}

func (p *reader) rule(n ast.Node) *rule {
	r, effects := &rule{}, 0
	actions := func(deny bool) func(ast.Node) {
		return func(n ast.Node) {
			effects++
			r.deny = deny
			p.texts(n, func(word string) error {
				if words[word] == 0 {
					return fmt.Errorf("unknown action %s, the closest match is %s", word, nearest.Name(word, maps.Keys(words)))
				}
				r.actions |= words[word]
				return nil
			})
		}
	}
	before := len(p.errs)
	p.keys(n, map[string]func(ast.Node){
		"allow": actions(false), "deny": actions(true),
		"for":     func(n ast.Node) { r.who = p.conditions(n) },
		"topics":  func(n ast.Node) { r.topics = p.texts(n, checkTopic) },
		"clients": func(n ast.Node) { r.clients = p.texts(n, checkVariables) },
	})
	if len(p.errs) > before {
		return r
	}
	connect, others := r.actions&bits(auth.Connect) != 0, r.actions&^bits(auth.Connect) != 0
	switch {
	case effects != 1:
		p.wrong(n, "a rule must have either allow or deny, with a list of actions")
	case connect != (r.clients != nil):
		p.wrong(n, "connect and clients must be used together: clients lists the client ids, or * for any")
	case others != (r.topics != nil):
		p.wrong(n, "topics must be used together with publish, retain, subscribe or receive")
	}
	r.line = line(n)
	return r
}

func (p *reader) conditions(n ast.Node) (out []condition) {
	p.each(n, variables, func(key string, at, value ast.Node) {
		c := condition{name: key}
		if err := checkVariable(key); err != nil {
			p.wrong(at, "%w", err)
			return
		}
		c.values = p.texts(value, func(text string) error {
			if key != "address" {
				return nil
			}
			network, err := parseNetwork(text)
			c.networks = append(c.networks, network)
			return err
		})
		c.literal = literalSet(c.values)
		out = append(out, c)
	})
	return out
}

// literalSet returns nil unless a lookup is faster than matching each value.
func literalSet(values []string) map[string]bool {
	const valuesMin = 8
	if len(values) < valuesMin || slices.ContainsFunc(values, func(v string) bool { return strings.ContainsAny(v, "*?") }) {
		return nil
	}
	set := make(map[string]bool, len(values))
	for _, v := range values {
		set[v] = true
	}
	return set
}

func parseNetwork(text string) (netip.Prefix, error) {
	if a, err := netip.ParseAddr(text); err == nil {
		return a.Prefix(a.BitLen())
	}
	n, err := netip.ParsePrefix(text)
	if err != nil {
		return n, fmt.Errorf("invalid address %q: use the form 10.1.2.3 or 10.1.0.0/16", text)
	}
	return n.Masked(), nil
}

// fleet begins the names of the attributes that operators alone set.
const fleet = "fleet."

var variables = []string{"address", "client", "device", "identity", fleet + "NAME"}

func checkVariable(name string) error {
	if slices.Contains(variables[:4], name) || len(name) > len(fleet) && strings.HasPrefix(name, fleet) {
		return nil
	}
	if rest, ok := strings.CutPrefix(name, "attributes."); ok {
		return fmt.Errorf("%s: devices can change this attribute themselves; use %s%s, which only operators can set", name, fleet, rest)
	}
	return fmt.Errorf("unknown variable %s: use %s", name, strings.Join(variables, ", "))
}

func checkVariables(pattern string) error {
	_, err := replace(pattern, func(name string) (string, error) { return "", checkVariable(name) })
	if err == nil && (pattern == "" || len(pattern) > patternBytesMax) {
		err = fmt.Errorf("invalid client id %q: must be 1 to %d bytes", pattern, patternBytesMax)
	}
	return err
}

// String is the rule as an operator knows it.
func (r *rule) String() string {
	if r.line == 0 {
		return r.document
	}
	return fmt.Sprintf("%s, line %d", r.document, r.line)
}
