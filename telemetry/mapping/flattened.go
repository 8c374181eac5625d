package mapping

import (
	"encoding/json"
	"slices"
	"strings"
)

// Member is a value of a payload, under the name that a collector has given it. Telegraf joins nested keys with _.
type Member struct {
	Name  string
	Value json.RawMessage
	// Optional says that the member may be the collector's own. It is used only if the rule names it.
	Optional bool
}

// plainMember is Telegraf's name for a payload that is a single value.
const plainMember = "value"

// Unflatten rebuilds the payload that the rule of a topic expects. It returns nil unless the rule reads JSON or a plain value.
// A name is split where the rule has such a path, or as the series in nested, which has dotted names by their flattened ones.
func (m *Mapper) Unflatten(topic string, members []Member, nested map[string]string) []byte {
	r := m.rules.Load().ruleFor(topic, nil)
	switch {
	case r == nil || r.decode != nil || decoders[r.kind] != nil:
		return nil
	case r.kind == "number" || r.kind == "text":
		return plainPayload(members)
	}
	paths := r.paths()
	root := map[string]any{}
	members = slices.Clone(members)
	slices.SortStableFunc(members, func(a, b Member) int { return len(a.Name) - len(b.Name) }) // a value precedes any object in its place
	for _, member := range members {
		i := slices.IndexFunc(paths, func(steps []string) bool { return isFlattened(member.Name, steps) })
		if i >= 0 {
			put(root, paths[i], member)
		} else if !member.Optional {
			put(root, r.splitName(member.Name, nested), member)
		}
	}
	payload, _ := json.Marshal(root) // nil after an invalid value
	return payload
}

func plainPayload(members []Member) []byte {
	i := slices.IndexFunc(members, func(m Member) bool { return m.Name == plainMember && !m.Optional })
	if i < 0 {
		return nil
	}
	var text string
	if json.Unmarshal(members[i].Value, &text) == nil {
		return []byte(text)
	}
	return members[i].Value
}

// paths returns the steps of the values that the rule names.
func (r *rule) paths() [][]string {
	all := slices.Concat(r.time, r.quality, r.templated)
	for i := range r.values {
		all = append(all, r.values[i].from...)
		all = append(all, r.values[i].quality...)
	}
	steps := slices.Clone(r.leaveOut)
	for _, p := range all {
		steps = append(steps, p.steps)
	}
	return steps
}

// isFlattened reports whether name is the steps joined by _.
func isFlattened(name string, steps []string) bool {
	for i, step := range steps {
		rest, found := strings.CutPrefix(name, step)
		if !found || i == len(steps)-1 {
			return found && rest == ""
		}
		if name, found = strings.CutPrefix(rest, "_"); !found {
			return false
		}
	}
	return false
}

// splitName returns the steps of a member that only the key all can read.
func (r *rule) splitName(name string, nested map[string]string) (steps []string) {
	for _, p := range r.all {
		if rest, found := strings.CutPrefix(name, strings.Join(p.steps, "_")+"_"); found && len(p.steps) > 0 {
			steps = slices.Clone(p.steps)
			name = rest
			break
		}
	}
	if dotted := nested[name]; dotted != "" {
		return append(steps, strings.Split(dotted, ".")...)
	}
	return append(steps, name)
}

// put stores a member at a path, or under its whole name if another value is in the way.
func put(root map[string]any, steps []string, member Member) {
	object := root
	for _, step := range steps[:len(steps)-1] {
		if object[step] == nil {
			object[step] = map[string]any{}
		}
		inner, isObject := object[step].(map[string]any)
		if !isObject {
			root[member.Name] = member.Value
			return
		}
		object = inner
	}
	object[steps[len(steps)-1]] = member.Value
}

// Ignores reports whether the rule of a topic stores nothing.
func (m *Mapper) Ignores(topic string) bool {
	r := m.rules.Load().ruleFor(topic, nil)
	return r != nil && r.ignore
}
