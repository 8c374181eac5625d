package layers

import (
	"fmt"
	"go/ast"
	"go/parser"
	"go/token"
	"io/fs"
	"os"
	"path"
	"regexp"
	"slices"
	"strings"
	"testing"
	"testing/fstest"
)

// varying lists the interfaces of this module whose implementations differ in a running node, by package directory and name.
var varying = regexp.MustCompile(`^(` + strings.Join([]string{
	`shard/device\.\w+`, `shard/device/targets\.Retirer`, // components of a shard
	`broker\.(secured|wrapping|unverified|smallRecords|waker|inspectable)`, // layers of a net.Conn
	`broker\.(Uplink|Storer)`, // rights of a client
}, "|") + `)$`)

// wiring is the interfaces of a module, and their uses.
type wiring struct {
	declared map[string]bool
	asserted []assertion
}

type assertion struct{ place, name string }

func readWiring(t *testing.T, tree fs.FS) *wiring {
	w := &wiring{declared: map[string]bool{}}
	files := token.NewFileSet()
	err := fs.WalkDir(tree, ".", func(name string, entry fs.DirEntry, err error) error {
		switch {
		case err != nil:
			return err
		case entry.IsDir() && (entry.Name() == "testdata" || index([]string{".git", "bin", "data", "bench", "deploy", "e2e", "internal/dev", "internal/testing"}, name) >= 0):
			return fs.SkipDir
		case !strings.HasSuffix(name, ".go") || strings.HasSuffix(name, "_test.go"):
			return nil
		}
		text, err := fs.ReadFile(tree, name)
		if err != nil {
			return err
		}
		file, err := parser.ParseFile(files, name, text, parser.SkipObjectResolution)
		if err == nil {
			w.read(files, path.Dir(name), file)
		}
		return err
	})
	if err != nil {
		t.Fatal(err)
	}
	return w
}

// anonymous is the name of an interface literal.
const anonymous = "interface{...}"

// typeName returns the directory and the name of a type, or "".
func typeName(dir string, file *ast.File, expr ast.Expr) string {
	switch expr := expr.(type) {
	case *ast.InterfaceType:
		return anonymous
	case *ast.Ident:
		return dir + "." + expr.Name
	case *ast.SelectorExpr:
		for _, spec := range file.Imports {
			imported := strings.TrimPrefix(strings.Trim(spec.Path.Value, `"`), module)
			if pkg := fmt.Sprint(expr.X); spec.Name == nil && path.Base(imported) == pkg || spec.Name != nil && spec.Name.Name == pkg {
				return imported + "." + expr.Sel.Name
			}
		}
	}
	return ""
}

func (w *wiring) read(files *token.FileSet, dir string, file *ast.File) {
	for _, decl := range file.Decls {
		assert := func(expr ast.Expr) {
			if expr != nil {
				w.asserted = append(w.asserted, assertion{files.Position(expr.Pos()).String(), typeName(dir, file, expr)})
			}
		}
		ast.Inspect(decl, func(node ast.Node) bool {
			switch node := node.(type) {
			case *ast.TypeSpec:
				_, w.declared[dir+"."+node.Name.Name] = node.Type.(*ast.InterfaceType)
			case *ast.TypeAssertExpr:
				assert(node.Type)
			case *ast.TypeSwitchStmt:
				for _, clause := range node.Body.List {
					for _, expr := range clause.(*ast.CaseClause).List {
						assert(expr)
					}
				}
			}
			return true
		})
	}
}

func (w *wiring) violations() (found []string) {
	for _, a := range w.asserted {
		switch {
		case a.name == anonymous && slices.Contains(literalsAllowed, strings.Split(a.place, ":")[0]):
		case a.name != anonymous && !w.declared[a.name] || varying.MatchString(a.name):
		default:
			found = append(found, fmt.Sprintf("%s asserts %s", a.place, a.name))
		}
	}
	return found
}

// literalsAllowed lists the files that look for a method of a net.Conn, a writer, a component of a shard or a benchmark.
var literalsAllowed = []string{
	"broker/endpoint.go", "broker/pump.go", "cluster/mux/stream.go", "shard/device/part.go", "shard/device/remove.go",
	"shard/machine/usage.go", "cmd/sluice/internal/toolcmd/benchoutput.go",
}

func TestDependenciesHaveNoOptionalMethods(t *testing.T) {
	for _, violation := range readWiring(t, os.DirFS(root)).violations() {
		t.Error(violation + ": add the methods to the interface that the package already uses")
	}
}

func TestOptionalMethodsAreReported(t *testing.T) {
	source := `package shard
type holder interface{ Hold() }
type Pacer interface{ Pace() }
type Config struct{ Pacer Pacer }
func New(x any) { _, _ = x.(Pacer); _, _ = x.(holder) }
func use(x any) { _, _ = x.(Pacer); _ = x.(Config); _ = x.(interface{ Hold() }) }`
	got := readWiring(t, fstest.MapFS{"shard/a.go": {Data: []byte(source)}}).violations()
	want := []string{
		"shard/a.go:5:29 asserts shard.Pacer",
		"shard/a.go:5:47 asserts shard.holder",
		"shard/a.go:6:29 asserts shard.Pacer",
		"shard/a.go:6:60 asserts interface{...}",
	}
	if !slices.Equal(got, want) {
		t.Errorf("got %q, want %q", got, want)
	}
}
