package yamljson

import (
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"go.yaml.in/yaml/v3"

	"github.com/sluice-iot/sluice/internal/lib/yamldoc"
)

// aliasNodesMax bounds the values that aliases add to a file, since they multiply.
const aliasNodesMax = 1_000_000

// listLinesMax is the index from which a list omits consecutive line numbers, which would double the size of a large group.
const listLinesMax = 1000

var syntaxError = regexp.MustCompile(`^(?:yaml: )?(?:line (\d+): )?(.*)`)

// Reader reads the documents of one file.
type Reader struct {
	// Lines has the lines of the current document's values, by paths such as spec.panels.0.title.
	Lines map[string]int

	name, text string
	documents  *yaml.Decoder
	aliased    int
	aliases    []*yaml.Node // being expanded
}

// NewReader returns a reader whose errors begin with the name.
func NewReader(name, text string) *Reader {
	return &Reader{name: name, text: text, documents: yaml.NewDecoder(strings.NewReader(text))}
}

// ErrorAt returns an error in the form NAME:LINE: cause.
func (r *Reader) ErrorAt(line int, format string, args ...any) error {
	return fmt.Errorf("%s:%d: %s", r.name, line, fmt.Sprintf(format, args...))
}

// Next returns the root of the next document that is not empty, or nil at the end. No document follows an error.
func (r *Reader) Next() (*yaml.Node, error) {
	for {
		var document yaml.Node
		if err := r.documents.Decode(&document); errors.Is(err, io.EOF) {
			return nil, nil
		} else if err != nil {
			// This parser names the line where the enclosing block begins, and yamldoc the line of the mistake.
			m := syntaxError.FindStringSubmatch(err.Error())
			err = fmt.Errorf("%s:%s: invalid YAML: %s", r.name, cmp.Or(m[1], "1"), m[2])
			return nil, cmp.Or(yamldoc.SyntaxError(r.name, r.text), err)
		}
		if root := document.Content[0]; root.Tag != "!!null" {
			r.Lines = map[string]int{}
			return root, nil
		}
	}
}

// Value converts a node at a path to JSON. Only JSON's own numbers are numbers, so that the device 007 keeps its ID.
func (r *Reader) Value(n *yaml.Node, path string) (_ any, err error) {
	if len(r.aliases) > 0 {
		r.aliased += 1 + len(n.Value)/16
	}
	switch {
	case r.aliased > aliasNodesMax || slices.Contains(r.aliases, n) || strings.Count(path, ".") > yamldoc.DepthMax:
		return nil, r.ErrorAt(n.Line, "too many aliases or levels of nesting")
	case n.Kind == yaml.AliasNode:
		r.aliases = append(r.aliases, n)
		defer func() { r.aliases = r.aliases[:len(r.aliases)-1] }()
		return r.Value(n.Alias, path)
	case !strings.HasPrefix(n.Tag, "!!"):
		return nil, r.ErrorAt(n.Line, "YAML tags are not supported: put a value that begins with ! in quotes")
	case n.Kind == yaml.MappingNode:
		return r.object(n, path)
	case n.Kind == yaml.SequenceNode:
		list := make([]any, len(n.Content))
		for i := 0; i < len(list) && err == nil; i++ {
			at := path + "." + strconv.Itoa(i)
			if i < listLinesMax || n.Content[i].Line != n.Content[i-1].Line+1 {
				r.Lines[at] = n.Content[i].Line
			}
			list[i], err = r.Value(n.Content[i], at)
		}
		return list, err
	case n.Tag == "!!null":
		return nil, nil
	case n.Tag == "!!bool":
		return strings.EqualFold(n.Value, "true"), nil
	case (n.Tag == "!!int" || n.Tag == "!!float") && json.Valid([]byte(n.Value)):
		return json.Number(n.Value), nil
	}
	return n.Value, nil
}

func (r *Reader) object(n *yaml.Node, path string) (map[string]any, error) {
	object, own := map[string]any{}, map[string]bool{}
	for pair := range slices.Chunk(n.Content, 2) {
		key := pair[0]
		at := strings.TrimPrefix(path+"."+key.Value, ".")
		if key.Kind != yaml.ScalarNode {
			return nil, r.ErrorAt(key.Line, "invalid key: put a value that begins with {{ in quotes")
		} else if own[key.Value] {
			return nil, r.ErrorAt(key.Line, "duplicate key %.80q: remove it, or separate settings with a line ---", key.Value)
		}
		own[key.Value] = true
		r.Lines[at] = key.Line
		value, err := r.Value(pair[1], at)
		if err != nil {
			return nil, err
		}
		if key.Tag != "!!merge" {
			object[key.Value] = value
		} else if !merge(object, value) {
			return nil, r.ErrorAt(key.Line, "<< takes a map or a list of maps")
		}
	}
	return object, nil
}

// merge adds the missing keys of a map, or of a list of maps of which the first has precedence. It reports false for other values.
func merge(object map[string]any, value any) bool {
	sources, isList := value.([]any)
	if !isList {
		sources = []any{value}
	}
	for _, source := range sources {
		fields, ok := source.(map[string]any)
		if !ok {
			return false
		}
		for name, value := range fields {
			if _, set := object[name]; !set {
				object[name] = value
			}
		}
	}
	return true
}
