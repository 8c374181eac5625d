package redact

import (
	"encoding/json"
	"maps"
	"regexp"
	"slices"
	"strings"
)

// Fields are the names of further fields whose values are secret, in any case. The zero value adds none.
type Fields []string

// Declares reports whether a name is one of the fields.
func (f Fields) Declares(name string) bool {
	return slices.ContainsFunc(f, func(field string) bool { return strings.EqualFold(field, name) })
}

// Text is the function Text with the members of JSON objects that have these names.
func (f Fields) Text(text string, known []string, replace func(secret string) string) string {
	lower := strings.ToLower(text)
	for _, field := range f {
		if !strings.Contains(lower, strings.ToLower(field)) {
			continue
		}
		member := regexp.MustCompile(`(?i)"` + regexp.QuoteMeta(field) + `"\s*:\s*(?:"((?:[^"\\]|\\.)+)"|(-?\d[\d.]*))`)
		for _, match := range member.FindAllStringSubmatch(text, -1) {
			known = append(slices.Clip(known), match[1]+match[2])
		}
	}
	return Text(text, known, replace)
}

// Value replaces the secrets of a decoded JSON value in place, including all texts and numbers below these names.
// A secret number becomes the text that number returns.
func (f Fields) Value(value any, replace, number func(secret string) string) any {
	return f.walk(value, "", false, func(key string, declared bool, leaf any) any {
		switch v := leaf.(type) {
		case json.Number:
			if declared {
				return number(v.String())
			}
		case string:
			switch {
			case v != "" && (declared || SensitiveKey(key)):
				return replace(v)
			case strings.ContainsAny(v, ": "): // unlike the million IDs of a group
				return f.Text(v, nil, replace)
			}
		}
		return leaf
	})
}

// Leaves changes the values of a decoded JSON value that are neither arrays nor objects, in place and in a fixed order.
func Leaves(value any, change func(leaf any) any) any {
	return Fields(nil).walk(value, "", false, func(_ string, _ bool, leaf any) any { return change(leaf) })
}

func (f Fields) walk(value any, key string, declared bool, change func(key string, declared bool, leaf any) any) any {
	switch v := value.(type) {
	case []any:
		for i := range v {
			v[i] = f.walk(v[i], key, declared, change)
		}
	case map[string]any:
		for _, name := range slices.Sorted(maps.Keys(v)) {
			v[name] = f.walk(v[name], name, declared || f.Declares(name), change)
		}
	default:
		return change(key, declared, value)
	}
	return value
}
