package mapping

import (
	"encoding/json"
	"errors"
	"fmt"
	"regexp"
	"strings"

	"github.com/tidwall/gjson"
)

// template is the payload of a command. A value can only fill its place: it is a JSON scalar, or a word in a text.
type template struct {
	literals []string // around the paths
	paths    []string
	isJSON   bool
}

const (
	valuePath = `\{\.(\w+(?:\.\w+)*)\}`
	// templateBytesMax and valueBytesMax keep a payload below the limit for commands.
	templateBytesMax = 4 << 10
	valueBytesMax    = 128
)

var (
	textPlaceholder = regexp.MustCompile(valuePath)
	jsonPlaceholder = regexp.MustCompile(`"` + valuePath + `"`)
	word            = regexp.MustCompile(`^\w+$`)
)

func splitTemplate(text string, placeholder *regexp.Regexp) (*template, error) {
	if len(text) > templateBytesMax {
		return nil, fmt.Errorf("the payload is %d bytes, the limit is %d", len(text), templateBytesMax)
	}
	t := &template{}
	end := 0
	for _, at := range placeholder.FindAllStringSubmatchIndex(text, -1) {
		t.literals = append(t.literals, text[end:at[0]])
		t.paths = append(t.paths, text[at[2]:at[3]])
		end = at[1]
	}
	t.literals = append(t.literals, text[end:])
	if strings.Contains(strings.Join(t.literals, " "), "{.") {
		return nil, errors.New(`a value is written as {.name} or {.a.b}, and in json it must be a whole string: "{.name}"`)
	}
	return t, nil
}

func parseTextTemplate(text string) (*template, error) { return splitTemplate(text, textPlaceholder) }

func parseJSONTemplate(text string) (*template, error) {
	t, err := splitTemplate(text, jsonPlaceholder)
	if err != nil {
		return nil, err
	}
	t.isJSON = true
	if !json.Valid([]byte(text)) || !json.Valid([]byte(strings.Join(t.literals, "0"))) { // a key cannot be a number
		return nil, errors.New("json must be a string with valid JSON, whose keys are no values of the command")
	}
	return t, nil
}

func (t *template) render(values []byte) ([]byte, error) {
	if len(t.paths) > 0 && !json.Valid(values) {
		return nil, fmt.Errorf("the payload must be a JSON object with %s", strings.Join(t.paths, ", "))
	}
	out := []byte(t.literals[0])
	for i, path := range t.paths {
		text, err := t.format(gjson.GetBytes(values, path))
		if err != nil {
			return nil, fmt.Errorf("%s %w", path, err)
		}
		out = append(out, text...)
		out = append(out, t.literals[i+1]...)
	}
	return out, nil
}

func (t *template) format(value gjson.Result) (string, error) {
	switch {
	case value.Type == gjson.Null:
		return "", errors.New("is missing in the payload")
	case value.Type == gjson.JSON:
		return "", errors.New("must be a number, a boolean or a string")
	case len(value.Raw) > valueBytesMax:
		return "", fmt.Errorf("is longer than %d bytes", valueBytesMax)
	case t.isJSON || value.Type != gjson.String:
		return value.Raw, nil
	case !word.MatchString(value.Str):
		return "", errors.New("may contain only letters, digits and _")
	}
	return value.Str, nil
}
