package main

import (
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/alecthomas/kong"

	"github.com/sluice-iot/sluice/cmd/sluice/internal/cmdline"
	"github.com/sluice-iot/sluice/cmd/sluice/internal/root"
)

// TestEveryCommandHasAShortHelp walks the commands as the parser knows them.
func TestEveryCommandHasAShortHelp(t *testing.T) {
	var c root.Commands
	parser, err := kong.New(&c, kong.Name("sluice"))
	if err != nil {
		t.Fatal(err)
	}
	for _, leaf := range parser.Model.Leaves(false) {
		if leaf.Help == "" || len(leaf.Help) > 110 || !strings.HasSuffix(leaf.Help, ".") {
			t.Errorf("%s: help %q is not one short sentence", leaf.Path(), leaf.Help)
		}
		for _, f := range leaf.Flags {
			if f.Name != "help" && (f.Help == "" || len(f.Help) > 130) {
				t.Errorf("%s --%s: help %q is not one short text", leaf.Path(), f.Name, f.Help)
			}
		}
		if page := helpPage(t, append(commandOf(leaf), "-h")...); !strings.HasPrefix(page, "Usage: sluice ") {
			t.Errorf("%s: help is\n%s", leaf.Path(), page)
		}
	}
}

// commandOf is a command without its arguments.
func commandOf(leaf *kong.Node) []string {
	words := strings.Fields(leaf.Path())
	if at := slices.IndexFunc(words, func(w string) bool { return strings.HasPrefix(w, "<") }); at >= 0 {
		words = words[:at]
	}
	return words
}

func TestAMistakeLeadsToTheHelpOfItsCommand(t *testing.T) {
	for args, want := range map[string]string{
		"token create bob":   "missing flags: --role=STRING: see sluice token create --help",
		"device add lamp":    `did you mean "register"?`,
		"device create lamp": `did you mean "register"?`,
		"publish t x":        `did you mean "pub"?`,
		"polcy":              "see sluice --help",
		"device register lamp --token --expires soon":                     `invalid duration "soon": use a value such as 30s`,
		"device register lamp --token --expires 30d --api http://[::1]:1": "no node reachable",
	} {
		if _, stderr, code := sluice(t, "", strings.Fields(args)...); code != 1 || !strings.Contains(stderr, want) {
			t.Errorf("%s: exit code %d, %s, want %s", args, code, stderr, want)
		}
	}
	if help, _, _ := sluice(t, "", "device", "register", "--help"); !strings.HasPrefix(help, "Usage: sluice device register <id> [flags]\n") {
		t.Errorf("one of several flags is enough, and the usage is\n%s", help)
	}
}

func mustParser(t *testing.T, args ...string) *kong.Kong {
	t.Helper()
	parser, err := root.NewParser(args)
	if err != nil {
		t.Fatal(err)
	}
	return parser
}

// helpPage requests help without starting a process. It requires exit code 0 and an empty stderr.
func helpPage(t *testing.T, args ...string) string {
	t.Helper()
	var stdout, stderr strings.Builder
	parser, code := mustParser(t, args...), -1
	parser.Stdout, parser.Stderr, parser.Exit = &stdout, &stderr, func(c int) { code = c }
	k, err := cmdline.Parse(parser, args)
	if code < 0 && err == nil && args[0] == "help" {
		if err = k.Run(); err == nil {
			code = 0
		}
	}
	if code != 0 || stderr.Len() > 0 {
		t.Errorf("%v: exit code %d, error %v, stderr %q", args, code, err, &stderr)
	}
	return stdout.String()
}

func TestOverviewFitsOnOnePage(t *testing.T) {
	t.Setenv("SLUICE_HELP", "")
	page := helpPage(t, "--help")
	if strings.Count(page, "\n") > 72 || regexp.MustCompile(`.{81}`).MatchString(page) {
		t.Errorf("help exceeds 72 lines or 80 columns:\n%s", page)
	}
	for _, n := range mustParser(t).Model.Children {
		if !strings.Contains(page, "\n  "+n.Name+" ") {
			t.Errorf("%s is missing", n.Name)
		}
	}
}

func TestHelpExitCodes(t *testing.T) {
	for args, want := range map[string]int{"": 1, "help": 0, "--help": 0, "node -h": 0} {
		if stdout, stderr, code := sluice(t, "", strings.Fields(args)...); code != want || stderr != "" || !strings.HasPrefix(stdout, "Usage: sluice ") {
			t.Errorf("%q: exit code %d, want %d; stdout %q, stderr %q", args, code, want, stdout, stderr)
		}
	}
}

func TestHelpCommandEqualsHelpFlag(t *testing.T) {
	for _, command := range []string{"", "nodes", "query", "device register"} {
		if got, want := helpPage(t, strings.Fields("help "+command)...), helpPage(t, strings.Fields(command+" --help")...); got != want {
			t.Errorf("help %s: got\n%s\nwant\n%s", command, got, want)
		}
	}
}

func TestFullHelpListsEveryCommand(t *testing.T) {
	page := helpPage(t, "help", "--all")
	_, list, _ := strings.Cut(page, "\nCommands:")
	for _, leaf := range mustParser(t).Model.Leaves(true) {
		if !strings.Contains(list, "\n  "+leaf.Summary()+"\n") {
			t.Errorf("%s is missing", leaf.Path())
		}
	}
	t.Setenv("SLUICE_HELP", "all")
	if got := helpPage(t, "--help"); got != page {
		t.Errorf("SLUICE_HELP=all differs from help --all:\n%s", got)
	}
}

func TestHelpVariableIsNotANodeSetting(t *testing.T) {
	t.Setenv("SLUICE_HELP", "all")
	config := temp(t, "node.yaml", "node: {id: n0, zone: a, data: x}\ncluster: {secret: 0123456789abcdef}\n")
	if _, stderr, code := sluice(t, "", "config", "print", config); code != 0 || strings.Contains(stderr, "SLUICE_HELP") {
		t.Errorf("exit code %d: %s", code, stderr)
	}
}

func TestExamplesParse(t *testing.T) {
	for command, lines := range root.Examples {
		page := helpPage(t, strings.Fields(command+" --help")...)
		for _, line := range lines {
			args := shellWords(line)[1:]
			parser := mustParser(t, args...)
			var warnings strings.Builder
			parser.Stderr = &warnings
			if k, err := cmdline.Parse(parser, args); err != nil || warnings.Len() > 0 {
				t.Errorf("%s: %v %s", line, err, &warnings)
			} else if k.Selected().Path() != command || !strings.Contains(page, line) {
				t.Errorf("%s: not shown in the help of its command", line)
			}
		}
	}
}

// An example that is wrapped like prose cannot be pasted into a shell.
func TestHelpKeepsEachExampleOnOneLine(t *testing.T) {
	found := 0
	for _, leaf := range mustParser(t).Model.Leaves(true) {
		if !strings.Contains(leaf.Detail, "  sluice ") {
			continue
		}
		page := helpPage(t, append(commandOf(leaf), "--help")...)
		for line := range strings.Lines(leaf.Detail) {
			if !strings.HasPrefix(line, "  ") {
				continue
			}
			found++
			if example := strings.TrimSpace(line); !strings.Contains(page, "  "+example+"\n") {
				t.Errorf("%s: the help does not show this as one indented line: %s", leaf.Path(), example)
			}
		}
	}
	if found < 50 {
		t.Errorf("found %d example lines, want at least 50", found)
	}
}
