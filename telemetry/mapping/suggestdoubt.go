package mapping

import (
	"fmt"
	"slices"
	"strings"

	"github.com/tidwall/gjson"
)

// Doubt says why no rule can be drafted for a message without guessing, or returns "". topics is as for SuggestAmong.
func Doubt(msg Message, topics []string) string {
	levels := strings.Split(msg.Topic, "/")
	if last := levels[len(levels)-1]; isCommandLevel(last) {
		return fmt.Sprintf("A topic that ends in `%s` usually carries commands. As readings, they would make a dead device look alive.", last)
	}
	object := gjson.ParseBytes(msg.Payload)
	if !object.IsObject() || deviceTemplate(object) != "{client}" || layoutOf(levels, msg.Client, true, topics).device >= 0 {
		return ""
	}
	var found string
	object.ForEach(func(k, v gjson.Result) bool {
		if roleOf(k.Str) == roleID && v.String() != msg.Client {
			found = k.Str
		}
		return found == ""
	})
	if found == "" {
		return ""
	}
	return fmt.Sprintf("The topic names no device, and the field `%s` may name either the device or the message. "+
		"A mapping needs `device: \"{.%[1]s}\"` in the first case, and `device: \"{client}\"` in the second.", found)
}

func isCommandLevel(level string) bool {
	return slices.Contains([]string{"set", "get", "cmd", "cmnd", "command", "commands"}, strings.ToLower(level))
}
