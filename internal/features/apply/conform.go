package apply

import (
	"encoding/json"
	"fmt"
	"maps"
	"reflect"
	"slices"
	"strconv"
	"strings"

	"github.com/sluice-iot/sluice/internal/lib/nearest"
)

// conform checks a decoded value against a type, and names the path of the first mismatch. YAML leaves the type of
// 1234 or true open, so they become text where text is expected. Errors quote no value.
func conform(value any, t reflect.Type, path string) (any, error) {
	if t.Kind() == reflect.Pointer {
		t = t.Elem()
	}
	custom := reflect.PointerTo(t).Implements(reflect.TypeFor[json.Unmarshaler]())
	switch v := value.(type) {
	case string, json.Number, bool:
		if t.Kind() == reflect.String {
			return fmt.Sprint(v), nil
		}
	case map[string]any:
		if !custom && (t.Kind() == reflect.Struct || t.Kind() == reflect.Map) {
			return v, conformObject(v, t, path)
		}
	case []any:
		if !custom && t.Kind() == reflect.Slice {
			var err error
			for i := 0; i < len(v) && err == nil; i++ {
				v[i], err = conform(v[i], t.Elem(), path+"."+strconv.Itoa(i))
			}
			return v, err
		}
	case nil:
		if !custom { // usually a template variable without a value, which must not widen a selector
			return nil, Invalid(path, "%s has no value: set one, or remove the line", path)
		}
	}
	switch err := json.Unmarshal(encode(value), reflect.New(t).Interface()); {
	case err == nil:
		return value, nil
	case custom:
		return nil, Invalid(path, "%s: %v", path, err)
	}
	return nil, Invalid(path, "%s must be %s", path, describe(t))
}

func conformObject(object map[string]any, t reflect.Type, path string) (err error) {
	fields := map[string]reflect.Type{}
	if t.Kind() == reflect.Struct {
		for _, f := range reflect.VisibleFields(t) {
			if name, _, _ := strings.Cut(f.Tag.Get("json"), ","); name != "" {
				fields[name] = f.Type
			}
		}
	}
	for _, key := range slices.Sorted(maps.Keys(object)) {
		field := fields[key]
		if t.Kind() == reflect.Map {
			field = t.Elem()
		} else if field == nil {
			return Invalid(path+"."+key, "unknown field %.80q: did you mean %s?", key, nearest.Name(fmt.Sprintf("%.80s", key), maps.Keys(fields)))
		}
		if object[key], err = conform(object[key], field, path+"."+key); err != nil {
			return err
		}
	}
	return nil
}

func describe(t reflect.Type) string {
	switch t.Kind() {
	case reflect.String:
		return "text"
	case reflect.Bool:
		return "true or false"
	case reflect.Slice:
		return "a list, such as [a, b]"
	case reflect.Struct, reflect.Map:
		return "a map of keys and values"
	case reflect.Float64:
		return "a number"
	}
	return "a whole number"
}

// checkSelector refuses an empty text or list at a pattern of Store.Selectors.
func checkSelector(value any, pattern, path string) error {
	if pattern == "" {
		text, isText := value.(string)
		list, isList := value.([]any)
		if isText && strings.TrimSpace(text) == "" || isList && len(list) == 0 {
			return Invalid(path, "%s is empty: set a value, or remove the line if no restriction is intended", path)
		}
		return nil
	}
	want, rest, _ := strings.Cut(pattern, ".")
	children, _ := value.(map[string]any)
	if list, ok := value.([]any); ok {
		children = map[string]any{}
		for i, element := range list {
			children[strconv.Itoa(i)] = element
		}
	}
	for _, key := range slices.Sorted(maps.Keys(children)) {
		if want != "*" && want != key {
			continue
		}
		if err := checkSelector(children[key], rest, path+"."+key); err != nil {
			return err
		}
	}
	return nil
}
