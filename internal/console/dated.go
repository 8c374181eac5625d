package console

import (
	"html/template"
	"regexp"
	"strings"
	"time"
)

// codeOrTime matches code, which must stay as it can be typed, or a time in UTC.
var codeOrTime = regexp.MustCompile(`<code>.*?</code>|\b\d{4}-\d\d-\d\d[T ]\d\d:\d\d:\d\d(\.\d+)?(Z| UTC)\b`)

// dated turns the UTC times in a text, or in the result of code, into elements that the browser shows in its zone.
func dated(text any) template.HTML {
	html, escaped := text.(template.HTML)
	if !escaped {
		html = template.HTML(template.HTMLEscapeString(visible(text)))
	}
	return template.HTML(codeOrTime.ReplaceAllStringFunc(string(html), func(match string) string {
		at, err := time.Parse(time.RFC3339Nano, strings.NewReplacer(" UTC", "Z", " ", "T").Replace(match))
		if err != nil || at.IsZero() {
			return match
		}
		return string(timeElement(at))
	}))
}
