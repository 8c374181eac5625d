package filter

import (
	"fmt"
	"strings"
	"unicode/utf8"
)

// Bounds of a search: it looks at all texts of every device.
const (
	searchBytesMax = 256
	searchWordsMax = 8
)

// Search is words that somebody has typed, in lower case. A device is found if each of them is
// part of one of its texts. It is no part of expressions, which replicas evaluate and must all know.
type Search []string

// ParseSearch splits a text at white space. A Search without words finds everything.
func ParseSearch(text string) (Search, error) {
	words := strings.Fields(strings.ToLower(text))
	if len(text) > searchBytesMax || len(words) > searchWordsMax || !utf8.ValidString(text) {
		return nil, fmt.Errorf("a search is limited to %d words and %d bytes of UTF-8: shorten it, or use an expression", searchWordsMax, searchBytesMax)
	}
	return words, nil
}

// Words is a set of the words of a Search.
type Words uint8

// All is the set of all words.
func (s Search) All() Words { return Words(uint(1)<<len(s) - 1) }

// In is the set of those that are part of a text, in any case.
func (s Search) In(text string) (found Words) {
	for i, word := range s {
		if containsFolded(text, word) {
			found |= 1 << i
		}
	}
	return found
}

// containsFolded reports whether the lower case of text contains word. It allocates nothing for ASCII, as all ids are.
func containsFolded(text, word string) bool {
	var all byte
	for i := range len(text) {
		c := text[i]
		all |= c
		if lower(c) != word[0] || len(text)-i < len(word) {
			continue
		}
		n := 1
		for n < len(word) && lower(text[i+n]) == word[n] {
			n++
		}
		if n == len(word) {
			return true
		}
	}
	return all >= utf8.RuneSelf && strings.Contains(strings.ToLower(text), word)
}

func lower(c byte) byte {
	if c-'A' < 26 {
		return c + 'a' - 'A'
	}
	return c
}
