package httpingest

import (
	"fmt"
	"maps"
	"net/url"
	"slices"
	"strings"

	"github.com/sluice-iot/sluice/api/v1/reply"
)

// params holds the query of a request and its faults, which are reported together.
type params struct {
	query    url.Values
	problems []string
}

// ParseQuery parses a query string, and describes its unknown and repeated parameters.
func ParseQuery(u *url.URL, known, repeatable []string) (query url.Values, problems []string) {
	var p params
	query, err := url.ParseQuery(u.RawQuery)
	if err != nil {
		p.problem("the query string is malformed (%v): escape %%, ; and + in values", err)
	}
	for _, name := range slices.Sorted(maps.Keys(query)) {
		if !slices.Contains(known, name) {
			if len(known) == 0 {
				p.problem("unknown parameter %q: omit it", name)
			} else {
				p.problem("unknown parameter %q: use %s", name, strings.Join(known, ", "))
			}
		} else if len(query[name]) > 1 && !slices.Contains(repeatable, name) {
			p.problem("parameter %s appears %d times: specify it once", name, len(query[name]))
		}
	}
	return query, p.problems
}

func (p *params) problem(format string, args ...any) {
	p.problems = append(p.problems, fmt.Sprintf(format, args...))
}

func (p *params) err() error {
	if len(p.problems) == 0 {
		return nil
	}
	return reply.Invalidf("%s", strings.Join(p.problems, "; "))
}
