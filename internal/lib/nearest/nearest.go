// Package nearest finds what was probably meant by a name that does not exist.
package nearest

import (
	"iter"
	"slices"
)

// Name is the one that takes the fewest changed letters to become text; of equals the
// first in the alphabet.
func Name(text string, names iter.Seq[string]) string {
	var best string
	least := -1
	for _, name := range slices.Sorted(names) {
		if d := distance(text, name); least < 0 || d < least {
			best, least = name, d
		}
	}
	return best
}

// distance is Levenshtein's: letters to insert, remove or replace.
func distance(a, b string) int {
	row := make([]int, len(b)+1)
	for j := range row {
		row[j] = j
	}
	for i := range len(a) {
		diagonal := row[0]
		row[0] = i + 1
		for j := range len(b) {
			replaced := diagonal
			if a[i] != b[j] {
				replaced++
			}
			diagonal = row[j+1]
			row[j+1] = min(replaced, diagonal+1, row[j]+1)
		}
	}
	return row[len(b)]
}
