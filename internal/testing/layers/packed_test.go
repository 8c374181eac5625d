package layers

import (
	"cmp"
	"go/ast"
	"go/parser"
	"go/token"
	"os/exec"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"
)

// packedBaseline is the commit that moved the packages. Its lines are exempt until they change.
const packedBaseline = "c750a5f4"

// packedLines returns the lines that assign three or more separate values, or that count in the header of an if statement.
func packedLines(t *testing.T, name string, source any) (lines []int) {
	t.Helper()
	files := token.NewFileSet()
	file, err := parser.ParseFile(files, name, source, parser.SkipObjectResolution)
	if err != nil {
		t.Fatal(err)
	}
	for node := range ast.Preorder(file) {
		packed := false
		switch n := node.(type) {
		case *ast.AssignStmt:
			packed = len(n.Rhs) >= 3
		case *ast.IfStmt:
			_, packed = n.Init.(*ast.IncDecStmt)
		}
		if packed {
			lines = append(lines, files.Position(node.Pos()).Line)
		}
	}
	return lines
}

var hunkHeader = regexp.MustCompile(`^@@ \S+ \+(\d+)(?:,(\d+))? @@`)

// addedLines returns the new line numbers of a diff without context, by file.
func addedLines(diff string) map[string][]int {
	added := map[string][]int{}
	var file string
	for line := range strings.Lines(diff) {
		if name, ok := strings.CutPrefix(line, "+++ "); ok {
			file = strings.TrimSpace(name)
		} else if hunk := hunkHeader.FindStringSubmatch(line); hunk != nil {
			first, _ := strconv.Atoi(hunk[1])
			count, _ := strconv.Atoi(cmp.Or(hunk[2], "1"))
			for i := range count {
				added[file] = append(added[file], first+i)
			}
		}
	}
	return added
}

func TestChangedLinesAreNotPacked(t *testing.T) {
	git := exec.CommandContext(t.Context(), "git", "-C", root, "diff", "--no-ext-diff", "--no-color", "--no-prefix", "-w", "-M", "-U0",
		packedBaseline, "--", "*.go", ":!*_test.go")
	diff, err := git.Output()
	if err != nil {
		t.Skipf("needs git and the history since %s: %v", packedBaseline, err)
	}
	for file, added := range addedLines(string(diff)) {
		for _, line := range packedLines(t, root+file, nil) {
			if slices.Contains(added, line) {
				t.Errorf("%s:%d: write one step per line", file, line)
			}
		}
	}
}

func TestPackedLinesAreReported(t *testing.T) {
	const source = "package p\nfunc f() {\na, b, c := 1, 2, 3\na, b = b, a\na, b, c = g()\nif a++; a > b {}\n}"
	if got := packedLines(t, "p.go", source); !slices.Equal(got, []int{3, 6}) {
		t.Errorf("the packed lines are %v, want 3 and 6", got)
	}
	const diff = "+++ p.go\n@@ -1 +3 @@\n@@ -4,2 +4,0 @@\n@@ -9,0 +7,2 @@ func f\n"
	if got := addedLines(diff)["p.go"]; !slices.Equal(got, []int{3, 7, 8}) {
		t.Errorf("the added lines are %v, want 3, 7 and 8", got)
	}
}
