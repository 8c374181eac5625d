package mapping

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"strings"
)

// levelsMax is the number of levels that a topic may have, see package broker.
const levelsMax = 32

// pattern is a topic filter with names for its parts: tele/{device}/SENSOR.
type pattern struct {
	text   string
	levels []level
	rest   bool // ends with #
}

// level is one level of a pattern: an exact text, or any text between before and after.
type level struct {
	exact         string
	any           bool
	before, after string
	name          string // "" for + and for an exact text
}

func parsePattern(text string) (p pattern, err error) {
	p.text = text
	if text == "" {
		return p, errors.New("topic is empty")
	}
	if strings.HasPrefix(text, "$") {
		return p, fmt.Errorf("topic %s: clients cannot publish on topics that begin with $", text)
	}
	parts := strings.Split(text, "/")
	if len(parts) > levelsMax {
		return p, fmt.Errorf("topic %s has %d levels, the limit is %d", text, len(parts), levelsMax)
	}
	for i, part := range parts {
		if part == "#" && i == len(parts)-1 {
			p.rest = true
			break
		}
		l, err := parseLevel(part)
		if err != nil {
			return p, fmt.Errorf("topic %s: %w", text, err)
		}
		p.levels = append(p.levels, l)
	}
	if own(&p) && p.levels[0].exact == "gateways" {
		return p, fmt.Errorf("topic %s is reserved for native Sluice telemetry, which needs no rule", text)
	}
	return p, nil
}

func parseLevel(part string) (level, error) {
	if part == "+" {
		return level{any: true}, nil
	}
	if strings.ContainsAny(part, "+#") {
		return level{}, fmt.Errorf("%s: + and # must occupy a whole level, and # must be last", part)
	}
	before, rest, found := strings.Cut(part, "{")
	if !found {
		if strings.Contains(part, "}") {
			return level{}, fmt.Errorf("%s: unmatched }", part)
		}
		return level{exact: part}, nil
	}
	name, after, closed := strings.Cut(rest, "}")
	switch {
	case !closed:
		return level{}, fmt.Errorf("%s: } is missing", part)
	case strings.ContainsAny(after, "{}"):
		return level{}, fmt.Errorf("%s: a level can have only one placeholder", part)
	}
	if err := checkName(name); err != nil {
		return level{}, err
	}
	return level{any: true, before: before, after: after, name: name}, nil
}

// own reports whether a pattern holds no topics but those for our telemetry.
func own(p *pattern) bool {
	return len(p.levels) == 3 && !p.rest && (p.levels[0].exact == "devices" || p.levels[0].exact == "gateways") && p.levels[2].exact == "telemetry"
}

// Names that are no part of a topic.
const (
	partClient = "client" // MQTT client id of the publisher
	partUser   = "user"   // user name of its connection
	partDevice = "device"
	partSensor = "sensor"
)

func checkName(name string) error {
	if name == "" {
		return errors.New("a name is missing between { and }")
	}
	for i := range len(name) {
		if c := name[i]; c-'0' > 9 && (c|0x20)-'a' > 25 && c != '_' {
			return fmt.Errorf("{%s}: a name may contain only letters, digits and _", name)
		}
	}
	if name == partClient || name == partUser {
		return fmt.Errorf("{%s} is reserved for the connection: choose another name for the level", name)
	}
	return nil
}

// parts appends the named parts of a topic that matches, in their order.
func (p *pattern) parts(dst []string, topic string) []string {
	for i := range p.levels {
		l := &p.levels[i]
		text, rest, _ := strings.Cut(topic, "/")
		topic = rest
		if l.name != "" {
			dst = append(dst, text[len(l.before):len(text)-len(l.after)])
		}
	}
	return dst
}

// index finds the rule of a topic. Where several match, the first level that differs decides: an exact
// text wins over a part of a text, that over any text, and that over #.
type index struct {
	exact   map[string]*index
	partial []partial // the longest text first
	any     *index
	rest    *rule
	here    *rule

	// native has the rules for devices/ID/telemetry, to which no broader rule applies. Only the root has it.
	native *index
	// commands are those of all mappings, in the order of their names. Only the root has them.
	commands []*command
}

type partial struct {
	before, after string
	next          *index
}

// add takes a rule in; other is the one that has the same topics already.
func (x *index) add(r *rule) (other *rule) {
	if own(&r.topic) {
		x.native = cmp.Or(x.native, &index{})
		x = x.native
	}
	for i := range r.topic.levels {
		x = x.next(&r.topic.levels[i])
	}
	place := &x.here
	if r.topic.rest {
		place = &x.rest
	}
	if *place != nil {
		return *place
	}
	*place = r
	return nil
}

func (x *index) next(l *level) *index {
	switch {
	case !l.any:
		if x.exact == nil {
			x.exact = map[string]*index{}
		}
		if x.exact[l.exact] == nil {
			x.exact[l.exact] = &index{}
		}
		return x.exact[l.exact]
	case l.before+l.after == "":
		if x.any == nil {
			x.any = &index{}
		}
		return x.any
	}
	for _, p := range x.partial {
		if p.before == l.before && p.after == l.after {
			return p.next
		}
	}
	p := partial{l.before, l.after, &index{}}
	x.partial = append(x.partial, p)
	slices.SortStableFunc(x.partial, func(a, b partial) int {
		return cmp.Or(cmp.Compare(len(b.before)+len(b.after), len(a.before)+len(a.after)), cmp.Compare(a.before, b.before), cmp.Compare(a.after, b.after))
	})
	return p.next
}

// find returns nil if no rule matches. more is false behind the last level.
func (x *index) find(topic string, more bool) *rule {
	if !more {
		if x.here != nil {
			return x.here
		}
		return x.rest // a/# matches a, too
	}
	text, rest, more := strings.Cut(topic, "/")
	if next := x.exact[text]; next != nil {
		if r := next.find(rest, more); r != nil {
			return r
		}
	}
	for i := range x.partial {
		p := &x.partial[i]
		if len(text) > len(p.before)+len(p.after) && strings.HasPrefix(text, p.before) && strings.HasSuffix(text, p.after) {
			if r := p.next.find(rest, more); r != nil {
				return r
			}
		}
	}
	if x.any != nil {
		if r := x.any.find(rest, more); r != nil {
			return r
		}
	}
	return x.rest
}
