package node

import (
	"bytes"
	"errors"
	"fmt"
	"reflect"
	"regexp"
	"slices"
	"strings"
	"time"

	"github.com/goccy/go-yaml"
	"github.com/goccy/go-yaml/ast"
	"github.com/goccy/go-yaml/parser"

	"github.com/sluice-iot/sluice/internal/lib/duration"
	"github.com/sluice-iot/sluice/internal/lib/obs"
)

// decodeFile reads the text of a configuration file over the values of cfg. What
// the file does not name keeps its value, also where it names nothing at all.
func decodeFile(cfg *Config, text []byte) error {
	file, err := parser.ParseBytes(text, 0)
	if err != nil {
		return yamlError(err, text)
	}
	if err := checkFile(file); err != nil {
		return err
	}
	if !slices.ContainsFunc(file.Docs, hasContent) { // the decoder would clear cfg
		return nil
	}
	if err := yaml.NewDecoder(bytes.NewReader(text), yaml.Strict(), yaml.CustomUnmarshaler(decodeTime)).Decode(cfg); err != nil {
		return yamlError(err, text)
	}
	return nil
}

func decodeTime(d *time.Duration, b []byte) error {
	var text string
	err := yaml.Unmarshal(b, &text)
	if err == nil {
		*d, err = duration.Parse(text)
	}
	return err
}

// hasContent reports whether a document holds more than comments.
func hasContent(doc *ast.DocumentNode) bool {
	return doc.Body != nil && doc.Body.Type() != ast.NullType && doc.Body.Type() != ast.CommentType
}

func yamlError(err error, file []byte) error {
	text := unknownField.ReplaceAllStringFunc(yaml.FormatError(err, false, false), func(s string) string {
		name := unknownField.FindStringSubmatch(s)[1]
		if regexp.MustCompile(`(^|[^\w.-])["']?`+regexp.QuoteMeta(name)+`["']?\s*:`).Match(file) && !oddName.MatchString(name) {
			return s
		}
		return "unknown field, possibly part of the preceding value: put that value in quotes"
	})
	text = oddMap.ReplaceAllString(text, "this value is read as a map: put quotes around values that contain a colon, including each address in a list")
	return errors.New(obs.OneLine(text))
}

// oddMap is an address in a list within braces: {seeds: [10.0.0.1:7401]}.
var oddMap = regexp.MustCompile(`cannot unmarshal map\[.*\{\} into .* of type string`)

// A field with an odd name, or without a colon, is what follows a comma in a URL or password
// without quotes.
var (
	unknownField = regexp.MustCompile(`unknown field "([^"]*)"`)
	oddName      = regexp.MustCompile(`[^\w.-]`)
)

// checkFile refuses what the decoder would pass over: a second document, and a
// fraction where a whole number belongs (it cuts it off). For other values that do
// not fit it has better words.
func checkFile(file *ast.File) error {
	bodies := 0
	for _, doc := range file.Docs {
		if !hasContent(doc) {
			continue
		}
		if bodies++; bodies > 1 {
			return fmt.Errorf("%s a second document begins: the configuration must be a single YAML document, remove the --- line", place(doc.Body))
		}
	}
	c := valueChecker{values: valuesOf(&Config{})}
	for _, doc := range file.Docs {
		ast.Walk(&c, doc)
	}
	return c.err
}

// valueChecker visits the values of a file and keeps the first that does not fit
// the type of its key.
type valueChecker struct {
	values map[string]setting // of a configuration to try them on
	err    error
}

func (c *valueChecker) Visit(n ast.Node) ast.Visitor {
	if c.err != nil {
		return nil
	}
	pair, ok := n.(*ast.MappingValueNode)
	if !ok {
		return c
	}
	s, ok := pair.Value.(ast.ScalarNode)
	if !ok || s.Type() == ast.NullType {
		return c
	}
	key := strings.TrimPrefix(s.GetPath(), "$.")
	v, ok := c.values[key]
	if !ok {
		return c
	}
	if s.Type() == ast.IntegerType && v.Kind() != reflect.Bool && v.Kind() != reflect.Pointer && v.Type() != reflect.TypeFor[time.Duration]() {
		return c // in any notation of YAML
	}
	if err := setValue(v.Value, s.GetToken().Value); err != nil {
		c.err = fmt.Errorf("%s %s: %w", place(s), key, err)
	}
	return c
}

// place is where a node stands, the way the decoder writes it.
func place(n ast.Node) string {
	p := n.GetToken().Position
	return fmt.Sprintf("[%d:%d]", p.Line, p.Column)
}
