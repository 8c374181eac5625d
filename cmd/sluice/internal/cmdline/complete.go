package cmdline

import (
	"embed"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/alecthomas/kong"
)

// CompleteRequest is the first argument with which the completion scripts call the binary. The words
// of the command line follow, ending with the one being completed.
const CompleteRequest = "__complete"

// completeFiles tells a script to use the shell's own file name completion.
const completeFiles = ":files\n"

//go:embed scripts
var scripts embed.FS

// CompletionCmd is the command "sluice completion".
type CompletionCmd struct {
	Shell string `arg:"" enum:"bash,zsh,fish" help:"bash, zsh or fish."`
}

// Help returns the detailed help text.
func (CompletionCmd) Help() string {
	return `Completes commands, flags, enumerated values and file names. To enable it, add one line to the
startup file of your shell:

  source <(sluice completion bash)    # ~/.bashrc
  source <(sluice completion zsh)     # ~/.zshrc, after compinit
  sluice completion fish | source     # ~/.config/fish/config.fish`
}

// Run executes the command.
func (c *CompletionCmd) Run(k *kong.Context) error {
	script, err := scripts.ReadFile("scripts/sluice." + c.Shell)
	if err == nil {
		_, err = k.Stdout.Write(script)
	}
	return err
}

// Complete returns the candidates for word, one per line with an optional tab and description, or
// the line ":files". For "--flag=prefix" the candidates are values, without the flag.
func Complete(root *kong.Node, before []string, word string) string {
	if len(before) > 0 && before[0] == "help" && !strings.HasPrefix(word, "-") {
		before = before[1:]
	}
	c := Cursor{Node: root}
	for _, w := range before {
		if err := c.Next(w); err != nil && !errors.Is(err, ErrUnknownFlag) {
			return ""
		}
	}
	if c.pending != nil {
		return completeValue(c.pending.Value, word)
	}
	if f, hasValue := c.flag(word); hasValue && !c.literal {
		_, prefix, _ := strings.Cut(word, "=")
		return completeValue(f.Value, prefix)
	}
	var b strings.Builder
	offer := func(name, help string, hidden bool) {
		if !hidden && strings.HasPrefix(name, word) {
			fmt.Fprintf(&b, "%s\t%s\n", name, help)
		}
	}
	switch {
	case strings.HasPrefix(word, "-") && !c.literal:
		for _, f := range c.flags() {
			offer("--"+f.Name, f.Help, f.Hidden)
		}
	case c.argument() != nil:
		return completeValue(c.argument(), word)
	default:
		for _, n := range c.Node.Children {
			offer(n.Name, n.Help, n.Hidden)
		}
	}
	return b.String()
}

func completeValue(v *kong.Value, prefix string) string {
	if isPath(v) {
		return completeFiles
	}
	var b strings.Builder
	for _, value := range v.EnumSlice() {
		if value != "" && strings.HasPrefix(value, prefix) {
			b.WriteString(value + "\n")
		}
	}
	return b.String()
}

func isPath(v *kong.Value) bool {
	return slices.Contains([]string{"path", "existingfile", "existingdir"}, v.Tag.Type) ||
		slices.Contains([]string{"file", "dir", "data", "repository"}, v.Name) ||
		strings.HasPrefix(v.Tag.PlaceHolder, "FILE") || v.Tag.PlaceHolder == "DIR"
}
