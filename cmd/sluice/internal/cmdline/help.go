package cmdline

import (
	"fmt"
	"io"
	"os"
	"strings"

	"github.com/alecthomas/kong"
)

// Examples maps a command, such as "device list", to the example lines shown in its help.
type Examples map[string][]string

// HelpCmd is the command "sluice help".
type HelpCmd struct {
	Command []string `arg:"" optional:"" help:"Command to describe."`
	All     bool     `help:"List all subcommands with their arguments. SLUICE_HELP=all does the same for --help."`
}

// Run executes the command.
func (h *HelpCmd) Run(k *kong.Context) error {
	c := Cursor{Node: k.Model.Node}
	for _, word := range h.Command {
		if err := c.Next(word); err != nil {
			return seeHelp(err, c.Node)
		}
	}
	topic, err := kong.Trace(k.Kong, strings.Fields(c.Node.Path()+" --help"))
	if err != nil {
		return err
	}
	if h.All && len(c.Node.Children) > 0 {
		return kong.DefaultHelpPrinter(kong.HelpOptions{ValueFormatter: kong.DefaultHelpValueFormatter}, topic)
	}
	return topic.PrintUsage(false)
}

// printHelp modifies the model, which is not used for parsing afterwards.
func (e Examples) printHelp(options kong.HelpOptions, k *kong.Context) error {
	all := os.Getenv("SLUICE_HELP") == "all"
	n := k.Selected()
	if n == nil {
		if all {
			return kong.DefaultHelpPrinter(options, k)
		}
		return printOverview(k.Stdout, k.Model.Node)
	}
	for _, f := range n.Flags {
		f.Required = f.Required && len(f.Xor) == 0 // one of the alternatives is enough
	}
	if strings.HasPrefix(n.Detail, " ") {
		// Kong trims each text, and would then wrap a leading example like prose. After the summary, it stays indented.
		n.Help += "\n\n" + n.Detail
		n.Detail = ""
	}
	if n.Tag.Has("role") && n.Tag.Get("role") != "anybody" {
		n.Detail = strings.TrimSpace(n.Detail + "\n\nIf the API requires a token, this command needs the role " + n.Tag.Get("role") + ".")
	}
	if len(n.Children) > 0 && !all {
		options.Compact, options.NoExpandSubcommands = true, true
	}
	err := kong.DefaultHelpPrinter(options, k)
	if lines := e[n.Path()]; err == nil && len(lines) > 0 {
		_, err = fmt.Fprintf(k.Stdout, "\nExamples:\n  %s\n", strings.Join(lines, "\n  "))
	}
	return err
}

func printOverview(w io.Writer, root *kong.Node) error {
	var b strings.Builder
	fmt.Fprintf(&b, "Usage: %s <command> [flags]\n%s\n", root.Name, root.Help)
	for _, n := range root.Children {
		if title := n.Tag.Get("section"); title != "" {
			fmt.Fprintf(&b, "%s:\n", title)
		}
		if !n.Hidden {
			fmt.Fprintf(&b, "  %-12s %s\n", n.Name, strings.TrimSuffix(n.Help, "."))
		}
	}
	_, err := fmt.Fprintf(w, "%sRun \"sluice help <command>\" for details, \"sluice help --all\" for all commands.\n", &b)
	return err
}
