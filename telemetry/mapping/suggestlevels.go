package mapping

import (
	"fmt"
	"slices"
	"strings"
)

// layout is the meaning of the levels of a topic.
type layout struct {
	device int   // -1 if no level names it
	places []int // further levels that differ between devices, such as a site
	joined bool  // the device is unique only within its places
}

// layoutOf compares a topic with the others that have been seen. Those with the same first level, last level and length are
// taken for the same kind of message.
func layoutOf(levels []string, client string, object bool, topics []string) layout {
	l := layout{device: deviceLevel(levels, client, object)}
	last := len(levels) - 1
	var siblings [][]string
	for _, topic := range topics {
		other := strings.Split(topic, "/")
		if len(other) == len(levels) && other[0] == levels[0] && (other[last] == levels[last] || l.device == last || !object) {
			siblings = append(siblings, other)
		}
	}
	varies := func(i int) bool {
		return slices.ContainsFunc(siblings, func(other []string) bool { return other[i] != levels[i] })
	}
	guessed := l.device
	for i := 1; i < last; i++ {
		if varies(i) && i > l.device && (object || guessed < 0) && (guessed < 0 || levels[guessed] != client) {
			l.device = i
		}
	}
	for i := 1; i < l.device; i++ {
		if varies(i) || i == guessed {
			l.places = append(l.places, i)
		}
	}
	if len(l.places) > 0 {
		l.joined = !strings.ContainsAny(levels[l.device], "0123456789") && levels[l.device] != client || l.repeats(siblings)
	}
	return l
}

// repeats reports whether one name of a device occurs in different places.
func (l *layout) repeats(topics [][]string) bool {
	places := map[string]string{}
	for _, levels := range topics {
		place := strings.Join(levels[:l.device], "/")
		if other, seen := places[levels[l.device]]; seen && other != place {
			return true
		}
		places[levels[l.device]] = place
	}
	return false
}

// applyPlaces replaces the places by placeholders, and returns the keys of the rule that use them.
func (l *layout) applyPlaces(levels []string) (keys []string) {
	var parts, attributes []string
	for n, i := range l.places {
		name := "site"
		if n > 0 {
			name = fmt.Sprintf("level%d", i+1)
		}
		levels[i] = "{" + name + "}"
		parts = append(parts, levels[i])
		attributes = append(attributes, fmt.Sprintf("%s: %q", name, levels[i]))
	}
	if l.joined {
		keys = append(keys, fmt.Sprintf("device: %q", strings.Join(parts, "-")+"-{device}"))
	}
	if attributes != nil {
		keys = append(keys, "attributes: {"+strings.Join(attributes, ", ")+"}")
	}
	return keys
}

// sensorLevelsMax bounds the rules of one suggestion.
const sensorLevelsMax = 32

// sensorLevels returns the last level of a topic, and then those of the sender's other topics with the same parent.
func sensorLevels(topic string, own []string) []string {
	parent, last := cutLastLevel(topic)
	levels := []string{last}
	for _, other := range slices.Sorted(slices.Values(own)) {
		otherParent, level := cutLastLevel(other)
		literal := level != "" && !strings.ContainsAny(level, "{}")
		if otherParent == parent && literal && !isCommandLevel(level) && !slices.Contains(levels, level) {
			levels = append(levels, level)
		}
	}
	return levels[:min(len(levels), sensorLevelsMax)]
}

func cutLastLevel(topic string) (parent, last string) {
	i := strings.LastIndexByte(topic, '/') + 1
	return topic[:i], topic[i:]
}
