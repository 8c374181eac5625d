package policy

import (
	"errors"
	"fmt"
	"strings"
)

// match reports whether a pattern covers a name: * is any text and ? one character. With topics, + is a level and #
// all that follow, and the name may be a filter, of which every topic has to be covered.
func match(pattern, name string, topics bool) bool {
	if topics && pattern != "" && (pattern[0] == '+' || pattern[0] == '#') && strings.HasPrefix(name, "$") {
		return false
	}
	p, n, star, from := 0, 0, -1, 0 // star is the last one so far; what it stands for ends at from
	for {
		switch {
		case p == len(pattern):
			if n == len(name) {
				return true
			}
		case pattern[p] == '*':
			star, from = p, n
			p++
			continue
		case topics && pattern[p] == '#', topics && n == len(name) && pattern[p:] == "/#":
			return true
		case topics && pattern[p] == '+':
			if n == len(name) || name[n] != '#' {
				for n < len(name) && name[n] != '/' {
					n++
				}
				p++
				continue
			}
		case n == len(name):
		case pattern[p] == '?' && !(topics && (name[n] == '+' || name[n] == '#')):
			for n++; n < len(name) && name[n]&0xC0 == 0x80; n++ { // the rest of the character
			}
			p++
			continue
		case pattern[p] == name[n]:
			p++
			n++
			continue
		}
		if star < 0 || from == len(name) {
			return false
		}
		from++
		p, n = star+1, from
	}
}

const (
	patternBytesMax = 2048 // AWS has as many for a whole policy
	levelsMax       = 32   // the broker takes no more
)

// checkTopic says why a pattern can match no topic and no filter.
func checkTopic(pattern string) error {
	plain, err := replace(pattern, func(name string) (string, error) { return "x", checkVariable(name) })
	if err != nil {
		return err
	}
	levels := strings.Split(plain, "/")
	switch {
	case plain == "":
		return errors.New("a topic is empty")
	case len(pattern) > patternBytesMax:
		return fmt.Errorf("a topic is %d bytes, the limit is %d", len(pattern), patternBytesMax)
	case len(levels) > levelsMax:
		return fmt.Errorf("topic %s has %d levels, the limit is %d", pattern, len(levels), levelsMax)
	case strings.HasPrefix(plain, "$share/"):
		return fmt.Errorf("topic %s never matches: a shared subscription is checked against the filter after its group name", pattern)
	}
	for i, level := range levels {
		if strings.ContainsAny(level, "+#") && level != "+" && (level != "#" || i+1 < len(levels)) {
			return fmt.Errorf("topic %s never matches: + must be a whole level and # the whole last level; use * to match any text", pattern)
		}
	}
	return nil
}

// replace puts a value in the place of each ${variable}.
func replace(pattern string, value func(name string) (string, error)) (string, error) {
	var out strings.Builder
	for rest := pattern; ; {
		before, after, found := strings.Cut(rest, "${")
		out.WriteString(before)
		if !found {
			return out.String(), nil
		}
		name, behind, closed := strings.Cut(after, "}")
		if !closed {
			return "", fmt.Errorf("%s has ${ without }", pattern)
		}
		v, err := value(name)
		if err != nil {
			return "", err
		}
		out.WriteString(v)
		rest = behind
	}
}
