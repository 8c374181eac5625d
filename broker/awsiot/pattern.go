package awsiot

import "strings"

// pattern is topics that differ in some levels, which have names in braces. What all of them begin with may stand before the name.
type pattern []string

func parse(topics string) pattern { return strings.Split(topics, "/") }

func named(level string) bool { return strings.HasSuffix(level, "}") }

// fits reports whether a level is one that a level of a pattern stands for.
func fits(level, want string) bool {
	if begin, _, ok := strings.Cut(want, "{"); ok {
		return strings.HasPrefix(level, begin)
	}
	return level == want
}

func (p pattern) matches(topic string) bool {
	for i, want := range p {
		level, rest, more := strings.Cut(topic, "/")
		if level == "" || !fits(level, want) || more != (i+1 < len(p)) {
			return false
		}
		topic = rest
	}
	return true
}

// value is the level of a topic that matches which has a name.
func (p pattern) value(topic, name string) string {
	for _, want := range p {
		level, rest, _ := strings.Cut(topic, "/")
		if begin, end, ok := strings.Cut(want, "{"); ok && end[:len(end)-1] == name {
			return strings.TrimPrefix(level, begin)
		}
		topic = rest
	}
	return ""
}

// meets reports whether a filter can match one of the topics, with one more level behind them if there is a last one.
func (p pattern) meets(filter, last string) bool {
	n := len(p)
	if last != "" {
		n++
	}
	for i := range n {
		want := last
		if i < len(p) {
			want = p[i]
		}
		level, rest, more := strings.Cut(filter, "/")
		switch {
		case level == "#":
			return true
		case level != "+" && !fits(level, want):
			return false
		case !more:
			return i+1 == n
		}
		filter = rest
	}
	return filter == "#" // a/# is for a, too
}

// Meets reports whether a filter can match a topic of a pattern.
func Meets(topics, filter string) bool { return parse(topics).meets(filter, "") }
