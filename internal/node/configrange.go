package node

import (
	"maps"
	"reflect"
	"slices"
	"strings"
)

// withinRanges checks the numbers and times whose fields have the tag range: "1s to 24h" or
// "1 or more". Where 0 is allowed beside that, the tag zero says what it means; the tag with names a
// key without which the value is not used, and not checked. The configuration that it returns has
// defaults for those out of range, so that other checks do not tell them again.
func withinRanges(c Config, problem problems) Config {
	usual := defaultConfig()
	values, defaults := valuesOf(&c), valuesOf(&usual)
	for _, key := range slices.Sorted(maps.Keys(values)) {
		v := values[key]
		allowed, zero := v.tag.Get("range"), v.tag.Get("zero")
		if with := v.tag.Get("with"); with != "" && values[with].IsZero() {
			continue
		}
		if allowed == "" || zero != "" && v.IsZero() || inRange(v.Value, allowed) {
			continue
		}
		if zero != "" {
			allowed += " (0: " + zero + ")"
		}
		problem(key, "is %v: use %s", v.Value, allowed)
		v.Set(defaults[key].Value)
	}
	return c
}

func inRange(v reflect.Value, allowed string) bool {
	number := func(v reflect.Value) float64 { return v.Convert(reflect.TypeFor[float64]()).Float() }
	end := func(text string) float64 {
		e := reflect.New(v.Type()).Elem()
		if err := setValue(e, text); err != nil {
			panic(err) // a tag with a mistake, which every start would find
		}
		return number(e)
	}
	low, high, bounded := strings.Cut(allowed, " to ")
	return number(v) >= end(strings.TrimSuffix(low, " or more")) && (!bounded || number(v) <= end(high))
}
