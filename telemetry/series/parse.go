package series

import (
	"strconv"
	"strings"
	"unicode/utf8"
)

// Label is a label in the name of a sensor.
type Label struct{ Name, Value string }

// Parse splits a sensor name that a Namer has made into the metric and its sorted labels. Any other name is returned whole, so
// different sensors never have the same result.
func Parse(sensor string) (metric string, labels []Label) {
	metric, rest, _ := strings.Cut(sensor, "{")
	rest, closed := strings.CutSuffix(rest, "}")
	if !closed || metric == "" {
		return sensor, nil
	}
	for more := true; more; {
		var name, value string
		name, rest, _ = strings.Cut(rest, "=")
		value, rest, more = strings.Cut(rest, ",")
		l := Label{unescape(name), unescape(value)}
		canonical := string(escape(nil, []byte(l.Name), '=')) == name && string(escape(nil, []byte(l.Value), ',')) == value
		sorted := len(labels) == 0 || labels[len(labels)-1].Name < l.Name
		if name == "" || value == "" || !canonical || !sorted || !utf8.ValidString(l.Name) || !utf8.ValidString(l.Value) {
			return sensor, nil
		}
		labels = append(labels, l)
	}
	return metric, labels
}

// unescape is the inverse of escape.
func unescape(text string) string {
	if !strings.Contains(text, "~") {
		return text
	}
	var out []byte
	for i := 0; i < len(text); i++ {
		c := text[i]
		if c == '~' && i+2 < len(text) && upperHex(text[i+1]) && upperHex(text[i+2]) {
			n, _ := strconv.ParseUint(text[i+1:i+3], 16, 8) // both digits were checked
			c, i = byte(n), i+2
		}
		out = append(out, c)
	}
	return string(out)
}
