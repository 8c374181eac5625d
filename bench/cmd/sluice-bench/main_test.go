package main

import (
	"io/fs"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/alecthomas/kong"
)

// citation matches a command with its arguments, in inline code or in a line of its own.
var citation = regexp.MustCompile("(?m)(?:`|^ {4})(?:bin/)?sluice-bench ([a-z][^`\n]*)")

func TestCitedCommandsParse(t *testing.T) {
	found := 0
	repository := os.DirFS("../../..")
	err := fs.WalkDir(repository, ".", func(path string, d fs.DirEntry, err error) error {
		switch {
		case err != nil:
			return err
		case d.IsDir() && path != "." && (d.Name()[0] == '.' || d.Name() == "node_modules" || path == "bin"):
			return fs.SkipDir
		case filepath.Ext(path) != ".md" || d.Name() == "CHANGELOG.md":
			return nil
		}
		page, err := fs.ReadFile(repository, path)
		for _, m := range citation.FindAllStringSubmatch(string(page), -1) {
			found++
			if err := trace(t, strings.Fields(m[1])); err != nil {
				t.Errorf("%s: sluice-bench %s: %v", path, m[1], err)
			}
		}
		return err
	})
	if err != nil || found < 20 {
		t.Fatalf("found %d citations, want at least 20; error: %v", found, err)
	}
	if trace(t, []string{"ingest", "--colour"}) == nil {
		t.Error("an unknown flag is accepted")
	}
}

// trace checks the names of a command and its flags. It accepts missing arguments.
func trace(t *testing.T, args []string) error {
	parser, err := newParser()
	if err != nil {
		t.Fatal(err)
	}
	parsed, err := kong.Trace(parser, args)
	if err != nil {
		return err
	}
	return parsed.Error
}

func TestMissingNodeExecutableIsReportedBeforeTheRun(t *testing.T) {
	err := run([]string{"ingest", "--binary", filepath.Join(t.TempDir(), "sluice")})
	if err == nil || !strings.Contains(err.Error(), "run make build") {
		t.Errorf("got %v, want the remedy for a missing executable", err)
	}
}
