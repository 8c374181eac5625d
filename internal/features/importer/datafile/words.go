package datafile

import (
	"slices"
	"strings"
	"unicode"
)

// wordsOf splits a name into lower-case words and numbers: "TagName_2" gives tag, name and 2.
func wordsOf(name string) []string {
	var b strings.Builder
	var prev rune
	for _, r := range name {
		if unicode.IsUpper(r) && unicode.IsLower(prev) || unicode.IsDigit(r) != unicode.IsDigit(prev) {
			b.WriteByte(' ')
		}
		if prev = r; !unicode.IsLetter(r) && !unicode.IsDigit(r) {
			r = ' '
		}
		b.WriteRune(unicode.ToLower(r))
	}
	return strings.Fields(b.String())
}

func hasWord(name string, words []string) bool {
	return slices.ContainsFunc(wordsOf(name), func(w string) bool { return slices.Contains(words, w) })
}

// stemOf returns the words of a name that are in none of the lists, ignoring a unit in brackets.
func stemOf(name string, lists ...[]string) []string {
	if i := strings.IndexAny(name, "[("); i > 0 {
		name = name[:i]
	}
	return slices.DeleteFunc(wordsOf(name), func(w string) bool {
		return slices.ContainsFunc(lists, func(list []string) bool { return slices.Contains(list, w) })
	})
}

func hasPrefix(words, stem []string) bool {
	return slices.Equal(words[:min(len(words), len(stem))], stem)
}
func hasSuffix(words, stem []string) bool {
	return slices.Equal(words[max(0, len(words)-len(stem)):], stem)
}

// unnumbered returns a plain name without the number that tells repeated columns apart.
func unnumbered(name string) string { return strings.TrimRight(plainName(name), "0123456789") }

// timeName is what the name of a column says about it as a time.
type timeName struct {
	rank      int  // a position in timeNames, or one of the ranks below; lower is better
	secondary bool // the time of something other than the measurement
	utc       bool
}

const (
	rankStart = 1000 + iota
	rankTimeWord
	rankUnnamed
)

func timeNameOf(name string) timeName {
	n := timeName{rank: slices.Index(timeNames, plainName(name))}
	n.utc = hasWord(name, []string{"utc", "gmt", "utctime"}) && zoneIn(name) == ""
	n.secondary = !nameIs(name, minuteNames) && (nameIs(name, endNames) || hasWord(name, secondaryWords) || hasWord(name, eventWords))
	switch {
	case n.rank >= 0:
	case name == indexName:
		n.rank = rankTimeWord
	case !hasWord(name, timeWords) && !nameIs(name, []string{"millis", "elapsed", "seconds"}):
		n.rank = rankUnnamed
	case hasWord(name, []string{"start", "begin", "beginning", "beginn", "from", "von"}):
		n.rank = rankStart
	default:
		n.rank = rankTimeWord
	}
	return n
}
