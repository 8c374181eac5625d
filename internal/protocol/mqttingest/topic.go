package mqttingest

import "strings"

// The limits of topics and filters.
const (
	TopicLevelsMax = 32   // the topic index walks level by level: this bounds its recursion
	TopicBytesMax  = 1024 // topics are copied into every queue; telemetry's are below 160
)

// ValidTopic reports whether a client may publish to topic.
func ValidTopic(topic string) bool {
	return topic != "" && topic[0] != '$' && !strings.ContainsAny(topic, "+#") && ValidSize(topic)
}

// ValidFilter reports whether filter is a topic filter: a wildcard fills its level,
// # is the last.
func ValidFilter(filter string) bool {
	if filter == "" || !ValidSize(filter) {
		return false
	}
	for rest, more := filter, true; more; {
		var level string
		level, rest, more = strings.Cut(rest, "/")
		if level == "+" || level == "#" && !more {
			continue
		}
		if strings.ContainsAny(level, "+#") {
			return false
		}
	}
	return true
}

// ValidSize reports whether a topic or filter is within the limits.
func ValidSize(s string) bool {
	return len(s) <= TopicBytesMax && strings.Count(s, "/") < TopicLevelsMax
}

// NoMapping is the reason why basic ingest is quarantined. The topic follows it.
const NoMapping = "no telemetry mapping matches topic "

// BasicIngest returns the TOPIC of $aws/rules/RULE/TOPIC, and "" for other topics.
func BasicIngest(topic string) string {
	if rest, ok := strings.CutPrefix(topic, "$aws/rules/"); ok {
		if rule, as, _ := strings.Cut(rest, "/"); rule != "" && as != "" && as[0] != '$' {
			return as
		}
	}
	return ""
}
