package mapping

import (
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"
	_ "time/tzdata" // a machine or an image without time zones reads the same rules

	"github.com/goccy/go-yaml"
	"github.com/goccy/go-yaml/ast"
	"github.com/goccy/go-yaml/lexer"
	"github.com/goccy/go-yaml/parser"

	"github.com/sluice-iot/sluice/internal/lib/nearest"
	"github.com/sluice-iot/sluice/internal/lib/obs"
	"github.com/sluice-iot/sluice/internal/lib/yamldoc"
	"github.com/sluice-iot/sluice/telemetry"
	"github.com/sluice-iot/sluice/telemetry/transcode"
)

// TextBytesMax bounds the text of one mapping: each node keeps it in memory, and it travels as one entry of
// the meta group's log.
const TextBytesMax = 1 << 20

// parse reads the rules of one file. The error has a line for each mistake.
func parse(file, text string) ([]*rule, error) {
	rules, _, err := parseAll(file, text)
	return rules, err
}

// parseAll also reads the commands.
func parseAll(file, text string) (rules []*rule, commands []*command, err error) {
	if len(text) > TextBytesMax {
		return nil, nil, fmt.Errorf("the rules are %d bytes, the limit is %d: split them into several mappings", len(text), TextBytesMax)
	}
	tokens := lexer.Tokenize(text)
	if line, err := yamldoc.Check(tokens); err != nil {
		return nil, nil, fmt.Errorf("line %d: the document is %w", line, err)
	}
	f, err := parser.Parse(tokens, 0)
	if err != nil {
		return nil, nil, errors.New(obs.OneLine(yaml.FormatError(err, false, false)) + " (a string that begins with { needs quotes)")
	}
	p := reader{file: file}
	var body ast.Node
	for _, doc := range f.Docs {
		if doc.Body == nil || doc.Body.Type() == ast.CommentType {
			continue
		}
		if body != nil {
			p.wrong(doc.Body, "multiple YAML documents are not supported: remove the --- line")
		}
		body = doc.Body
	}
	if body == nil {
		return nil, nil, errors.New("no rules found: the document must contain a rules: list")
	}
	var items []ast.Node
	p.keys(body, "", map[string]func(ast.Node){
		"rules":          func(n ast.Node) { items = p.list(n) },
		"commands":       func(n ast.Node) { commands = p.commands(n) },
		descriptorSetKey: p.descriptorSet,
	})
	for _, item := range items {
		rules = append(rules, p.rule(item))
	}
	if len(rules)+len(commands) == 0 && len(p.errs) == 0 {
		p.wrong(body, "no rules found")
	}
	return rules, commands, errors.Join(p.errs...)
}

// reader turns YAML into rules and gathers what is wrong with them.
type reader struct {
	file string
	errs []error

	current *rule
	schema  *transcode.Schema // nil without a descriptor set
}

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

// keys hands the values of an object to those who know them.
func (p *reader) keys(n ast.Node, what string, known map[string]func(ast.Node)) {
	m, ok := n.(*ast.MappingNode)
	if !ok {
		p.wrong(n, "%sexpected an object with the keys: %s", what, strings.Join(sortedKeys(known), ", "))
		return
	}
	for _, pair := range m.Values {
		key := scalar(pair.Key)
		read := known[key]
		switch {
		case read == nil:
			p.wrong(pair.Key, "unknown key %s, did you mean %s?", key, nearest.Name(key, slices.Values(sortedKeys(known))))
		case pair.Value.Type() == ast.NullType:
			p.wrong(pair.Key, "%s has no value", key)
		default:
			read(pair.Value)
			if key == "history" || key == "encoded" || key == "largest" {
				p.current.hasUplinkKeys = true
			}
		}
	}
}

func sortedKeys[V any](m map[string]V) []string {
	keys := make([]string, 0, len(m))
	for k := range m {
		keys = append(keys, k)
	}
	slices.Sort(keys)
	return keys
}

// list is what a sequence holds; anything else is a list of one.
func (p *reader) list(n ast.Node) []ast.Node {
	if s, ok := n.(*ast.SequenceNode); ok {
		return s.Values
	}
	return []ast.Node{n}
}

// text is a value that is not a list or an object.
func (p *reader) text(n ast.Node) string {
	switch n := n.(type) {
	case *ast.MappingNode:
		if n.IsFlowStyle {
			p.wrong(n, "put quotes around a string that begins with {")
		} else {
			p.wrong(n, "expected a string, got an object")
		}
	case *ast.SequenceNode:
		p.wrong(n, "expected a string, got a list")
	case *ast.AnchorNode, *ast.AliasNode, *ast.TagNode:
		p.wrong(n, "anchors, aliases and tags are not supported: use a literal value")
	default:
		return scalar(n)
	}
	return ""
}

// scalar is a value as it is written, so that ON and 1.50 keep their spelling.
func scalar(n ast.Node) string {
	switch n := n.(type) {
	case *ast.StringNode:
		return n.Value
	case *ast.LiteralNode:
		return n.Value.Value
	}
	return n.GetToken().Value
}

func (p *reader) number(n ast.Node) float64 {
	s := p.text(n)
	f, err := strconv.ParseFloat(s, 64)
	if err != nil && s != "" {
		p.wrong(n, "%s is not a number", s)
	}
	return f
}

func (p *reader) flag(n ast.Node) bool {
	s := p.text(n)
	if s != "true" && s != "false" {
		p.wrong(n, "%s is neither true nor false", s)
	}
	return s == "true"
}

func (p *reader) paths(n ast.Node) (out []path) {
	for _, item := range p.list(n) {
		s := p.text(item)
		if s == "" {
			continue
		}
		one, err := parsePath(s)
		if err != nil {
			p.wrong(item, "%w", err)
		}
		out = append(out, one)
	}
	return out
}

func (p *reader) texts(n ast.Node, names []string) (out []text) {
	for _, item := range p.list(n) {
		out = append(out, p.template(item, names))
	}
	return out
}

func (p *reader) template(n ast.Node, names []string) text {
	t, err := parseText(p.text(n), names)
	if err != nil {
		p.wrong(n, "%w", err)
	}
	for _, piece := range t {
		if piece.value != nil {
			p.current.templated = append(p.current.templated, *piece.value)
		}
	}
	return t
}

// rule reads one rule. Names come first, because what they stand for is used by other keys.
func (p *reader) rule(n ast.Node) *rule {
	r := &rule{file: p.file, line: line(n), kind: kindJSON}
	p.current = r
	var later []func(names []string)
	with := func(read func(n ast.Node, names []string)) func(ast.Node) {
		return func(n ast.Node) { later = append(later, func(names []string) { read(n, names) }) }
	}
	names, each, topic := []string{partClient, partUser}, ast.Node(nil), false
	var message string
	p.keys(n, "rule: ", map[string]func(ast.Node){
		"topic": func(n ast.Node) {
			topic = true
			var err error
			if r.topic, err = parsePattern(p.text(n)); err != nil {
				p.wrong(n, "%w", err)
			}
		},
		"ignore":  func(n ast.Node) { r.ignore = p.flag(n) },
		"payload": func(n ast.Node) { r.kind = p.kind(n) },
		"message": func(n ast.Node) { message = p.text(n) },
		"list_by": func(n ast.Node) {
			for _, item := range p.list(n) {
				r.listBy = append(r.listBy, p.text(item))
			}
		},
		"name_by": func(n ast.Node) {
			for _, item := range p.list(n) {
				r.nameBy = append(r.nameBy, p.text(item))
			}
		},
		"series_by":      func(n ast.Node) { r.seriesBy = p.seriesBy(n) },
		"time":           func(n ast.Node) { r.time = p.paths(n) },
		"time_zone":      func(n ast.Node) { r.zone = p.zone(n) },
		"each":           func(n ast.Node) { each = n },
		"all":            func(n ast.Node) { r.all = p.paths(n) },
		"all_attributes": func(n ast.Node) { r.allAttributes = p.paths(n) },
		"history":        func(n ast.Node) { r.history = p.flag(n) },
		"encoded":        func(n ast.Node) { r.encoded = p.paths(n) },
		"skip":           func(n ast.Node) { r.skip = p.skip(n) },
		"leave_out":      func(n ast.Node) { r.leaveOut = p.leaveOut(n) },
		"quality":        func(n ast.Node) { r.quality = p.paths(n) },
		"quality_codes":  func(n ast.Node) { r.codes = p.qualityCodes(n) },
		"no_value":       func(n ast.Node) { r.noValue = p.literals(n) },
		"device":         with(func(n ast.Node, names []string) { r.device = p.texts(n, names) }),
		"sensor":         with(func(n ast.Node, names []string) { r.sensor = p.template(n, names) }),
		"values":         with(func(n ast.Node, names []string) { r.values = p.values(n, names) }),
		"attributes":     with(func(n ast.Node, names []string) { r.attributes = p.attributes(n, names) }),
	})
	if !topic {
		p.wrong(n, "a rule has no topic")
	}
	for _, l := range r.topic.levels {
		if l.name != "" {
			names = p.addName(n, names, l.name)
		}
	}
	if each != nil {
		r.each, names = p.each(each, names)
	}
	for _, read := range later {
		read(names)
	}
	p.binary(n, r, message)
	p.complete(n, r, names)
	return r
}

func (p *reader) addName(n ast.Node, names []string, name string) []string {
	if slices.Contains(names, name) {
		p.wrong(n, "duplicate placeholder {%s}", name)
	}
	return append(names, name)
}

// complete fills in what follows from the names, and finds what is missing.
func (p *reader) complete(n ast.Node, r *rule, names []string) {
	if r.ignore {
		return
	}
	if r.device == nil && slices.Contains(names, partDevice) {
		r.device = []text{{{part: slices.Index(names, partDevice)}}}
	}
	if r.sensor == nil && slices.Contains(names, partSensor) {
		r.sensor = text{{part: slices.Index(names, partSensor)}}
	}
	if decoders[r.kind] != nil {
		if r.sensor != nil || r.time != nil || r.zone != nil || r.each != nil || r.all != nil || r.leaveOut != nil || r.values != nil || r.attributes != nil || r.allAttributes != nil ||
			r.quality != nil || r.codes != nil || r.noValue != nil || r.hasUplinkKeys || r.skip != nil || r.seriesBy != nil {
			p.wrong(n, "payload: %s defines its own sensors and times: the rule can only set topic and device", r.kind)
		}
		return
	}
	if r.device == nil {
		p.wrong(n, "the rule has no device: use {device} as a topic level, or add device:")
	}
	if r.all == nil && r.values == nil && r.allAttributes == nil {
		r.all = []path{{}}
		if (r.kind == kindNumber || r.kind == kindText) && r.sensor == nil {
			p.wrong(n, "the rule has no sensor name: use {sensor} as a topic level, or add sensor:")
		}
	}
	if r.seriesBy != nil && r.all == nil {
		p.wrong(n, `series_by applies only to all: under values, put the field into the name, as in "{.serial}.power"`)
	}
}

func (p *reader) kind(n ast.Node) string {
	s := p.text(n)
	if known := Kinds(); !slices.Contains(known, s) {
		p.wrong(n, "payload: unknown format %s: use %s", s, strings.Join(known, ", "))
	}
	return s
}

func (p *reader) zone(n ast.Node) *time.Location {
	s := p.text(n)
	zone, err := time.LoadLocation(s)
	if err != nil || s == "" || s == "Local" {
		p.wrong(n, "time_zone: unknown zone %s: use a name like Europe/Berlin", s)
	}
	return zone
}

// each reads the path to the objects that become messages. A step in braces is any key and names it.
func (p *reader) each(n ast.Node, names []string) ([]step, []string) {
	s := p.text(n)
	if s == "" {
		return nil, names
	}
	var steps []step
	for _, one := range splitPath(s) {
		name, named := strings.CutPrefix(one, "{")
		switch {
		case one == "":
			p.wrong(n, "each: %s: empty field name", s)
		case one == "*":
			steps = append(steps, step{any: true, as: -1})
		case named && strings.HasSuffix(name, "}"):
			name = strings.TrimSuffix(name, "}")
			if err := checkName(name); err != nil {
				p.wrong(n, "each: %w", err)
			}
			steps = append(steps, step{any: true, as: len(names)})
			names = p.addName(n, names, name)
		default:
			steps = append(steps, step{key: one, as: -1})
		}
	}
	return steps, names
}

func (p *reader) leaveOut(n ast.Node) (out [][]string) {
	for _, item := range p.list(n) {
		if s := p.text(item); s != "" {
			out = append(out, splitPath(s))
		}
	}
	return out
}

// values reads sensor: path, or sensor: {path: ..., ...}.
func (p *reader) values(n ast.Node, names []string) (out []value) {
	m, ok := n.(*ast.MappingNode)
	if !ok {
		p.wrong(n, "values: expected a map of sensor names to paths")
		return nil
	}
	for _, pair := range m.Values {
		v := value{name: p.template(pair.Key, names)}
		more, ok := pair.Value.(*ast.MappingNode)
		if !ok {
			v.from = p.paths(pair.Value)
		} else {
			p.value(more, &v)
		}
		if v.from == nil {
			p.wrong(pair.Key, "%s has no path", scalar(pair.Key))
		}
		out = append(out, v)
	}
	return out
}

func (p *reader) value(n *ast.MappingNode, v *value) {
	change := func(set func(*linear, float64)) func(ast.Node) {
		return func(n ast.Node) {
			if v.scale == nil {
				v.scale = &linear{by: 1}
			}
			set(v.scale, p.number(n))
		}
	}
	p.keys(n, "", map[string]func(ast.Node){
		"path":     func(n ast.Node) { v.from = p.paths(n) },
		"largest":  func(n ast.Node) { v.from, v.largest = p.paths(n), true },
		"zero_if":  func(n ast.Node) { v.zeroIf = p.paths(n) },
		"unit":     func(n ast.Node) { v.unit = p.text(n) },
		"scale":    change(func(l *linear, f float64) { l.by = f }),
		"offset":   change(func(l *linear, f float64) { l.plus = f }),
		"quality":  func(n ast.Node) { v.quality = p.paths(n) },
		"no_value": func(n ast.Node) { v.noValue = p.literals(n) },
		"words":    func(n ast.Node) { v.words = p.words(n) },
	})
	if v.zeroIf != nil && (!v.largest || slices.ContainsFunc(v.zeroIf, func(p path) bool { return p.whole })) {
		p.wrong(n, "zero_if applies only to largest, and takes no path that starts with $")
	}
}

// words reads the table of what texts mean.
func (p *reader) words(n ast.Node) map[string]telemetry.Value {
	m, ok := n.(*ast.MappingNode)
	if !ok {
		p.wrong(n, "words: expected a map of words to numbers, such as {open: 1, closed: 0}")
		return nil
	}
	out := map[string]telemetry.Value{}
	for _, pair := range m.Values {
		means := p.text(pair.Value)
		v, _ := telemetry.TextValue("", means)
		if v.Kind == telemetry.KindNull || v.Kind == telemetry.KindText {
			p.wrong(pair.Value, "words: %s is not a number or a boolean", means)
		}
		out[strings.ToLower(scalar(pair.Key))] = v
	}
	return out
}

func (p *reader) attributes(n ast.Node, names []string) (out []attribute) {
	m, ok := n.(*ast.MappingNode)
	if !ok {
		p.wrong(n, "attributes: expected a map of names to strings")
		return nil
	}
	for _, pair := range m.Values {
		out = append(out, attribute{name: p.template(pair.Key, names), from: p.texts(pair.Value, names)})
	}
	return out
}
