package mapping

import "strings"

// Dropped returns the topic patterns on which the mappings before store messages, while those after would not store all of them.
// They are listed under the mapping that had the rule, or that would ignore the topic.
func Dropped(before, after map[string]string) map[string][]string {
	old, _, _ := compile(before) // an invalid mapping stores nothing
	next, _, _ := compile(after)
	dropped := map[string][]string{}
	collect := func(texts map[string]string, ignoring bool) {
		for name, text := range texts {
			rules, _ := parse(name, text)
			for _, r := range rules {
				for _, topic := range r.topic.examples() {
					if r.ignore == ignoring && old.stores(topic) && !next.stores(topic) {
						dropped[name] = append(dropped[name], r.topic.text)
						break
					}
				}
			}
		}
	}
	collect(before, false)
	collect(after, true)
	return dropped
}

func (x *index) stores(topic string) bool {
	r := x.find(topic, true)
	return r != nil && !r.ignore
}

// examples returns topics that match the pattern, and that no narrower pattern matches.
func (p *pattern) examples() []string {
	const unnamed = "\x00" // no topic contains it
	var levels []string
	for _, l := range p.levels {
		if l.any {
			levels = append(levels, l.before+unnamed+l.after)
		} else {
			levels = append(levels, l.exact)
		}
	}
	if !p.rest {
		return []string{strings.Join(levels, "/")}
	}
	topic := strings.Join(append(levels, unnamed), "/")
	return []string{topic, topic + "/" + unnamed}
}
