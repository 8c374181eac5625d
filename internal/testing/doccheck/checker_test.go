package doccheck

import (
	"fmt"
	"path"
	"regexp"
	"slices"
	"strings"
)

var (
	testName = regexp.MustCompile(`\b(?:Test|Benchmark|Fuzz)[A-Z]\w*`)
	// Scripts and configuration count only under the repository's directories: other names are the reader's own files.
	sourceFile  = regexp.MustCompile(`^([a-zA-Z.][\w./-]*\.(?:go|mk|md|tf)|(?:deploy|bench|e2e|examples)/[\w./-]+\.(?:sh|py|mjs|yaml|json|xz))(?::[\d-]+)?$`)
	makeCommand = regexp.MustCompile(`(?:^|&& |; )(?:sudo |\w+=\S+ )*make ([^#&;|]*)`)
	makeTarget  = regexp.MustCompile(`^[a-z][\w/-]*$`)
	goCommand   = regexp.MustCompile(`(?:cd (\S+) && )?\bgo (?:test|run|generate|doc|build) ((?:'[^']*'|"[^"]*"|[^#&;|])*)`)
	testFlag    = regexp.MustCompile(`(?:^| )-(run|bench|fuzz)[ =](\S+)`)
	shellWord   = regexp.MustCompile(`(?:'[^']*'|"[^"]*"|\S)+`)
	placeholder = regexp.MustCompile(`^(\./)?(NAME|PACKAGE|PATTERN)$`)
	// The console's alarms cite pages relative to docs/, as whole string literals.
	citedPage = regexp.MustCompile(`(?:\bdocs/|"((?:getting-started|guides|reference|runbooks)/))([\w/-]+\.md(?:#[\w-]+)?)`)

	selectedBy = map[string]*regexp.Regexp{
		"run": regexp.MustCompile(`^(Test|Fuzz|Example)`), "bench": regexp.MustCompile(`^Benchmark`), "fuzz": regexp.MustCompile(`^Fuzz`),
	}
)

// checker collects the broken references of one file.
type checker struct {
	*repository
	file     string
	problems []string
}

func (r *repository) check() (problems []string) {
	for file, text := range r.texts {
		c := checker{repository: r, file: file}
		if p := r.pages[file]; p != nil {
			c.checkPage(p, text)
		} else if path.Dir(file) != "internal/testing/doccheck" { // its fixtures are broken on purpose
			c.checkSource(text)
		}
		problems = append(problems, c.problems...)
	}
	slices.Sort(problems)
	return slices.Compact(problems)
}

func (c *checker) report(format string, args ...any) {
	c.problems = append(c.problems, c.file+": "+fmt.Sprintf(format, args...))
}

func (c *checker) checkSource(text string) {
	for line := range strings.Lines(text) {
		if !strings.Contains(line, ".md") {
			continue
		}
		for _, m := range citedPage.FindAllStringSubmatch(line, -1) {
			c.checkLink("docs", m[1]+m[2])
		}
	}
}

func (c *checker) checkPage(p *page, text string) {
	for _, link := range p.links {
		if !strings.Contains(link, ":") {
			c.checkLink(path.Dir(c.file), link)
		}
	}
	for _, name := range testName.FindAllString(text, -1) {
		if !c.tests[name] {
			c.report("test %s not found", name)
		}
	}
	for _, code := range p.code {
		c.checkCode(code)
	}
}

func (c *checker) checkLink(dir, link string) {
	name, anchor, _ := strings.Cut(link, "#")
	target := path.Join(dir, name)
	if name == "" {
		target = c.file
	}
	if !c.paths[target] {
		c.report("link target %s not found", link)
	} else if p := c.pages[target]; p != nil && anchor != "" && !p.anchors[anchor] {
		c.report("anchor %s not found", link)
	}
}

func (c *checker) checkCode(code string) {
	for word := range strings.FieldsSeq(code) {
		if m := sourceFile.FindStringSubmatch(word); m != nil && !c.hasFile(path.Dir(c.file), m[1]) {
			c.report("file %s not found", m[1])
		}
	}
	for _, args := range captures(makeCommand, code) {
		for _, word := range shellWord.FindAllString(args, -1) {
			if makeTarget.MatchString(word) && !c.targets[word] {
				c.report("make target %s not found", word)
			}
		}
	}
	// Tables abbreviate go test commands to their flags.
	if strings.HasPrefix(code, "-run ") || strings.HasPrefix(code, "-bench ") {
		code = "go test " + code
	}
	for _, m := range goCommand.FindAllStringSubmatch(code, -1) {
		c.checkGoCommand(m[1], m[2])
	}
}

func (c *checker) checkGoCommand(dir, args string) {
	var packages, tests []string
	for word := range strings.FieldsSeq(args) {
		if strings.HasPrefix(word, "./") && !placeholder.MatchString(word) {
			packages = append(packages, word)
		}
	}
	if packages == nil {
		packages = []string{"./..."}
	}
	for _, pkg := range packages {
		names, found := c.testsIn(path.Join(dir, pkg))
		if !found {
			c.report("package %s not found", pkg)
			return
		}
		tests = append(tests, names...)
	}
	for _, m := range testFlag.FindAllStringSubmatch(args, -1) {
		c.checkPattern(m[1], strings.Trim(m[2], `'"`), tests)
	}
}

// checkPattern requires a match for each alternative. Names of subtests are not checked.
func (c *checker) checkPattern(flag, pattern string, tests []string) {
	if placeholder.MatchString(pattern) || flag == "run" && slices.Contains([]string{"x", "^$", "NONE"}, pattern) {
		return // the idioms for running no test
	}
	alternatives := []string{pattern}
	if !strings.Contains(pattern, "(") {
		alternatives = strings.Split(pattern, "|")
	}
	for _, alternative := range alternatives {
		top, _, _ := strings.Cut(alternative, "/")
		re, err := regexp.Compile(top)
		if err != nil || !slices.ContainsFunc(tests, func(name string) bool { return selectedBy[flag].MatchString(name) && re.MatchString(name) }) {
			c.report("-%s %s matches nothing", flag, alternative)
		}
	}
}
