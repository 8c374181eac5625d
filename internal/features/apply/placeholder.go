package apply

import (
	"strings"

	"github.com/sluice-iot/sluice/internal/lib/redact"
)

// Placeholders stand for the secrets that a check of a pull request does not have. They are valid, and never stored.
const (
	placeholderText = "placeholder-for-a-secret"
	placeholderURL  = "https://placeholder.invalid/"
)

func placeholderFor(path string) string {
	switch path {
	case "spec.url":
		return placeholderURL
	case "spec.template":
		return "{}"
	}
	return placeholderText
}

// withPlaceholders replaces the references in a text, except the literal ones. One that is not part of a URL may stand for a whole one.
func withPlaceholders(text string, literal map[string]bool) string {
	var b strings.Builder
	end := 0
	for _, at := range redact.Reference.FindAllStringIndex(text, -1) {
		if literal[text[at[0]:at[1]]] {
			continue
		}
		b.WriteString(text[end:at[0]])
		if at[0] > 0 && strings.ContainsRune("/:?=&", rune(text[at[0]-1])) {
			b.WriteString(placeholderText)
		} else {
			b.WriteString(placeholderURL)
		}
		end = at[1]
	}
	return b.String() + text[end:]
}

// keyFields are the secrets for which no placeholder is valid, with the field that each must match.
var keyFields = map[string]string{"key": "cert", "credentials": "credentials"}

// replaceKeyPlaceholders uses the stored keys if they still fit, and otherwise leaves them out of the check. These fields are
// always masked.
func replaceKeyPlaceholders(spec, stored any) {
	object, _ := spec.(map[string]any)
	old, _ := stored.(map[string]any)
	for field, partner := range keyFields {
		switch {
		case object[field] != placeholderText:
		case old[field] != nil && (partner == field || equal(encode(object[partner]), encode(old[partner]))):
			object[field] = old[field]
		default:
			delete(object, field)
			delete(object, partner)
		}
	}
}
