package session

import "strings"

// Index finds the values that stand under the filters which match a topic. A
// filter without wildcards costs one map entry, without a list as long as one value
// stands under it; the others form a tree by level. The zero value is ready to use.
type Index[V comparable] struct {
	single map[string]V
	exact  map[string]multiset[V] // two and more
	tree   node[V]
	n      int
}

type node[V comparable] struct {
	children map[string]*node[V] // by level; "+" is the single-level wildcard
	here     multiset[V]         // filters that end at this level
	rest     multiset[V]         // filters that end in /# below this level

	// leaves holds one value for each filter that continues with LEVEL/#. A fleet has such a filter for every device, and
	// a child would take four times the memory.
	leaves map[string]V
}

// Len is the number of values, each counted once per filter.
func (x *Index[V]) Len() int { return x.n }

// Add puts v under a valid filter; putting it twice counts twice.
func (x *Index[V]) Add(filter string, v V) {
	x.n++
	if !strings.ContainsAny(filter, "+#") {
		x.addExact(filter, v)
		return
	}
	at := &x.tree
	for {
		level, rest, more := strings.Cut(filter, "/")
		if level == "#" {
			at.rest.add(v)
			return
		}
		if _, taken := at.leaves[level]; rest == "#" && !taken {
			if at.leaves == nil {
				at.leaves = map[string]V{}
			}
			at.leaves[level] = v
			return
		}
		next := at.children[level]
		if next == nil {
			if at.children == nil {
				at.children = map[string]*node[V]{}
			}
			next = &node[V]{}
			at.children[level] = next
		}
		at = next
		if !more {
			at.here.add(v)
			return
		}
		filter = rest
	}
}

func (x *Index[V]) addExact(filter string, v V) {
	if x.single == nil {
		x.single, x.exact = map[string]V{}, map[string]multiset[V]{}
	}
	set := x.exact[filter]
	if first, ok := x.single[filter]; ok {
		set.add(first)
		delete(x.single, filter)
	} else if set.empty() {
		x.single[filter] = v
		return
	}
	set.add(v)
	x.exact[filter] = set
}

// Remove takes v away from filter once; what is not there is not missed.
func (x *Index[V]) Remove(filter string, v V) {
	ok := false
	if strings.ContainsAny(filter, "+#") {
		ok = x.tree.remove(filter, v)
	} else {
		ok = x.removeExact(filter, v)
	}
	if ok {
		x.n--
	}
}

func (x *Index[V]) removeExact(filter string, v V) bool {
	if only, ok := x.single[filter]; ok {
		if only == v {
			delete(x.single, filter)
		}
		return only == v
	}
	set := x.exact[filter]
	switch {
	case !set.remove(v):
		return false
	case set.empty():
		delete(x.exact, filter)
	case len(set.list) == 1 && set.counts == nil:
		x.single[filter] = set.list[0]
		delete(x.exact, filter)
	default:
		x.exact[filter] = set
	}
	return true
}

// Has reports whether anything stands under exactly this filter.
func (x *Index[V]) Has(filter string) bool {
	if strings.ContainsAny(filter, "+#") {
		return x.tree.has(filter)
	}
	_, ok := x.single[filter]
	_, several := x.exact[filter]
	return ok || several
}

// remove returns whether v was found; empty nodes below go away.
func (at *node[V]) remove(filter string, v V) (ok bool) {
	level, rest, more := strings.Cut(filter, "/")
	if level == "#" {
		return at.rest.remove(v)
	}
	if leaf, found := at.leaves[level]; found && rest == "#" && leaf == v {
		delete(at.leaves, level)
		return true
	}
	next := at.children[level]
	switch {
	case next == nil:
		return false
	case more:
		ok = next.remove(rest, v)
	default:
		ok = next.here.remove(v)
	}
	if len(next.children)+len(next.leaves) == 0 && next.here.empty() && next.rest.empty() {
		delete(at.children, level)
	}
	return ok
}

func without[V comparable](list []V, v V) ([]V, bool) {
	for i := range list {
		if list[i] == v {
			last := len(list) - 1
			copy(list[i:], list[i+1:]) // keeps the order: it decides whose turn it is
			var zero V
			list[last] = zero
			return list[:last], true
		}
	}
	return list, false
}

// Filters calls fn for every filter that something stands under, in no order.
func (x *Index[V]) Filters(fn func(filter string)) {
	for f := range x.single {
		fn(f)
	}
	for f := range x.exact {
		fn(f)
	}
	x.tree.filters("", fn)
}

// filters does so below a node; prefix is its filter and a slash, nothing for the root.
func (at *node[V]) filters(prefix string, fn func(string)) {
	if !at.rest.empty() {
		fn(prefix + "#")
	}
	for level := range at.leaves {
		if next := at.children[level]; next == nil || next.rest.empty() {
			fn(prefix + level + "/#")
		}
	}
	for level, next := range at.children {
		if !next.here.empty() {
			fn(prefix + level)
		}
		next.filters(prefix+level+"/", fn)
	}
}

// Match calls fn for every value under a filter that matches topic, once per
// filter. Wildcards do not match a first level that begins with $.
func (x *Index[V]) Match(topic string, fn func(V)) {
	if v, ok := x.single[topic]; ok {
		fn(v)
	}
	if set, ok := x.exact[topic]; ok {
		set.each(fn)
	}
	x.tree.match(topic, strings.HasPrefix(topic, "$"), fn)
}

func (at *node[V]) match(topic string, system bool, fn func(V)) {
	if !system {
		at.rest.each(fn) // # also matches the level it stands below
	}
	level, rest, more := strings.Cut(topic, "/")
	for _, name := range [...]string{level, "+"} {
		if name == "+" && system {
			break
		}
		if leaf, found := at.leaves[name]; found {
			fn(leaf)
		}
		next := at.children[name]
		switch {
		case next == nil:
		case more:
			next.match(rest, false, fn)
		default:
			next.here.each(fn)
			next.rest.each(fn)
		}
	}
}

// Matches reports whether a valid filter matches topic.
func Matches(filter, topic string) bool {
	if strings.HasPrefix(topic, "$") != strings.HasPrefix(filter, "$") {
		return false
	}
	for {
		f, fRest, fMore := strings.Cut(filter, "/")
		if f == "#" {
			return true
		}
		t, tRest, tMore := strings.Cut(topic, "/")
		if f != "+" && f != t {
			return false
		}
		if !fMore && !tMore {
			return true
		}
		if !tMore {
			return fRest == "#"
		}
		if !fMore {
			return false
		}
		filter, topic = fRest, tRest
	}
}

// has reports whether anything stands under a filter with wildcards.
func (at *node[V]) has(filter string) bool {
	for at != nil {
		level, rest, more := strings.Cut(filter, "/")
		if level == "#" {
			return !at.rest.empty()
		}
		if _, found := at.leaves[level]; found && rest == "#" {
			return true
		}
		at = at.children[level]
		if !more {
			return at != nil && !at.here.empty()
		}
		filter = rest
	}
	return false
}
