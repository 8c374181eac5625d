package config

import (
	"encoding"
	"errors"
	"fmt"
	"maps"
	"math"
	"reflect"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"github.com/goccy/go-yaml/ast"

	"github.com/sluice-iot/sluice/internal/lib/nearest"
	"github.com/sluice-iot/sluice/internal/lib/yamldoc"
)

// expansionsMax bounds the work of aliases that refer to aliases.
const expansionsMax = 300_000

const quoteHint = "put a value with special characters in single quotes"

// decoder writes documents over a struct. Unlike the library's, it continues after an error, records the line of each
// setting and keeps the text of scalars, so that the password 0123 stays as written.
type decoder struct {
	report
	file       string
	anchors    []*ast.AnchorNode
	expansions int
}

func (d *decoder) document(s Source, into any) error {
	if len(s.Text) > BytesMax {
		return fmt.Errorf("%s: larger than the limit of %d KiB", s.Name, BytesMax>>10)
	}
	body, err := yamldoc.Parse(s.Name, s.Text)
	if body == nil {
		return err
	}
	d.file, d.anchors = s.Name, nil
	for _, n := range ast.Filter(ast.AnchorType, body) {
		d.anchors = append(d.anchors, n.(*ast.AnchorNode))
	}
	d.locate("", body)
	d.value("", body, reflect.ValueOf(into).Elem())
	if d.expansions > expansionsMax {
		return fmt.Errorf("%s: aliases expand to more than %d values", s.Name, expansionsMax)
	}
	return nil
}

func line(n ast.Node) int { return n.GetToken().Position.Line }

func (d *decoder) locate(path string, n ast.Node) {
	d.origins[path] = origin{file: d.file, line: line(n)}
}

// resolve follows anchors, aliases and standard tags. It returns nil after an error.
func (d *decoder) resolve(path string, n ast.Node) ast.Node {
	for d.expansions++; d.expansions <= expansionsMax; d.expansions++ {
		switch t := n.(type) {
		case *ast.AnchorNode:
			n = t.Value
		case *ast.TagNode:
			if !slices.Contains([]string{"!!str", "!!int", "!!float", "!!bool", "!!map", "!!seq"}, t.Start.Value) {
				d.add(path, "a leading ! starts a YAML tag: "+quoteHint)
				return nil
			}
			n = t.Value
		case *ast.AliasNode:
			if n = d.anchor(t); n == nil {
				d.add(path, "a leading * refers to an anchor, but none has this name: "+quoteHint)
			}
		default:
			return n
		}
	}
	return nil
}

// anchor returns the latest anchor of that name up to the line of the alias, or nil.
func (d *decoder) anchor(alias *ast.AliasNode) ast.Node {
	for _, a := range slices.Backward(d.anchors) {
		if a.Name.GetToken().Value == alias.Value.GetToken().Value && line(a) <= line(alias) {
			return a
		}
	}
	return nil
}

// value decodes n into v. Sections and maps merge by key, and lists are replaced.
func (d *decoder) value(path string, n ast.Node, v reflect.Value) {
	if n = d.resolve(path, n); n == nil {
		return
	}
	for ; v.Kind() == reflect.Pointer; v = v.Elem() {
		if v.IsNil() {
			v.Set(reflect.New(v.Type().Elem()))
		}
	}
	_, textual := v.Addr().Interface().(encoding.TextUnmarshaler)
	switch kind := v.Kind(); {
	case textual || kind != reflect.Struct && kind != reflect.Map && kind != reflect.Slice:
		d.scalar(path, n, v)
	case n.Type() == ast.NullType: // a section whose lines are all commented out
	case kind == reflect.Struct:
		d.section(path, n, v)
	case kind == reflect.Map:
		d.dictionary(path, n, v)
	default:
		d.list(path, n, v)
	}
}

// pairs returns the entries of a mapping, including those merged with <<.
func (d *decoder) pairs(path string, n ast.Node, depth int) map[string]*ast.MappingValueNode {
	m, ok := n.(*ast.MappingNode)
	if !ok || depth > yamldoc.DepthMax {
		d.add(path, `expected "key: value" entries, with a space after the colon`)
		return nil
	}
	own, all := map[string]*ast.MappingValueNode{}, map[string]*ast.MappingValueNode{}
	for _, pair := range m.Values {
		d.expansions++
		key := pair.Key.GetToken().Value
		switch {
		case pair.Key.IsMergeKey():
			for _, item := range slices.Backward(items(pair.Value)) {
				if item = d.resolve(path, item); item != nil {
					maps.Copy(all, d.pairs(path, item, depth+1))
				}
			}
		case m.IsFlowStyle && pair.Value.Type() == ast.NullType:
			d.addAt(origin{file: d.file, line: line(pair.Key)}, path, "a key has no value: put a space after its colon, or "+quoteHint)
		case own[key] != nil:
			d.locate(join(path, key), pair.Key)
			d.add(join(path, key), fmt.Sprintf("duplicate key, first set in line %d", line(own[key].Key)))
		default:
			own[key] = pair
		}
	}
	maps.Copy(all, own)
	return all
}

// items returns the elements of a sequence. Any other node is a list of one.
func items(n ast.Node) []ast.Node {
	if s, ok := n.(*ast.SequenceNode); ok {
		return s.Values
	}
	return []ast.Node{n}
}

var plainKey = regexp.MustCompile(`^[\w. -]{1,40}$`)

func (d *decoder) section(path string, n ast.Node, v reflect.Value) {
	known := fields(v)
	for key, pair := range d.pairs(path, n, 0) {
		at := origin{file: d.file, line: line(pair.Key)}
		switch field, ok := known[key]; {
		case ok:
			d.origins[join(path, key)] = at
			d.value(join(path, key), pair.Value, field)
		case path == "" && strings.HasPrefix(key, "x-"): // holds anchors, as in Compose files
		case !plainKey.MatchString(key):
			d.addAt(at, path, "unknown key, possibly part of the preceding value: "+quoteHint)
		default:
			d.addAt(at, join(path, key), "unknown key"+suggest(key, known))
		}
	}
}

// suggest names the section to which a wrongly indented key belongs, or else the nearest key.
func suggest(key string, known map[string]reflect.Value) string {
	for _, name := range slices.Sorted(maps.Keys(known)) {
		if known[name].Kind() == reflect.Struct && fields(known[name])[strings.TrimPrefix(key, name+".")].IsValid() {
			return ": indent it below " + name
		}
	}
	return ", did you mean " + nearest.Name(strings.ToLower(key), maps.Keys(known)) + "?"
}

// fields returns the settings of a struct by key.
func fields(v reflect.Value) map[string]reflect.Value {
	known := map[string]reflect.Value{}
	for i := range v.NumField() {
		switch name, option, _ := strings.Cut(v.Type().Field(i).Tag.Get("yaml"), ","); {
		case option == "inline":
			maps.Copy(known, fields(v.Field(i)))
		case name != "" && name != "-":
			known[name] = v.Field(i)
		}
	}
	return known
}

func (d *decoder) dictionary(path string, n ast.Node, v reflect.Value) {
	if v.IsNil() {
		v.Set(reflect.MakeMap(v.Type()))
	}
	for name, pair := range d.pairs(path, n, 0) {
		key, value := reflect.New(v.Type().Key()).Elem(), reflect.New(v.Type().Elem()).Elem()
		d.locate(join(path, name), pair.Key)
		d.scalar(join(path, name), pair.Key, key)
		d.value(join(path, name), pair.Value, value)
		v.SetMapIndex(key, value)
	}
}

func (d *decoder) list(path string, n ast.Node, v reflect.Value) {
	if v.Len() > 0 {
		maps.DeleteFunc(d.origins, func(other string, _ origin) bool { return strings.HasPrefix(other, path+"[") })
	}
	elements := items(n)
	v.Set(reflect.MakeSlice(v.Type(), len(elements), len(elements)))
	for i, element := range elements {
		path := fmt.Sprintf("%s[%d]", path, i)
		d.locate(path, element)
		d.value(path, element, v.Index(i))
	}
}

func (d *decoder) scalar(path string, n ast.Node, v reflect.Value) {
	at := d.origins[path]
	switch n := n.(type) {
	case *ast.NullNode:
		d.add(path, "has no value: remove the key, or "+quoteHint)
		return
	case *ast.LiteralNode:
		at.text = n.Value.Value
	case ast.ScalarNode:
		at.text = n.GetToken().Value
	default:
		d.add(path, "expected a single value: "+quoteHint)
		return
	}
	d.origins[path] = at
	if err := set(v, at.text); err != nil {
		d.add(path, err.Error())
	}
}

func set(v reflect.Value, text string) error {
	if u, ok := v.Addr().Interface().(encoding.TextUnmarshaler); ok {
		return u.UnmarshalText([]byte(text))
	}
	switch {
	case v.Kind() == reflect.String:
		v.SetString(text)
	case v.Kind() == reflect.Bool:
		i := slices.Index([]string{"false", "true", "no", "yes", "off", "on"}, strings.ToLower(text))
		if i < 0 {
			return fmt.Errorf("%q is neither true nor false", text)
		}
		v.SetBool(i%2 == 1)
	case v.CanFloat():
		x, err := strconv.ParseFloat(text, 64)
		if err != nil || math.IsNaN(x) || math.IsInf(x, 0) {
			return fmt.Errorf("%q is not a number such as 0.5", text)
		}
		v.SetFloat(x)
	default:
		return setInteger(v, text)
	}
	return nil
}

// setInteger reads leading zeros as decimal, because register tables print addresses such as 0010.
func setInteger(v reflect.Value, text string) error {
	base := 10
	if strings.ContainsAny(text, "xXob") {
		base = 0
	}
	n, err := strconv.ParseInt(strings.ReplaceAll(text, "_", ""), base, 64)
	switch {
	case errors.Is(err, strconv.ErrSyntax):
		return fmt.Errorf("%q is not a whole number", text)
	case err == nil && v.CanInt() && !v.OverflowInt(n):
		v.SetInt(n)
	case err == nil && v.CanUint() && n >= 0 && !v.OverflowUint(uint64(n)):
		v.SetUint(uint64(n))
	default:
		return fmt.Errorf("%s is out of range", text)
	}
	return nil
}
