package config

import (
	"fmt"
	"reflect"
	"regexp"
	"strconv"
	"strings"
)

var plainValue = regexp.MustCompile(`^-?[\pL\d°][\pL\d_./-]*$`)

// Format returns the sections modbus and opcua as YAML, with one line per sensor. It omits defaults and write permissions.
func Format(c Config) string {
	var b strings.Builder
	formatList(&b, "", "modbus", reflect.ValueOf(c.Modbus))
	formatList(&b, "", "opcua", reflect.ValueOf(c.OPCUA))
	return b.String()
}

// formatList writes structs that have scalars and at most one list.
func formatList(b *strings.Builder, indent, key string, list reflect.Value) {
	if list.Len() > 0 {
		fmt.Fprintf(b, "%s%s:\n", indent, key)
	}
	for _, item := range list.Seq2() {
		var scalars []string
		nested := -1
		name := func(i int) string { return item.Type().Field(i).Tag.Get("yaml") }
		for i := range item.NumField() {
			if field := item.Field(i); field.Kind() == reflect.Slice {
				nested = i
			} else if !field.IsZero() && field.Kind() != reflect.Pointer {
				scalars = append(scalars, name(i)+": "+quote(fmt.Sprint(field)))
			}
		}
		if nested < 0 {
			fmt.Fprintf(b, "%s  - {%s}\n", indent, strings.Join(scalars, ", "))
			continue
		}
		fmt.Fprintf(b, "%s  - %s\n", indent, strings.Join(scalars, "\n    "+indent))
		formatList(b, indent+"    ", name(nested), item.Field(nested))
	}
}

func quote(text string) string {
	if plainValue.MatchString(text) && !strings.EqualFold(text, "null") {
		return text
	}
	return strconv.Quote(text)
}
