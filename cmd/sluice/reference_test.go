package main

import (
	"cmp"
	"flag"
	"fmt"
	"os"
	"slices"
	"strings"
	"testing"

	"github.com/alecthomas/kong"

	"github.com/sluice-iot/sluice/cmd/sluice/internal/root"
)

var updateReference = flag.Bool("update-reference", false, "rewrite docs/reference/commands.md")

const referenceHead = `# Commands

<!-- Generated from the help texts by: go test ./cmd/sluice -run CommandReference -update-reference -->

The [guide to the command line](../guides/cli.md) has the conventions. Commands with a role call the HTTP API, and also take these flags:
`

var (
	connectionFlags = []string{"api", "api-ca", "api-cert", "api-key", "token-file"}
	markdownText    = strings.NewReplacer("|", `\|`, "<", "&lt;", "*", `\*`, "[", `\[`, "\n", " ")
)

func writeOptions(b *strings.Builder, n *kong.Node, connection bool) {
	var rows []string
	add := func(name, help string) {
		rows = append(rows, fmt.Sprintf("| `%s` | %s |\n", strings.ReplaceAll(name, "|", `\|`), markdownText.Replace(help)))
	}
	for _, arg := range n.Positional {
		add(strings.ToUpper(arg.Name), arg.Help+map[bool]string{false: " Optional."}[arg.Required])
	}
	for _, f := range n.Flags {
		if !f.Hidden && (n.Tag.Has("role") && slices.Contains(connectionFlags, f.Name)) == connection {
			add(f.String(), kong.DefaultHelpValueFormatter(f.Value)+map[bool]string{true: " Required."}[f.Required && f.Xor == nil])
		}
	}
	if rows != nil {
		b.WriteString("\n| Argument | Meaning |\n|---|---|\n" + strings.Join(rows, ""))
	}
}

func writeCommand(b *strings.Builder, n *kong.Node, heading string) {
	if n.Hidden {
		return
	}
	fmt.Fprintf(b, "\n%s %s\n\n%s", heading, n.FullPath(), markdownText.Replace(n.Help))
	if n.Tag.Has("role") {
		fmt.Fprintf(b, " Role: `%s`.", n.Tag.Get("role"))
	}
	b.WriteString("\n")
	for paragraph := range strings.SplitSeq(n.Detail, "\n\n") {
		if strings.Contains("\n"+paragraph, "\n ") {
			fmt.Fprintf(b, "\n```text\n%s\n```\n", paragraph)
		} else if paragraph != "" {
			fmt.Fprintf(b, "\n%s\n", markdownText.Replace(paragraph))
		}
	}
	if lines := root.Examples[n.Path()]; lines != nil {
		fmt.Fprintf(b, "\n```sh\n%s\n```\n", strings.Join(lines, "\n"))
	}
	writeOptions(b, n, false)
	for _, child := range n.Children {
		writeCommand(b, child, "###")
	}
}

func TestCommandReferenceIsCurrent(t *testing.T) {
	const path = "../../docs/reference/commands.md"
	commands := slices.SortedFunc(slices.Values(mustParser(t).Model.Children), func(a, b *kong.Node) int { return cmp.Compare(a.Name, b.Name) })
	var b strings.Builder
	b.WriteString(referenceHead)
	writeOptions(&b, commands[slices.IndexFunc(commands, func(n *kong.Node) bool { return n.Name == "status" })], true)
	for _, n := range commands {
		writeCommand(&b, n, "##")
	}
	if *updateReference {
		if err := os.WriteFile(path, []byte(b.String()), 0o644); err != nil {
			t.Fatal(err)
		}
	}
	if text, err := os.ReadFile(path); string(text) != b.String() {
		t.Errorf("%s is outdated (%v): run go test ./cmd/sluice -run CommandReference -update-reference", path, err)
	}
}
