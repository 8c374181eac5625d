package pubsub

import (
	"slices"

	"github.com/sluice-iot/sluice/internal/lib/wire"
)

// takers says whose member gets a publish of QoS 2, for each shared group. The first
// node that has the publish draws them, and the shard of its publisher keeps them: the
// members may be others when it comes again, from another node, and somebody may have
// it already.
type takers map[string]string // sources by groups

// takers lists whom the groups of a route were drawn for.
func (r *route) takers(self string) takers {
	t := takers{}
	add := func(source string, groups []string) {
		for _, g := range groups {
			t[g] = source
		}
	}
	add(self, r.local)
	for id, groups := range r.peers {
		add(id, groups)
	}
	for id, groups := range r.shards {
		add(shardSource(id), groups)
	}
	return t
}

// of is the one of a group's owners that was chosen, nil when it has no members any more.
func (t takers) of(group string, members []*target) *target {
	source, ok := t[group]
	if !ok {
		return nil
	}
	at := slices.IndexFunc(members, func(m *target) bool { return m.origin.id == source })
	if at < 0 {
		return nil
	}
	return members[at]
}

func (t takers) encode() string {
	var b []byte
	for group, source := range t {
		b = wire.AppendString(wire.AppendString(b, group), source)
	}
	return string(b)
}

func decodeTakers(text string) (takers, error) {
	t := takers{}
	r := wire.NewReader([]byte(text))
	for r.Len() > 0 && r.Err() == nil {
		group := r.String()
		t[group] = r.String()
	}
	return t, r.Err()
}
