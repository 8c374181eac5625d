package interpret

import (
	"slices"
	"strings"
)

// Base returns the name of a series without its tags.
func Base(series string) string {
	base, _, _ := strings.Cut(series, "{")
	return base
}

// Resolve returns the series of a device that a name stands for: the one with exactly that name, or else its tagged series.
func Resolve(name string, series []string) (found []string) {
	if slices.Contains(series, name) {
		return []string{name}
	}
	for _, s := range series {
		if Base(s) == name {
			found = append(found, s)
		}
	}
	return found
}
