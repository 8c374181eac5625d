package main

import (
	"io/fs"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/sluice-iot/sluice/cmd/sluice/internal/cmdline"
)

var (
	fenced     = regexp.MustCompile("(?ms)^ *```.*?^ *```")
	indented   = regexp.MustCompile(`\n(?:\n(?: {4}|\t).*)+`)
	inline     = regexp.MustCompile("`([^`]+)`")
	invocation = regexp.MustCompile(`(?m)(?:^|[|;&($] ?|-- |sudo (?:-u \w+ )?|[A-Z]=\S* )[ \t]*(?:\./|\S*bin/)?sluice +`)
	shellWord  = regexp.MustCompile(`^ *((?:'[^']*'|"(?:\\.|[^"\\])*"|\$\([^)]*\)|<[a-z-]+>|\b\\?\|\b|[^\s'"|;&<>()])+)`)
	plainWord  = regexp.MustCompile(`^(-|[a-z][a-z0-9-]*$)`)
)

// formatLabel matches key derivation labels and file headers that start with "sluice" but are not commands.
var formatLabel = regexp.MustCompile(`^(console cookies|backup v\d|device password|expired \d|deleted \d)`)

// shellWords returns the words of the first command in text, without their enclosing quotes.
func shellWords(text string) (words []string) {
	for {
		m := shellWord.FindStringSubmatch(text)
		if m == nil || m[1][0] == '#' {
			return words
		}
		words, text = append(words, strings.Trim(m[1], "'")), text[len(m[0]):]
	}
}

// citations returns the arguments of every sluice command in code.
func citations(code string) (all [][]string) {
	code = strings.ReplaceAll(code, "\\\n", " ")
	for _, at := range invocation.FindAllStringIndex(code, -1) {
		if rest := code[at[1]:]; !formatLabel.MatchString(rest) {
			all = append(all, shellWords(rest))
		}
	}
	return all
}

// codeIn returns the code blocks and the inline code of a Markdown page.
func codeIn(page string) string {
	code := fenced.FindAllString(page, -1)
	page = fenced.ReplaceAllString(page, "")
	code = append(code, indented.FindAllString(page, -1)...)
	for _, m := range inline.FindAllStringSubmatch(page, -1) {
		code = append(code, strings.ReplaceAll(m[1], "\n", " "))
	}
	return strings.Join(code, "\n")
}

// checkCitation accepts omitted arguments, placeholders, [optional] parts and alternatives (a|b).
func checkCitation(c cmdline.Cursor, words []string) error {
	if len(words) == 0 {
		return nil
	}
	for word := range strings.SplitSeq(words[0], "|") {
		word = strings.Trim(word, `[]\,`)
		next := c
		if err := next.Next(word); err != nil {
			if plainWord.MatchString(word) {
				return err
			}
			continue // a placeholder for the command
		}
		if err := checkCitation(next, words[1:]); err != nil {
			return err
		}
	}
	return nil
}

func TestCitedCommandsExist(t *testing.T) {
	root := cmdline.Cursor{Node: mustParser(t).Model.Node}
	found := 0
	check := func(where, code string) {
		for _, words := range citations(code) {
			found++
			if err := checkCitation(root, words); err != nil {
				t.Errorf("%s: sluice %s: %v", where, strings.Join(words, " "), err)
			}
		}
	}
	repository := os.DirFS("../..")
	err := fs.WalkDir(repository, ".", func(path string, d fs.DirEntry, err error) error {
		switch {
		case err != nil:
			return err
		case d.IsDir() && path != "." && (d.Name()[0] == '.' || d.Name() == "node_modules" || path == "bin" || path == "dist"):
			return fs.SkipDir
		case filepath.Ext(path) != ".md" || d.Name() == "CHANGELOG.md":
			return nil
		}
		page, err := fs.ReadFile(repository, path)
		check(path, codeIn(string(page)))
		return err
	})
	if err != nil || found < 100 {
		t.Fatalf("found %d citations, want at least 100; error: %v", found, err)
	}
	for _, leaf := range root.Node.Leaves(false) {
		for line := range strings.Lines(strings.ReplaceAll(leaf.Detail, "\\\n", " ")) {
			if strings.HasPrefix(line, "  sluice ") {
				check("help of "+leaf.Path(), line)
			}
		}
	}
	t.Logf("checked %d citations", found)
}

func TestWrongCitationsAreFound(t *testing.T) {
	root := cmdline.Cursor{Node: mustParser(t).Model.Node}
	for page, valid := range map[string]bool{
		"Run `sluice device\nlst`.":                        false,
		"`sluice token list\\|delete`":                     false,
		"```sh\n$ bin/sluice query d \\\n  --colour\n```":  false,
		"Run:\n\n    cat f | sluice import - [--colour]\n": false,
		"`sluice query <device> --where 'a > 1' --colour`": false,
		"`sluice query D --from -1h | jq --raw-output`":    true,
		"`sluice COMMAND --help`":                          true,
	} {
		found := citations(codeIn(page))
		if len(found) != 1 || (checkCitation(root, found[0]) == nil) != valid {
			t.Errorf("%q: found %q, want one citation with valid = %v", page, found, valid)
		}
	}
}
