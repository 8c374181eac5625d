package yamljson

import (
	"bytes"
	"encoding/json"
	"fmt"
	"strings"

	"github.com/rogpeppe/go-internal/diff"
	"go.yaml.in/yaml/v3"
)

// Marshal converts valid JSON, and keeps the order of its fields.
func Marshal(text []byte) ([]byte, error) {
	tokens := json.NewDecoder(bytes.NewReader(text))
	tokens.UseNumber()
	var b bytes.Buffer
	enc := yaml.NewEncoder(&b)
	enc.SetIndent(2)
	err := enc.Encode(nodeOf(tokens))
	return b.Bytes(), err
}

// nodeOf converts the next value of valid JSON.
func nodeOf(tokens *json.Decoder) *yaml.Node {
	token, _ := tokens.Token()
	n := &yaml.Node{Kind: yaml.ScalarNode, Value: fmt.Sprint(token)}
	switch token := token.(type) {
	case nil:
		n.Value = "null"
	case string:
		n.Tag = "!!str"
		// The encoder's blocks lose leading white space, and its plain << would merge.
		if token == "<<" || token != strings.TrimLeft(token, " \t\n") || strings.ContainsAny(token, "\u0085\u2028\u2029") {
			n.Style = yaml.DoubleQuotedStyle
		}
	case json.Delim:
		if n = (&yaml.Node{Kind: yaml.SequenceNode}); token == '{' {
			n.Kind = yaml.MappingNode
		}
		for tokens.More() {
			n.Content = append(n.Content, nodeOf(tokens))
		}
		_, _ = tokens.Token() // the closing bracket
	}
	return n
}

// Diff returns the lines of a unified diff with their line feeds, from the one after the first @@.
func Diff(before, after []byte) []string {
	const header = 4
	lines := strings.SplitAfter(string(diff.Diff("", before, "", after)), "\n")
	return lines[min(header, len(lines)-1) : len(lines)-1]
}
