package cmdline

import (
	"fmt"
	"slices"
	"strings"

	"github.com/alecthomas/kong"
)

// suggestionsMax keeps the error message on one short line.
const suggestionsMax = 3

func unknownCommand(parent *kong.Node, word string) error {
	names := suggest(parent, strings.ToLower(word))
	if len(names) == 0 || len(names) > suggestionsMax {
		return fmt.Errorf("unknown command %q", word)
	}
	return fmt.Errorf(`unknown command %q (did you mean "%s"?)`, word, strings.Join(names, `" or "`))
}

// suggest returns the subcommand that lists word in its tag "instead", the subcommands closest to word, or else the commands
// of that name one level down.
func suggest(parent *kong.Node, word string) []string {
	for _, n := range parent.Children {
		if word != "" && slices.Contains(strings.Split(n.Tag.Get("instead"), ","), word) {
			return []string{n.Name}
		}
	}
	var closest, nested []string
	best := min(2, len(word)/2)
	for _, n := range parent.Children {
		d := editDistance(word, n.Name)
		if strings.HasPrefix(n.Name, word) {
			d = min(d, 1)
		}
		if d < best {
			best, closest = d, nil
		}
		if d == best {
			closest = append(closest, n.Name)
		}
		if slices.ContainsFunc(n.Children, func(c *kong.Node) bool { return c.Name == word }) {
			nested = append(nested, n.Name+" "+word)
		}
	}
	if len(closest) == 0 || best > 1 && len(nested) > 0 {
		return nested
	}
	return closest
}

// editDistance is the Levenshtein distance in bytes.
func editDistance(a, b string) int {
	row := make([]int, len(b)+1)
	for j := range row {
		row[j] = j
	}
	for i := range len(a) {
		diagonal := row[0]
		row[0]++
		for j := range len(b) {
			if a[i] != b[j] {
				diagonal++
			}
			diagonal, row[j+1] = row[j+1], min(diagonal, row[j]+1, row[j+1]+1)
		}
	}
	return row[len(b)]
}
