package layers

import (
	"fmt"
	"go/parser"
	"go/token"
	"io/fs"
	"maps"
	"os"
	"path"
	"regexp"
	"slices"
	"strings"
	"testing"
)

const (
	module = "github.com/sluice-iot/sluice/"
	root   = "../../../"
)

// graph maps each package directory to its imports. Those of this module are directories, too.
type graph map[string][]string

// readGraph reads all files except tests, regardless of build tags.
func readGraph(t *testing.T) graph {
	t.Helper()
	g := graph{}
	err := fs.WalkDir(os.DirFS(root), ".", func(name string, entry fs.DirEntry, err error) error {
		switch {
		case err != nil:
			return err
		case name == "cmd/sluice/testdata": // has a package that tests import
			return nil
		case entry.IsDir() && (entry.Name() == "testdata" || slices.Contains([]string{".git", "bin", "data"}, name)):
			return fs.SkipDir
		case !strings.HasSuffix(name, ".go") || strings.HasSuffix(name, "_test.go"):
			return nil
		}
		file, err := parser.ParseFile(token.NewFileSet(), root+name, nil, parser.ImportsOnly)
		if err != nil {
			return err
		}
		dir := path.Dir(name)
		imports := g[dir]
		for _, spec := range file.Imports {
			// The first element of a standard library path has no dot.
			if p := strings.Trim(spec.Path.Value, `"`); strings.Contains(strings.Split(p, "/")[0], ".") {
				imports = append(imports, strings.TrimPrefix(p, module))
			}
		}
		slices.Sort(imports)
		g[dir] = slices.Compact(imports)
		return nil
	})
	if err != nil {
		t.Fatal(err)
	}
	return g
}

// readLayers returns the directories of the drawing from top to bottom.
func readLayers(t *testing.T) []string {
	t.Helper()
	page, err := os.ReadFile(root + "docs/design.md")
	if err != nil {
		t.Fatal(err)
	}
	drawing := regexp.MustCompile(`(?s)\n## Layers\n.*?\n\n    (.*?)\n\n`).FindSubmatch(page)
	if drawing == nil {
		t.Fatal("docs/design.md has no drawing under the heading Layers")
	}
	return strings.Fields(regexp.MustCompile(`(?m)\|.*$`).ReplaceAllString(string(drawing[1]), ""))
}

// index returns the position of the first of dirs that contains pkg, or -1.
func index(dirs []string, pkg string) int {
	return slices.IndexFunc(dirs, func(dir string) bool { return strings.HasPrefix(pkg+"/", dir+"/") })
}

func external(pkg string) bool { return strings.Contains(pkg, ".") }

func (g graph) violations(layers []string) (found []string) {
	for _, pkg := range slices.Sorted(maps.Keys(g)) {
		if index(layers, pkg) < 0 {
			found = append(found, pkg+" is in no layer")
		}
		for _, imported := range g[pkg] {
			if !external(imported) && index(layers, imported) < index(layers, pkg) {
				found = append(found, fmt.Sprintf("%s imports %s from a higher layer", pkg, imported))
			}
		}
	}
	return found
}

// dependencies maps each direct or indirect import of pkg to a chain of imports that leads to it.
func (g graph) dependencies(pkg string) map[string]string {
	chains := map[string]string{pkg: pkg}
	for queue := []string{pkg}; len(queue) > 0; queue = queue[1:] {
		for _, imported := range g[queue[0]] {
			if chains[imported] == "" {
				chains[imported] = chains[queue[0]] + " -> " + imported
				queue = append(queue, imported)
			}
		}
	}
	return chains
}

// The layers are totally ordered, so they cannot form a cycle.
func TestImportsFollowLayers(t *testing.T) {
	for _, violation := range readGraph(t).violations(readLayers(t)) {
		t.Error(violation + ": see docs/design.md#layers")
	}
}

func TestViolationsAreReported(t *testing.T) {
	g := graph{"shard": {"cluster/meta"}, "cluster/meta": {"shard"}, "internal/lib/clock": {"shard"}, "shardy": nil}
	want := []string{
		"cluster/meta imports shard from a higher layer", "internal/lib/clock imports shard from a higher layer",
		"shardy is in no layer",
	}
	if got := g.violations(readLayers(t)); !slices.Equal(got, want) {
		t.Errorf("got %q, want %q", got, want)
	}
}

func TestClientImportsNoServerCode(t *testing.T) {
	// Adding to this list makes every program that uses the client larger.
	modules := strings.Fields(`github.com/cespare/xxhash github.com/danielgtaylor/huma github.com/klauspost/compress`)
	g := readGraph(t)
	for _, imported := range g["api/client"] {
		if !external(imported) && !slices.Contains([]string{"api/v1", "internal/lib/retry", "internal/lib/tcp"}, imported) {
			t.Errorf("api/client imports %s: declare the type in api/v1", imported)
		}
	}
	for imported, chain := range g.dependencies("api/client") {
		if external(imported) && index(modules, imported) < 0 {
			t.Errorf("new dependency: %s", chain)
		}
	}
}

func TestFeaturesHaveOneShape(t *testing.T) {
	for _, feature := range []string{"commands", "firmware", "jobs", "shadows"} {
		for _, part := range strings.Fields("internal/features/%s/state internal/features/%s/doc.go internal/features/%s/routes.go api/v1/%s.go api/client/%s.go docs/guides/%s.md") {
			if _, err := os.Stat(root + fmt.Sprintf(part, feature)); err != nil {
				t.Errorf("%v: see CONTRIBUTING.md#adding-a-feature", err)
			}
		}
	}
}
