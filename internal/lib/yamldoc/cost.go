package yamldoc

import (
	"errors"
	"fmt"
	"slices"

	"github.com/goccy/go-yaml/token"
)

// The parser cannot be cancelled, and some of its costs grow with the square of the input.
const (
	// pathBytesMax bounds its memory: each node holds the keys of all its parents.
	pathBytesMax = 64 << 20
	// movesMax is a few seconds of copying: of all siblings for each key, and of all tokens for each omitted value.
	movesMax = 200_000_000
	// pathStepBytes is the size of a separator or list index in a path.
	pathStepBytes = 4
)

// Check refuses a document that would take too much time or memory to parse. It returns the line of the cause.
func Check(tokens token.Tokens) (line int, err error) {
	if line := tooDeep(tokens); line > 0 {
		return line, fmt.Errorf("nested more than %d levels deep", DepthMax)
	}
	tokens = slices.DeleteFunc(slices.Clone(tokens), func(t *token.Token) bool { return t.Type == token.CommentType })
	c := cost{tokens: tokens, levels: []level{{}}}
	for i, t := range tokens {
		c.add(i)
		if c.pathBytes > pathBytesMax {
			return t.Position.Line, errors.New("too complex: shorten its keys, or split it")
		}
		if c.moves > movesMax {
			return t.Position.Line, errors.New("too complex: it has too many empty values or keys in one object, split it")
		}
	}
	return 0, nil
}

// level is an open object or list.
type level struct {
	bracket token.Type // token.UnknownType in block style
	indent  int        // in block style: twice the column of its entries, plus one for a list
	path    int64      // bytes, including its current key
	keys    int64
	hasKey  bool // the current entry has had its colon
}

type cost struct {
	tokens           token.Tokens
	levels           []level // the first is the document
	column           int     // at which the current key begins, with its anchor or tag
	pathBytes, moves int64
}

func (c *cost) top() *level { return &c.levels[len(c.levels)-1] }

func (c *cost) add(i int) {
	t, previous := c.tokens[i], c.tokens[max(i-1, 0)]
	if i == 0 || t.Position.Line != previous.Position.Line || previous.Type == token.SequenceEntryType {
		c.column = max(1, t.Position.Column)
	}
	if c.followsOmittedValue(i) {
		c.moves += int64(len(c.tokens) - i)
	}
	switch t.Type {
	case token.MappingStartType, token.SequenceStartType:
		c.levels = append(c.levels, level{bracket: t.Type, path: c.top().path + pathStepBytes})
	case token.MappingEndType, token.SequenceEndType:
		c.levels = c.levels[:max(1, len(c.levels)-1)]
	case token.CollectEntryType:
		c.top().hasKey = false
	case token.SequenceEntryType:
		c.enter(2*c.column + 1) // a list can have the indentation of its key
	case token.MappingValueType, token.MappingKeyType:
		l := c.enter(2 * c.column)
		l.path += int64(len(previous.Value))
		l.hasKey = true
		if l.bracket == token.UnknownType {
			l.keys++
			c.moves += l.keys
		}
	}
	c.pathBytes += c.top().path
}

// enter begins an entry and returns its level.
func (c *cost) enter(indent int) *level {
	if c.top().bracket == token.UnknownType {
		for c.top().indent > indent {
			c.levels = c.levels[:len(c.levels)-1]
		}
		if c.top().indent < indent {
			c.levels = append(c.levels, level{indent: indent})
		}
	}
	c.top().path = c.levels[len(c.levels)-2].path + pathStepBytes
	return c.top()
}

func (c *cost) followsOmittedValue(i int) bool {
	if i < 2 {
		return false
	}
	t, previous, l := c.tokens[i], c.tokens[i-1], c.top()
	expected := previous.Indicator == token.BlockStructureIndicator || previous.Type == token.TagType || c.tokens[i-2].Type == token.AnchorType
	switch t.Type {
	case token.CollectEntryType, token.MappingEndType, token.SequenceEndType:
		return expected || l.bracket == token.MappingStartType && !l.hasKey && previous.Type != token.MappingStartType
	case token.SequenceEntryType:
		return expected && 2*t.Position.Column+1 <= l.indent
	}
	return expected && 2*t.Position.Column <= l.indent
}
