package telemetry

import (
	"bytes"
	"fmt"
	"slices"
	"strconv"
)

// ArrayMax is the length of the longest array under sensors. Each element is a series with its own detector, which suits
// the cells of a battery but not a waveform.
const ArrayMax = 256

// notStoredSuffix forms the attribute that reports a skipped array, because MQTT cannot return a warning.
const notStoredSuffix = ".not_stored"

// expandArrays replaces each array by its elements, named NAME.0, NAME.1 and so on, or reports why it is skipped.
func expandArrays(leaves []leaf, m *Message) []leaf {
	if !slices.ContainsFunc(leaves, func(l leaf) bool { return isArray(l.value) }) {
		return leaves
	}
	taken := make(map[string]bool, len(leaves))
	for _, l := range leaves {
		taken[l.key] = true
	}
	var out []leaf
	for i, l := range leaves {
		if !isArray(l.value) {
			out = append(out, l)
			continue
		}
		elements, reason := elementsOf(l, taken)
		if remaining := len(leaves) - i - 1; len(out)+len(elements)+remaining > SensorsMax {
			reason = badMany
		}
		if reason == "" {
			m.Extents = append(m.Extents, Extent{l.key, HintList, len(elements)})
		}
		switch {
		case reason != "":
			leaveOut(m, "sensor "+bad(quoteName(l.key))+": "+reason)
			key := notStoredSuffix[1:]
			if len(l.key)+len(notStoredSuffix) <= NameBytesMax {
				key = l.key + notStoredSuffix
			}
			m.Attributes = append(m.Attributes, Attribute{key, string(reason)})
		case len(elements) == 0:
			m.Nulls++
		default:
			out = append(out, elements...)
		}
	}
	return out
}

func elementsOf(array leaf, taken map[string]bool) ([]leaf, bad) {
	inside := bytes.TrimSpace(array.value[1 : len(array.value)-1])
	if len(inside) == 0 {
		return nil, ""
	}
	values := cut(inside)
	if len(values) > ArrayMax {
		return nil, bad(fmt.Sprintf("array has more than %d values", ArrayMax))
	}
	elements := make([]leaf, len(values))
	for i, value := range values {
		name := array.key + "." + strconv.Itoa(i)
		switch {
		case isObject(value) || isArray(value): // the position of a {type, value} pair does not identify a series
			return nil, "array contains objects or arrays: name each value, or use a mapping"
		case len(name) > NameBytesMax:
			return nil, "names of the array's values are over 128 bytes"
		case taken[name]:
			return nil, "array conflicts with sensor " + bad(quoteName(name))
		}
		elements[i] = leaf{key: name, value: value}
	}
	return elements, ""
}
