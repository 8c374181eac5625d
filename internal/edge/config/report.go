package config

import (
	"cmp"
	"errors"
	"fmt"
	"regexp"
	"slices"
	"sort"
	"strconv"
	"strings"

	"github.com/sluice-iot/sluice/internal/edge"
)

// origin is the place where a setting was written.
type origin struct {
	file string
	line int
	text string // of a scalar
}

type problem struct {
	origin
	path, cause string
}

// report collects the problems of a configuration.
type report struct {
	origins  map[string]origin // by path, such as modbus[0].registers[2].type
	problems []problem
	invalid  map[string]bool // paths that could not be decoded
}

func join(path, key string) string {
	if path == "" || key == "" || key[0] == '[' {
		return path + key
	}
	return path + "." + key
}

// written returns the path or, if the files omit it, its nearest parent.
func (r *report) written(path string) string {
	for path != "" && r.origins[path].file == "" {
		path = path[:max(strings.LastIndexAny(path, ".["), 0)]
	}
	return path
}

func (r *report) add(path, cause string) {
	r.invalid[path] = true
	r.addAt(r.origins[path], path, cause)
}

// sensitive matches the keys of secrets, URLs with a user, and values that have swallowed the line of a password.
var sensitive = regexp.MustCompile(`(?i)password|secret|token|@`)

func (r *report) addAt(at origin, path, cause string) {
	if at.text != "" && sensitive.MatchString(path+at.text) {
		for _, quoted := range []string{strconv.Quote(at.text), fmt.Sprintf("%.80q", at.text)} {
			cause = strings.ReplaceAll(cause, quoted, "(redacted)")
		}
	}
	r.problems = append(r.problems, problem{at, path, cause})
}

// validated adds the errors of a section, except those that follow from a value that could not be decoded.
func (r *report) validated(section string, errs edge.FieldErrors) {
	for _, e := range errs {
		path := join(section, e.Path)
		if written := r.written(path); !r.invalid[written] {
			r.addAt(r.origins[written], path, e.Message)
		}
	}
}

// err has one line per problem, in the order of the files.
func (r *report) err() error {
	sort.SliceStable(r.problems, func(i, j int) bool {
		a, b := &r.problems[i], &r.problems[j]
		return cmp.Or(cmp.Compare(a.file, b.file), a.line-b.line, cmp.Compare(a.path, b.path), cmp.Compare(a.cause, b.cause)) < 0
	})
	var errs []error
	for _, p := range slices.Compact(r.problems) {
		if p.path != "" {
			p.cause = p.path + ": " + p.cause
		}
		errs = append(errs, fmt.Errorf("%s:%d: %s", p.file, p.line, p.cause))
	}
	return errors.Join(errs...)
}
