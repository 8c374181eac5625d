package layers

import (
	"fmt"
	"go/ast"
	"go/parser"
	"go/token"
	"io/fs"
	"os"
	"path"
	"slices"
	"strconv"
	"strings"
	"testing"
	"testing/fstest"
)

// replicatedState lists the directories whose files earlier*.go may know earlier levels and meanings. A final slash includes
// the subdirectories.
var replicatedState = strings.Fields(`cluster/meta shard shard/device shard/device/ shard/extension shard/machine internal/edge/monitor internal/lib/meaning
	internal/features/alerts/alertlog internal/features/alerts/rules internal/features/audit/state/ internal/features/backup/host
	internal/features/commands/state internal/features/firmware/state/ internal/features/jobs/state internal/features/jobs/state/
	internal/features/shadows/state`)

// earlierDetectors are the types of package anomaly that only replay needs, and the functions that take them.
var earlierDetectors = strings.Fields(`State Packed DeviceState AppendState DecodeState AppendPacked DecodePacked AppendDevice
	DecodeDevice MonitorOf`)

// earlierLevels returns the names of the levels up to feature.Minimum, without that name.
func earlierLevels(t *testing.T, tree fs.FS) []string {
	t.Helper()
	names := []string{"Version13"}
	for node := range ast.Preorder(parseFile(t, token.NewFileSet(), tree, "internal/lib/feature/earlier.go")) {
		if spec, ok := node.(*ast.ValueSpec); ok {
			for _, name := range spec.Names {
				names = append(names, name.Name)
			}
		}
	}
	return names
}

func parseFile(t *testing.T, files *token.FileSet, tree fs.FS, name string) *ast.File {
	t.Helper()
	source, err := fs.ReadFile(tree, name)
	if err != nil {
		t.Fatal(err)
	}
	file, err := parser.ParseFile(files, name, source, parser.SkipObjectResolution)
	if err != nil {
		t.Fatal(err)
	}
	return file
}

// importedNames maps the names by which a file refers to the packages of this module to their directories.
func importedNames(file *ast.File) map[string]string {
	dirs := map[string]string{}
	for _, spec := range file.Imports {
		imported, _ := strconv.Unquote(spec.Path.Value)
		if dir, ok := strings.CutPrefix(imported, module); ok && spec.Name != nil {
			dirs[spec.Name.Name] = dir
		} else if ok {
			dirs[path.Base(dir)] = dir
		}
	}
	return dirs
}

// qualified returns the directory and the name of an identifier of another package, or empty strings.
func qualified(imports map[string]string, node ast.Node) (dir, name string) {
	if selector, ok := node.(*ast.SelectorExpr); ok {
		if pkg, ok := selector.X.(*ast.Ident); ok {
			return imports[pkg.Name], selector.Sel.Name
		}
	}
	return "", ""
}

// levelBytes returns the nodes that make the level of a device.Request: the argument, and the values assigned to its variable.
func levelBytes(imports map[string]string, decl ast.Decl) map[ast.Node]bool {
	nodes, variables := map[ast.Node]bool{}, map[string]bool{}
	for node := range ast.Preorder(decl) {
		if call, ok := node.(*ast.CallExpr); ok && len(call.Args) == 2 {
			if dir, name := qualified(imports, call.Fun); dir != "shard/device" || name != "Request" {
				continue
			}
			nodes[call.Args[1]] = true
			if variable, ok := call.Args[1].(*ast.Ident); ok {
				variables[variable.Name] = true
			}
		}
	}
	for node := range ast.Preorder(decl) {
		if assignment, ok := node.(*ast.AssignStmt); ok && len(assignment.Lhs) == 1 {
			if variable, ok := assignment.Lhs[0].(*ast.Ident); ok && variables[variable.Name] {
				for part := range ast.Preorder(assignment.Rhs[0]) {
					nodes[part] = true
				}
			}
		}
	}
	return nodes
}

// unconfinedIn returns the references of a file to earlier levels, meanings and detectors that it may not have.
func unconfinedIn(t *testing.T, tree fs.FS, name string, levels []string) (found []string) {
	t.Helper()
	earlier := strings.HasPrefix(path.Base(name), "earlier")
	replays := earlier && slices.ContainsFunc(replicatedState, func(dir string) bool {
		return path.Dir(name) == dir || strings.HasSuffix(dir, "/") && strings.HasPrefix(name, dir)
	})
	files := token.NewFileSet()
	file := parseFile(t, files, tree, name)
	imports := importedNames(file)
	for _, decl := range file.Decls {
		format := levelBytes(imports, decl)
		for node := range ast.Preorder(decl) {
			dir, ident := qualified(imports, node)
			allowed := true
			switch dir {
			case "internal/lib/feature":
				allowed = replays || format[node] || !slices.Contains(levels, ident)
			case "internal/lib/meaning":
				allowed = replays || path.Dir(name) == "internal/features/alerts/conversion"
			case "anomaly":
				allowed = earlier || strings.HasPrefix(name, "bench/") || !slices.Contains(earlierDetectors, ident)
			}
			if !allowed {
				found = append(found, fmt.Sprintf("%s:%d: %s.%s", name, files.Position(node.Pos()).Line, path.Base(dir), ident))
			}
		}
	}
	return found
}

func unconfined(t *testing.T, tree fs.FS) (found []string) {
	t.Helper()
	levels := earlierLevels(t, tree)
	err := fs.WalkDir(tree, ".", func(name string, entry fs.DirEntry, err error) error {
		switch {
		case err != nil:
			return err
		case entry.IsDir() && (entry.Name() == "testdata" || name == ".git" || name == "bin" || name == "data"):
			return fs.SkipDir
		case strings.HasSuffix(name, ".go") && !strings.HasSuffix(name, "_test.go"):
			found = append(found, unconfinedIn(t, tree, name, levels)...)
		}
		return nil
	})
	if err != nil {
		t.Fatal(err)
	}
	return found
}

func TestReplayIsConfined(t *testing.T) {
	for _, reference := range unconfined(t, os.DirFS(root)) {
		t.Errorf("%s belongs in a file earlier*.go of replicated state: see Replay in CONTRIBUTING.md", reference)
	}
}

func TestUnconfinedReplayIsReported(t *testing.T) {
	file := func(body string) *fstest.MapFile {
		const imports = `package p; import (f "M/internal/lib/feature"; "M/internal/lib/meaning"; "M/anomaly"; "M/shard/device"); `
		return &fstest.MapFile{Data: []byte(strings.ReplaceAll(imports, "M/", module) + body)}
	}
	const all = "var a = f.Old; var b meaning.Set; var c anomaly.State"
	got := unconfined(t, fstest.MapFS{
		"internal/lib/feature/earlier.go":          file("const Old = 3"),
		"api/earlier.go":                           file(all),
		"bench/nab/report.go":                      file("var c anomaly.State"),
		"shard/device/jobs/earlierlevels.go":       file(all),
		"shard/device/jobs/request.go":             file("func r() { l := f.Old; if l < f.Version13 { device.Request(1, l) }; device.Request(1, f.Old) }"),
		"shard/device/jobs/state.go":               file(all + "; var d = f.Minimum; var e anomaly.Series"),
		"shard/device/jobs/state_test.go":          file(all),
		"internal/features/alerts/conversion/c.go": file("var b meaning.Set"),
		"shard/query/earlier.go":                   file("var a = f.Old"),
	})
	want := []string{
		"api/earlier.go:1: feature.Old",
		"api/earlier.go:1: meaning.Set",
		"shard/device/jobs/request.go:1: feature.Version13",
		"shard/device/jobs/state.go:1: feature.Old",
		"shard/device/jobs/state.go:1: meaning.Set",
		"shard/device/jobs/state.go:1: anomaly.State",
		"shard/query/earlier.go:1: feature.Old",
	}
	if !slices.Equal(got, want) {
		t.Errorf("the references are %q, want %q", got, want)
	}
}
