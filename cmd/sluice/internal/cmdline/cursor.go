package cmdline

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/alecthomas/kong"
)

// Cursor follows a command line word by word. Unlike kong's parser it accepts incomplete lines and
// does not decode values.
type Cursor struct {
	// Node is the command reached so far. Start with the root of the model.
	Node *kong.Node

	pending *kong.Flag // takes the next word as its value
	args    int        // positional arguments seen
	literal bool       // after "--"
}

// ErrUnknownFlag is returned by Next for a flag that the command does not have.
var ErrUnknownFlag = errors.New("unknown flag")

// Next consumes a word. It fails on an unknown command or flag.
func (c *Cursor) Next(word string) error {
	switch {
	case c.pending != nil:
		c.pending = nil
	case word == "--" && !c.literal:
		c.literal = true
	case len(word) > 1 && word[0] == '-' && !c.literal:
		f, hasValue := c.flag(word)
		if f == nil {
			return fmt.Errorf("%w %s", ErrUnknownFlag, word)
		}
		if !hasValue && !f.IsBool() {
			c.pending = f
		}
	case len(c.Node.Children) == 0:
		c.args++
	default:
		i := slices.IndexFunc(c.Node.Children, func(n *kong.Node) bool { return n.Name == word })
		switch d := c.Node.DefaultCmd; {
		case i >= 0:
			c.Node = c.Node.Children[i]
		case d != nil && len(d.Positional) > 0:
			c.Node, c.args = d, 1
		default:
			return unknownCommand(c.Node, word)
		}
	}
	return nil
}

// flags returns the flags that are valid here, including those of a default subcommand.
func (c *Cursor) flags() []*kong.Flag {
	return slices.Concat(cmp.Or(c.Node.DefaultCmd, c.Node).AllFlags(false)...)
}

// flag finds the flag that word names, and reports whether word includes a value.
func (c *Cursor) flag(word string) (f *kong.Flag, hasValue bool) {
	name, long := strings.CutPrefix(word, "--")
	name, _, hasValue = strings.Cut(name, "=")
	for _, f := range c.flags() {
		if long && f.Name == name {
			return f, hasValue
		}
		if f.Short != 0 && strings.HasPrefix(word, "-"+string(f.Short)) {
			return f, len(word) > 2
		}
	}
	return nil, false
}

// argument returns the positional argument that comes next, or nil.
func (c *Cursor) argument() *kong.Value {
	all := c.Node.Positional
	if c.args < len(all) {
		return all[c.args]
	}
	if n := len(all); n > 0 && all[n-1].IsCumulative() {
		return all[n-1]
	}
	return nil
}
