package telemetry

import (
	"fmt"
	"iter"
	"strings"
)

// Items yields those of an operator's attribute, which is a list if it has commas. Policies, expressions and targets all read it so.
func Items(value string) iter.Seq[string] {
	return func(yield func(string) bool) {
		for item := range strings.SplitSeq(value, ",") {
			if item = strings.TrimSpace(item); item != "" && !yield(item) {
				return
			}
		}
	}
}

// CheckGroup says why a name cannot be that of a group: it has to be one item of [FleetGroup], and to fill one level of a topic.
func CheckGroup(name string) error {
	if !validName([]byte(name)) || strings.ContainsAny(name, `,/+#*?`) || strings.TrimSpace(name) != name || strings.Trim(name, ".") == "" {
		return fmt.Errorf("invalid group name %s: use 1 to %d bytes of UTF-8, not only dots, without , / + # * ? or leading or trailing spaces", quoteName(name), NameBytesMax)
	}
	return nil
}
