package engine

import (
	"fmt"
	"regexp"
	"regexp/syntax"
	"strings"
	"unicode/utf8"

	"github.com/prometheus/prometheus/model/labels"
	"github.com/prometheus/prometheus/promql/parser"
	"github.com/prometheus/prometheus/util/strutil"
)

// Parsing cannot be cancelled, so the size of its input is checked first.
const (
	// operatorsMax allows a sum of 1,000 selectors. The time of the parser grows with the square of this number.
	operatorsMax = 3000
	// patternSizeMax is in instructions. It allows a list of device IDs that fills a request.
	patternSizeMax = 200_000
	// wideClassesMax bounds character classes such as \S, each of which can take milliseconds to compile.
	wideClassesMax = 200
	// capturesMax bounds the groups in a pattern of label_replace, which are copied for each possible match.
	capturesMax = 100
	// formatBytesMax bounds the bytes that are copied to indent an expression.
	formatBytesMax = 256 << 20
)

// grammar accepts names with dots and Unicode letters without quotes, because many sensors have them.
var grammar = stableParser{parser.NewParser(parser.Options{EnableUnquotedUTF8Names: true, EnableExperimentalFunctions: true})}

// stableParser refuses experimental functions. The same option of the parser enables limitk and limit_ratio.
type stableParser struct{ parser.Parser }

func (p stableParser) ParseExpr(text string) (parser.Expr, error) {
	expr, err := p.Parser.ParseExpr(text)
	if err != nil {
		return nil, err
	}
	parser.Inspect(expr, func(node parser.Node, _ []parser.Node) error {
		if call, ok := node.(*parser.Call); ok && call.Func.Experimental {
			err = parser.ParseErrors{{PositionRange: call.PosRange, Query: text, Err: fmt.Errorf("function %q is not enabled", call.Func.Name)}}
		}
		return err
	})
	return expr, err
}

var (
	wideClass = regexp.MustCompile(`\[:?\^|\\[pPSDW]`)
	wideRange = regexp.MustCompile(`-(\\x\{|[^\x00-\x{7ff}])`)
)

// ParseExpr parses an expression that is within the size limits.
func ParseExpr(text string) (parser.Expr, error) {
	if err := new(inputSize).add(text); err != nil {
		return nil, err
	}
	return grammar.ParseExpr(text)
}

// ParseSelectors parses series selectors that together are within the size limits.
func ParseSelectors(texts []string) (selectors [][]*labels.Matcher, err error) {
	var size inputSize
	for _, text := range texts {
		if err := size.add(text); err != nil {
			return nil, err
		}
		matchers, err := grammar.ParseMetricSelector(text)
		if err != nil {
			return nil, fmt.Errorf("%.100q: %w", text, err)
		}
		selectors = append(selectors, matchers)
	}
	return selectors, nil
}

// Format returns an expression in its canonical form. One with hundreds of levels is not indented.
func Format(text string) (string, error) {
	expr, err := ParseExpr(text)
	if err != nil {
		return "", &InvalidError{err}
	}
	var depth int64
	parser.Inspect(expr, func(_ parser.Node, path []parser.Node) error {
		depth = max(depth, int64(len(path)))
		return nil
	})
	if depth*depth*int64(len(text)) > formatBytesMax {
		return expr.String(), nil
	}
	return expr.Pretty(0), nil
}

// inputSize measures the expressions of one request.
type inputSize struct{ operators, patterns, wideClasses int }

// add measures an expression. It leaves syntax errors to the parser.
func (s *inputSize) add(text string) error {
	lexer := parser.Lex(withASCIINames(text))
	var item parser.Item
	for isPattern := false; s.operators <= operatorsMax; {
		switch lexer.NextItem(&item); item.Typ {
		case parser.EOF, parser.ERROR:
			return nil
		case parser.COMMENT, parser.EQL:
			continue
		case parser.LEFT_PAREN, parser.LEFT_BRACKET, parser.COMMA, parser.OFFSET, parser.ANCHORED, parser.SMOOTHED:
			s.operators++
		case parser.STRING:
			if pattern, err := strutil.Unquote(text[item.Pos:][:len(item.Val)]); err == nil && isPattern {
				if _, err := s.addPattern(pattern); err != nil {
					return err
				}
			}
		default:
			if item.Typ.IsOperator() {
				s.operators++
			}
		}
		isPattern = item.Typ == parser.EQL_REGEX || item.Typ == parser.NEQ_REGEX
	}
	return fmt.Errorf("the expression has more than %d operators, brackets and commas: aggregate instead of listing series", operatorsMax)
}

// withASCIINames keeps the positions and types of all tokens. The exported lexer has no option for the names that grammar accepts.
func withASCIINames(text string) string {
	b := []byte(text)
	for i, c := range b {
		if c == '.' {
			b[i] = '0'
		} else if c >= utf8.RuneSelf {
			b[i] = '_'
		}
	}
	return string(b)
}

// addPattern measures and returns a regular expression. An invalid one counts as empty, because Prometheus reports it.
func (s *inputSize) addPattern(pattern string) (*syntax.Regexp, error) {
	s.wideClasses += len(wideClass.FindAllStringIndex(pattern, wideClassesMax+1))
	if strings.Contains(pattern, "[") {
		s.wideClasses += len(wideRange.FindAllStringIndex(pattern, wideClassesMax+1))
	}
	if s.wideClasses > wideClassesMax {
		return nil, fmt.Errorf("the regular expressions have more than %d negated or Unicode character classes", wideClassesMax)
	}
	re, err := syntax.Parse(pattern, syntax.Perl)
	if err != nil {
		return &syntax.Regexp{Op: syntax.OpEmptyMatch}, nil
	}
	if s.patterns += patternSize(re); s.patterns > patternSizeMax {
		return nil, fmt.Errorf("the regular expressions expand to more than %d characters: use * or + instead of counted repetitions", patternSizeMax)
	}
	return re, nil
}

// patternSize approximates the number of instructions of a compiled regular expression.
func patternSize(re *syntax.Regexp) int {
	size := max(1, len(re.Rune))
	if re.Op == syntax.OpCharClass {
		size = 1 + len(re.Rune)/16 // its ranges are much smaller than instructions
	}
	for _, sub := range re.Sub {
		size += patternSize(sub)
	}
	if re.Op == syntax.OpRepeat {
		size *= max(1, re.Min, re.Max)
	}
	return size
}
