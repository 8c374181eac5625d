package doccheck

import (
	"os"
	"strings"
	"testing"
	"testing/fstest"
)

func TestDocumentationReferencesExist(t *testing.T) {
	r, err := load(os.DirFS("../../.."))
	if err != nil {
		t.Fatal(err)
	}
	if p := r.pages["docs/README.md"]; p == nil || len(p.links) == 0 {
		t.Fatal("found no links in docs/README.md")
	}
	for _, problem := range r.check() {
		t.Error(problem)
	}
}

// Each text is checked twice, with a valid and a broken reference in place of @.
func TestBrokenReferencesAreReported(t *testing.T) {
	for _, tc := range []struct{ file, text, valid, broken, want string }{
		{"wal/a.md", "[a\nb](@)", "../docs/guides/log.md", "docs/guides/log.md", "link target"},
		{"a.md", "![a](docs/@)", "a.png", "b.png", "link target"},
		{"a.md", `<img alt="a" src="docs/@">`, "a.png", "b.png", "link target"},
		{"a.md", "[a]: @", "https://example.net/gone", "gone", "link target"},
		{"a.md", "@", "`[a](gone)`", "[`a`](gone)", "link target"},
		{"a.md", "[a](docs/guides/log.md#@)", "the-walmax_mib-key", "comment", "anchor"},
		{"a.md", "# A\n# A\n[a](#@)", "a-1", "a-2", "anchor"},
		{"a.md", "See @.", "TestAppend", "TestApp", "test"},
		{"a.md", "`@`", "BenchmarkOpen", "BenchmarkGone", "test"},
		{"a.md", "`@`", "FuzzRecord", "FuzzGone", "test"},
		{"a.md", "`@:12`", "wal/log_test.go", "shard/log_test.go", "file"},
		{"a.md", "    deploy/@ up", "dev.sh", "gone.sh", "file"},
		{"a.md", "`A=1 make up @ B='c d'`", "image", "gone", "make target"},
		{"a.md", "```sh\nmake @ # a comment\n```", "run", "variable", "make target"},
		{"a.md", "`go run @`", "./shard", "./docs", "package"},
		{"a.md", "`go test @/...`", "./wal", "./wa", "package"},
		{"a.md", "`go test @ -run\nAppend/sub`", "./wal", "./shard", "-run"},
		{"a.md", "`cd @ && go test -run Append`", "wal", "shard", "-run"},
		{"a.md", "| `go test -run 'Append\\|@' ./wal` |", "Record", "Gone", "-run"},
		{"a.md", "    go test -run x \\\n      -bench @ ./wal", "Open", "Append", "-bench"},
		{"a.md", "`-bench @ ./wal`", "'(Open|Close)'", "'('", "-bench"},
		{"a.md", "`go test -fuzz=@ ./wal`", "Record", "Append", "-fuzz"},
		{"a.go", "// See docs/guides/@.", "log.md", "gone.md", "link target"},
		{"a.go", `page := "guides/@"`, "log.md", "gone.md", "link target"},
		{"a.yaml", "# docs/guides/log.md#@", "log", "gone", "anchor"},
		{"a.sh", "# docs/guides/log.md#@", "log", "gone", "anchor"},
	} {
		valid, broken := strings.ReplaceAll(tc.text, "@", tc.valid), strings.ReplaceAll(tc.text, "@", tc.broken)
		if got := checkFixture(t, tc.file, valid); len(got) != 0 {
			t.Errorf("%q: got %q, want no problem", valid, got)
		}
		if got := checkFixture(t, tc.file, broken); len(got) != 1 || !strings.HasPrefix(got[0], tc.file+": "+tc.want) {
			t.Errorf("%q: got %q, want one %q problem", broken, got, tc.want)
		}
	}
}

func checkFixture(t *testing.T, file, text string) []string {
	t.Helper()
	r, err := load(fstest.MapFS{
		"Makefile":              {Data: []byte("variable := 1\nrun up: build\n")},
		"deploy/image.mk":       {Data: []byte("image:\n")},
		"deploy/dev.sh":         {},
		"docs/a.png":            {},
		"docs/guides/log.md":    {Data: []byte("# Log\n\n## The `wal.max_mib` key\n\n```\n# comment\n```\n")},
		"e2e/node_modules/a.md": {Data: []byte("[ignored](gone)")},
		"shard/shard.go":        {},
		"wal/log_test.go":       {Data: []byte("\nfunc TestAppend()\nfunc BenchmarkOpen()\nfunc FuzzRecord()")},
		file:                    {Data: []byte(text)},
	})
	if err != nil {
		t.Fatal(err)
	}
	return r.check()
}
