package yamldoc

import (
	"strings"
	"testing"

	"github.com/goccy/go-yaml/lexer"
)

func TestCheckRefusesOnlyExpensiveDocuments(t *testing.T) {
	long := strings.Repeat("k", 30_000)
	for text, refused := range map[string]bool{
		long + ": [" + strings.Repeat("1,", 5000) + "1]":        true,
		long + ":\n" + strings.Repeat("- a: 1\n", 5000):         true,
		"{" + long + ": [" + strings.Repeat("1,", 5000) + "1]}": true,
		strings.Repeat("k: 1\n", 25_000):                        true,
		strings.Repeat("-\n", 25_000):                           true,
		strings.Repeat("- a:\n", 15_000):                        true,
		"{" + strings.Repeat("a,", 25_000) + "a}":               true,
		long + ": 1\nb: [" + strings.Repeat("1,", 5000) + "1]":  false,
		"rules:\n" + strings.Repeat("- topic: a/b\n  sensors:\n    t: {path: a, scale: 2}\n  drop:\n  - x\n", 10_000): false,
	} {
		if _, err := Check(lexer.Tokenize(text)); (err != nil) != refused {
			t.Errorf("%.10q ... %q: got %v, want a refusal: %v", text, text[len(text)-20:], err, refused)
		}
	}
}

func FuzzCheck(f *testing.F) {
	for _, text := range []string{"", ": ]}: - a", "? a\n: [b: {c}]", "- &a !t\n- : :"} {
		f.Add(text)
	}
	f.Fuzz(func(t *testing.T, text string) {
		if _, err := Check(lexer.Tokenize(text)); err != nil && len(text) <= DepthMax {
			t.Errorf("%q: %v", text, err)
		}
	})
}
