package filter

import (
	"slices"
	"strconv"
	"strings"
	"time"
)

// Portable returns an equivalent expression that every release can parse. Call it before an expression is sent to
// other nodes or replicated. Releases up to 0e649e7 accept days only as a 16-bit integer without further units, so
// -1d12h becomes -36h0m0s. Any other text, including an invalid expression, is returned unchanged.
func Portable(text string) string {
	p := parser{lexer: lexer{text: text}}
	if _, err := p.parse(); err != nil {
		return text
	}
	for _, d := range slices.Backward(p.durations) {
		if days, rest, found := strings.Cut(d.text[1:], "d"); found {
			if _, err := strconv.ParseUint(days, 10, 16); err != nil || rest != "" {
				text = text[:d.at] + "-" + strings.Replace(d.length.String(), "µ", "u", 1) + text[d.at+len(d.text):]
			}
		}
	}
	return text
}

// durationToken is a relative time, such as -1h.
type durationToken struct {
	token
	length time.Duration
}
