package session

// multisetListMax is the size above which a multiset uses a map. Up to it, a list is smaller and as fast.
const multisetListMax = 64

// multiset holds the values under one filter, in no particular order. Removal takes constant time even if a whole
// fleet subscribes to the filter. The zero value is empty.
type multiset[V comparable] struct {
	list   []V
	counts map[V]int // values that did not fit into list
}

func (m *multiset[V]) empty() bool { return len(m.list)+len(m.counts) == 0 }

func (m *multiset[V]) add(v V) {
	if len(m.list) < multisetListMax {
		m.list = append(m.list, v)
		return
	}
	if m.counts == nil {
		m.counts = map[V]int{}
	}
	m.counts[v]++
}

// remove removes one occurrence of v and reports whether there was one.
func (m *multiset[V]) remove(v V) (found bool) {
	switch m.counts[v] {
	case 0:
		m.list, found = without(m.list, v)
		return found
	case 1:
		if delete(m.counts, v); len(m.counts) == 0 {
			m.counts = nil
		}
	default:
		m.counts[v]--
	}
	return true
}

func (m *multiset[V]) each(fn func(V)) {
	for _, v := range m.list {
		fn(v)
	}
	if m.counts == nil { // saves the iterator on the path of every message
		return
	}
	for v, n := range m.counts {
		for range n {
			fn(v)
		}
	}
}
