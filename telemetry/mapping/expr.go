package mapping

import (
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/tidwall/gjson"
)

// path leads to a value: ENERGY.Power, rx_metadata.0.rssi, or . for what it begins at. That is the
// object that a reading is made of, or the whole payload for one that begins with $.
type path struct {
	steps []string
	whole bool
}

func parsePath(text string) (p path, err error) {
	switch {
	case text == "":
		return p, errors.New("empty path: use . for the whole object")
	case strings.ContainsAny(text, "{}"):
		return p, fmt.Errorf("path %s: {placeholders} are not allowed", text)
	}
	rest := text
	if rest == "$" || strings.HasPrefix(rest, "$.") {
		p.whole = true
		rest = rest[1:]
	}
	rest = strings.TrimPrefix(rest, ".")
	if rest == "" {
		return p, nil
	}
	p.steps = splitPath(rest)
	if slices.Contains(p.steps, "") {
		return p, fmt.Errorf("path %s: empty field name", text)
	}
	return p, nil
}

// splitPath splits at dots, except those behind a backslash.
func splitPath(text string) []string {
	var steps []string
	var step strings.Builder
	for i := 0; i < len(text); i++ {
		switch {
		case text[i] == '\\' && i+1 < len(text):
			i++
			step.WriteByte(text[i])
		case text[i] == '.':
			steps = append(steps, step.String())
			step.Reset()
		default:
			step.WriteByte(text[i])
		}
	}
	return append(steps, step.String())
}

// in finds the value. One that does not exist or is null has the type Null.
func (p *path) in(c *context) gjson.Result {
	if !p.whole {
		return p.below(c.object)
	}
	if c.payload.Type == gjson.Null {
		return c.payload // not read so far
	}
	v, known := c.whole[p]
	if !known {
		if c.whole == nil {
			c.whole = map[*path]gjson.Result{}
		}
		v = p.below(c.payload)
		c.whole[p] = v
	}
	return v
}

func (p *path) below(v gjson.Result) gjson.Result {
	for _, step := range p.steps {
		v = member(v, step)
	}
	return v
}

// member is the value of a key, the last one if it is there twice, or an element by its number from 0.
func member(v gjson.Result, key string) (out gjson.Result) {
	switch {
	case v.IsObject():
		v.ForEach(func(k, value gjson.Result) bool {
			if k.Str == key {
				out = value
			}
			return true
		})
	case v.IsArray():
		i, err := strconv.Atoi(key)
		v.ForEach(func(_, value gjson.Result) bool {
			if i == 0 && err == nil {
				out = value
			}
			i--
			return i >= 0
		})
	}
	return out
}

// firstMember is the value of the first key that is present and not null.
func firstMember(v gjson.Result, keys ...string) gjson.Result {
	for _, key := range keys {
		if found := member(v, key); found.Type != gjson.Null {
			return found
		}
	}
	return gjson.Result{}
}

// firstOf is the first of several values that is there.
func firstOf(paths []path, c *context) gjson.Result {
	for i := range paths {
		if v := paths[i].in(c); v.Type != gjson.Null {
			return v
		}
	}
	return gjson.Result{}
}

// text is put together from parts of the topic and the connection and from values:
// {device}-{.channel}.
type text []piece

type piece struct {
	fixed string
	part  int   // index in context.parts; -1: none
	value *path // nil: none
}

// parseText reads a text; names are those that can stand in braces, in the order of context.parts.
func parseText(s string, names []string) (text, error) {
	var out text
	for s != "" {
		fixed, rest, found := strings.Cut(s, "{")
		if strings.Contains(fixed, "}") {
			return nil, fmt.Errorf("%s: unmatched }", s)
		}
		if fixed != "" {
			out = append(out, piece{fixed: fixed, part: -1})
		}
		if !found {
			break
		}
		name, after, closed := strings.Cut(rest, "}")
		if !closed {
			return nil, fmt.Errorf("%s: } is missing", s)
		}
		p := piece{part: -1}
		if strings.HasPrefix(name, ".") || strings.HasPrefix(name, "$") {
			value, err := parsePath(name)
			if err != nil {
				return nil, err
			}
			p.value = &value
		} else if p.part = slices.Index(names, name); p.part < 0 {
			return nil, fmt.Errorf("{%s} is not defined in the topic; for a payload field, write {.%s}", name, name)
		}
		out = append(out, p)
		s = after
	}
	return out, nil
}

// in puts the text together; missing is what is not there.
func (t text) in(c *context) (out, missing string) {
	if len(t) == 1 && t[0].value == nil && t[0].part < 0 {
		return t[0].fixed, ""
	}
	var b strings.Builder
	for _, p := range t {
		switch {
		case p.value != nil:
			v := p.value.in(c)
			if v.Type == gjson.Null || v.IsObject() || v.IsArray() {
				return "", strings.Join(p.value.steps, ".")
			}
			b.WriteString(spelling(v))
		case p.part >= len(c.parts): // the payload has not been read so far
			return "", "a placeholder of the each path"
		case p.part >= 0:
			b.WriteString(c.parts[p.part])
		default:
			b.WriteString(p.fixed)
		}
	}
	return b.String(), ""
}

// spelling is a value as text: strings without quotes, all others as they are written.
func spelling(v gjson.Result) string {
	if v.Type == gjson.String {
		return v.Str
	}
	return v.Raw
}

// textOf is the first of several texts that has all its parts and is not empty.
func textOf(texts []text, c *context) string {
	for _, t := range texts {
		if s, missing := t.in(c); missing == "" && s != "" {
			return s
		}
	}
	return ""
}
