package filter

import (
	"math/rand/v2"
	"strings"
	"testing"
)

func TestSearchFindsWhatTheLowerCaseContains(t *testing.T) {
	letters := []rune("abAB-zZ@[`{öÖİ")
	random := rand.New(rand.NewPCG(1, 2))
	text := func(least, most int) string {
		out := make([]rune, least+random.IntN(most-least+1))
		for i := range out {
			out[i] = letters[random.IntN(len(letters))]
		}
		return string(out)
	}
	found := 0
	for range 50_000 {
		hay, word := text(0, 12), text(1, 3)
		s, err := ParseSearch(word)
		if err != nil {
			t.Fatal(err)
		}
		want := strings.Contains(strings.ToLower(hay), strings.ToLower(word))
		if got := s.In(hay) == s.All(); got != want {
			t.Fatalf("%q in %q: %v, want %v", word, hay, got, want)
		}
		if want {
			found++
		}
	}
	if found < 1000 {
		t.Errorf("only %d cases in which the word is there", found)
	}
}

func TestSearchTellsItsWordsApart(t *testing.T) {
	s, err := ParseSearch(" a b c d e f g  Oslo ")
	if err != nil {
		t.Fatal(err)
	}
	if id, site := s.In("gfedcba"), s.In("OSLO"); id == s.All() || id|site != s.All() {
		t.Errorf("words %b and %b of %b", id, site, s.All())
	}
	for _, text := range []string{"a b c d e f g h i", strings.Repeat("x", 257), "\xff"} {
		if _, err := ParseSearch(text); err == nil {
			t.Errorf("%q is accepted", text)
		}
	}
}
