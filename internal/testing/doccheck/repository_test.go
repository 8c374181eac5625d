package doccheck

import (
	"io/fs"
	"path"
	"regexp"
	"slices"
	"strings"
)

var (
	testFunc = regexp.MustCompile(`\nfunc ((?:Test|Benchmark|Fuzz|Example)\w*)\(`)
	makeRule = regexp.MustCompile(`(?m)^([a-z][\w/ -]*):(?:[^=]|$)`)
	// untracked matches build output, local data and downloaded dependencies.
	untracked = regexp.MustCompile(`^(bin|data)$|(^|/)(\.git|\.terraform|\.venv|node_modules)$`)

	textExtensions = []string{".md", ".go", ".yaml", ".yml", ".sh", ".mk", ".tf", ".tfvars", ".service", ".html", ".tpl", ".txt"}
)

// repository indexes everything that documentation may cite, by path from the root.
type repository struct {
	paths    map[string]bool
	texts    map[string]string
	pages    map[string]*page
	packages map[string][]string // test functions by directory
	tests    map[string]bool
	targets  map[string]bool
}

func load(root fs.FS) (*repository, error) {
	r := &repository{
		paths: map[string]bool{}, texts: map[string]string{}, pages: map[string]*page{},
		packages: map[string][]string{}, tests: map[string]bool{}, targets: map[string]bool{},
	}
	return r, fs.WalkDir(root, ".", func(name string, d fs.DirEntry, err error) error {
		if err != nil {
			return err
		}
		if d.IsDir() && untracked.MatchString(name) {
			return fs.SkipDir
		}
		r.paths[name] = true
		if !d.Type().IsRegular() || name != "Makefile" && !slices.Contains(textExtensions, path.Ext(name)) {
			return nil
		}
		text, err := fs.ReadFile(root, name)
		r.add(name, string(text))
		return err
	})
}

func (r *repository) add(name, text string) {
	r.texts[name] = text
	switch ext := path.Ext(name); {
	case ext == ".md":
		r.pages[name] = parsePage(text)
	case ext == ".go":
		var tests []string
		if strings.HasSuffix(name, "_test.go") {
			tests = captures(testFunc, text)
		}
		r.packages[path.Dir(name)] = append(r.packages[path.Dir(name)], tests...)
		for _, test := range tests {
			r.tests[test] = true
		}
	case ext == ".mk", name == "Makefile":
		for target := range strings.FieldsSeq(strings.Join(captures(makeRule, text), " ")) {
			r.targets[target] = true
		}
	}
}

// hasFile reports whether name is relative to dir or is the end of any path.
func (r *repository) hasFile(dir, name string) bool {
	if r.paths[path.Join(dir, name)] || r.paths[path.Clean(name)] {
		return true
	}
	for p := range r.paths {
		if strings.HasSuffix(p, "/"+name) {
			return true
		}
	}
	return false
}

// testsIn returns the test functions of the packages that pattern matches, and whether it matches any.
func (r *repository) testsIn(pattern string) (tests []string, found bool) {
	prefix, recursive := strings.CutSuffix(pattern, "...")
	for dir, names := range r.packages {
		if dir == pattern || recursive && strings.HasPrefix(dir+"/", prefix) {
			tests, found = append(tests, names...), true
		}
	}
	return tests, found
}
