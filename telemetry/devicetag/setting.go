package devicetag

import (
	"fmt"
	"strings"
	"unicode"
	"unicode/utf8"
)

// Kind is both the kind and the name of the setting in the meta group. Its text is a comma-separated list.
const Kind = "device-tags"

const (
	tagsMax     = 32 // each is compared with every tag of every point
	tagBytesMax = 128

	// BytesMax is the size of the longest setting.
	BytesMax = tagsMax * (tagBytesMax + 1)
)

func validTag(tag string) bool {
	forbidden := func(r rune) bool { return r == ',' || !unicode.IsPrint(r) }
	return tag != "" && len(tag) <= tagBytesMax && utf8.ValidString(tag) && tag == strings.TrimSpace(tag) &&
		!strings.ContainsFunc(tag, forbidden)
}

// Format validates tags and returns the text of the setting.
func Format(tags []string) (string, error) {
	if len(tags) > tagsMax {
		return "", fmt.Errorf("%d device tags exceed the limit of %d", len(tags), tagsMax)
	}
	for _, tag := range tags {
		if !validTag(tag) {
			return "", fmt.Errorf("invalid device tag %.140q: use 1 to %d bytes of printable text without commas or surrounding spaces", tag, tagBytesMax)
		}
	}
	return strings.Join(tags, ","), nil
}

// Parse returns the tags of a setting.
func Parse(text string) []string {
	return strings.FieldsFunc(text, func(r rune) bool { return r == ',' })
}

// Check validates a document of Kind.
func Check(texts map[string]string, name string) error {
	_, err := Format(Parse(texts[name]))
	return err
}
