package yamldoc

import (
	"errors"
	"fmt"
	"regexp"
	"strings"
	"unicode/utf8"

	"github.com/goccy/go-yaml"
	"github.com/goccy/go-yaml/ast"
	"github.com/goccy/go-yaml/lexer"
	"github.com/goccy/go-yaml/parser"
	"github.com/goccy/go-yaml/token"

	"github.com/sluice-iot/sluice/internal/lib/bom"
)

// DepthMax is far above the needs of any document. The time of the parser grows with the square of the depth.
const DepthMax = 100

var noBreakSeparator = regexp.MustCompile(`^(-|(- +)?\w+:?)\x{a0}`)

// Text converts a file to UTF-8 with Unix line endings and without a byte order mark.
func Text(file []byte) string {
	return strings.ReplaceAll(strings.ReplaceAll(string(bom.UTF8(file)), "\r\n", "\n"), "\r", "\n")
}

// Parse returns the single document of a Text, or nil if it is empty. Errors have the form "NAME:LINE: cause". The caller
// checks for duplicate keys.
func Parse(name, text string) (ast.Node, error) {
	file, err := parseFile(name, text)
	if err != nil {
		return nil, err
	}
	var body ast.Node
	for _, doc := range file.Docs {
		switch doc.Body.(type) {
		case nil, *ast.NullNode, *ast.CommentNode, *ast.CommentGroupNode, *ast.DirectiveNode:
			continue
		}
		if body != nil {
			return nil, fmt.Errorf("%s:%d: a second document begins: remove the --- line", name, doc.Body.GetToken().Position.Line)
		}
		body = doc.Body
	}
	return body, nil
}

// SyntaxError returns the first syntax error of a Text with any number of documents, or nil.
func SyntaxError(name, text string) error {
	_, err := parseFile(name, text)
	return err
}

func parseFile(name, text string) (*ast.File, error) {
	lines := strings.Split(text, "\n")
	for i, line := range lines {
		content := strings.TrimLeft(line, " \t")
		switch {
		case strings.Contains(line, "\x00") || !utf8.ValidString(line) && !strings.HasPrefix(content, "#"):
			return nil, fmt.Errorf("%s:%d: invalid character: save the file as UTF-8", name, i+1)
		case strings.HasPrefix(content, "\u00a0") || noBreakSeparator.MatchString(content):
			return nil, fmt.Errorf("%s:%d: contains no-break spaces, as copied from a web page: use plain spaces", name, i+1)
		case content == "" || content[0] == '#' && line[0] == '\t':
			lines[i] = "" // the parser refuses tabs on such lines
		}
	}
	tokens := lexer.Tokenize(strings.Join(lines, "\n"))
	if line, err := Check(tokens); err != nil {
		return nil, fmt.Errorf("%s:%d: %w", name, line, err)
	}
	file, err := parser.Parse(joinColons(tokens), 0, parser.AllowDuplicateMapKey())
	if err != nil {
		line, cause := explain(err, lines)
		return nil, fmt.Errorf("%s:%d: %s", name, line, cause)
	}
	return file, nil
}

// joinColons corrects the lexer, which splits the address in {addresses: [host:443]} although no space follows the colon.
func joinColons(tokens token.Tokens) (joined token.Tokens) {
	plain := func(t *token.Token) bool { return t.Indicator == token.NotIndicator && t.Type != token.InvalidType }
	for i := 0; i < len(tokens); i++ {
		t := tokens[i]
		for plain(t) && i+2 < len(tokens) && tokens[i+1].Type == token.MappingValueType && plain(tokens[i+2]) &&
			tokens[i+2].Position.Line == t.Position.Line && strings.HasPrefix(tokens[i+2].Origin, tokens[i+2].Value) {
			i += 2
			t = token.String(t.Value+":"+tokens[i].Value, t.Origin+":"+tokens[i].Origin, t.Position)
		}
		joined.Add(t)
	}
	return joined
}

// explain returns the line and the cause of a syntax error.
func explain(err error, lines []string) (line int, cause string) {
	var syntax yaml.Error
	if !errors.As(err, &syntax) || syntax.GetToken() == nil {
		return 1, "invalid YAML"
	}
	line = syntax.GetToken().Position.Line
	for i := max(line-1, 0); i <= line && i < len(lines); i++ {
		if strings.HasPrefix(strings.TrimLeft(lines[i], " "), "\t") {
			return i + 1, "indented with a tab: YAML requires spaces"
		}
	}
	// Some messages end with a piece of the input, in double quotes or after a colon.
	message := regexp.MustCompile(`(?s)( "|: ).*`).ReplaceAllString(syntax.GetMessage(), "")
	return line, "invalid YAML: " + message + " (check the indentation, and put values with special characters in single quotes)"
}

// tooDeep returns the line at which brackets, or the dashes of one line, are nested more than DepthMax deep, or 0.
func tooDeep(tokens token.Tokens) int {
	brackets, dashes, line := 0, 0, 0
	for _, t := range tokens {
		if t.Position.Line != line {
			dashes, line = 0, t.Position.Line
		}
		switch t.Type {
		case token.MappingStartType, token.SequenceStartType:
			brackets++
		case token.MappingEndType, token.SequenceEndType:
			brackets--
		case token.SequenceEntryType, token.MappingKeyType:
			dashes++
		}
		if brackets+dashes > DepthMax {
			return line
		}
	}
	return 0
}
