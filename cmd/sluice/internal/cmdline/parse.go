package cmdline

import (
	"errors"
	"fmt"
	"reflect"
	"strings"
	"time"

	"github.com/alecthomas/kong"

	"github.com/sluice-iot/sluice/internal/lib/duration"
)

// New returns a parser for grammar, a pointer to a struct of commands.
func New(grammar any, examples Examples, options ...kong.Option) (*kong.Kong, error) {
	return kong.New(grammar, append(options, kong.Help(examples.printHelp),
		kong.TypeMapper(reflect.TypeFor[time.Duration](), kong.MapperFunc(decodeDuration)))...)
}

// Parse parses args and writes warnings to parser.Stderr. An error names the relevant help page.
func Parse(parser *kong.Kong, args []string) (*kong.Context, error) {
	c := Cursor{Node: parser.Model.Node}
	args, err := prepare(&c, args)
	if err != nil {
		return nil, seeHelp(err, c.Node)
	}
	k, err := parser.Parse(args)
	if err != nil {
		if p := (*kong.ParseError)(nil); errors.As(err, &p) && p.Context.Selected() != nil {
			c.Node = p.Context.Selected()
		}
		return nil, seeHelp(err, c.Node)
	}
	warnIgnored(k)
	return k, nil
}

func seeHelp(err error, n *kong.Node) error {
	return fmt.Errorf("%w: see %s --help", err, n.FullPath())
}

// prepare rewrites "--from -1h" as "--from=-1h" and rejects words that kong would misread.
// kong.WithHyphenPrefixedParameters is not used: it would take --json as the value in "--from --json".
func prepare(c *Cursor, args []string) ([]string, error) {
	var out []string
	var boolean *kong.Flag // the previous word
	for i, word := range args {
		arg := c.argument()
		switch {
		case negative(word) && c.pending != nil:
			out[len(out)-1] = "--" + c.pending.Name + "=" + word
		case negative(word) && !c.literal && arg != nil:
			return nil, fmt.Errorf(`argument %s looks like a flag; put it last, after "--"`, word)
		case boolean != nil && word == "false" && (arg == nil || !arg.Tag.Has("verbatim")):
			return nil, fmt.Errorf("--%[1]s takes no separate value; omit it or use --%[1]s=false", boolean.Name)
		default:
			out = append(out, word)
		}
		boolean = nil
		if f, hasValue := c.flag(word); f != nil && f.IsBool() && !hasValue && !c.literal {
			boolean = f
		}
		if err := c.Next(word); errors.Is(err, ErrUnknownFlag) {
			return append(out, args[i+1:]...), nil // kong reports it with a suggestion
		} else if err != nil {
			return nil, err
		}
	}
	return out, nil
}

// negative reports whether word starts like a negative number. No short flag is a digit.
func negative(word string) bool {
	rest, ok := strings.CutPrefix(word, "-")
	rest = strings.TrimPrefix(rest, ".")
	return ok && rest != "" && ('0' <= rest[0] && rest[0] <= '9' || strings.EqualFold(rest, "inf"))
}

// warnIgnored reports flag values that have no effect. It does not print them, as they may be secret.
func warnIgnored(k *kong.Context) {
	seen := map[*kong.Flag]int{}
	for _, p := range k.Path {
		f := p.Flag
		if f == nil || f.IsCumulative() {
			continue
		}
		switch seen[f]++; {
		case seen[f] == 2:
			fmt.Fprintf(k.Stderr, "sluice: warning: --%s is given more than once; using the last value\n", f.Name)
		case seen[f] == 1 && f.Name == "where" && f.Target.IsZero(): // usually an unset shell variable
			fmt.Fprintln(k.Stderr, "sluice: warning: --where is empty and is ignored")
		}
	}
}

// decodeDuration reads flags that are a length of time, with days as everywhere else.
func decodeDuration(ctx *kong.DecodeContext, target reflect.Value) error {
	var text string
	if err := ctx.Scan.PopValueInto("duration", &text); err != nil {
		return err
	}
	d, err := duration.Parse(text)
	if err != nil {
		return err
	}
	target.SetInt(int64(d))
	return nil
}
