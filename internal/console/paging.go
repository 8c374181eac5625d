package console

import (
	"slices"
	"strings"
)

// latest collects one page of a list that comes in another order: the entries with the greatest keys below a cursor. It holds two
// pages at most.
type latest[T any] struct {
	below   string // "" is no bound
	entries []keyed[T]
}

type keyed[T any] struct {
	key   string
	value T
}

func (l *latest[T]) add(key string, value T) {
	if l.below != "" && key >= l.below {
		return
	}
	if l.entries = append(l.entries, keyed[T]{key, value}); len(l.entries) > 2*rowsMax {
		l.trim()
	}
}

// trim keeps one entry more than a page has: it says that there is a next one.
func (l *latest[T]) trim() {
	slices.SortFunc(l.entries, func(a, b keyed[T]) int { return strings.Compare(b.key, a.key) })
	l.entries = l.entries[:min(rowsMax+1, len(l.entries))]
}

func (l *latest[T]) full() bool { return len(l.entries) > rowsMax }

// page is the entries, and the cursor of the next page.
func (l *latest[T]) page() (values []T, next string) {
	l.trim()
	for _, e := range l.entries[:min(rowsMax, len(l.entries))] {
		values = append(values, e.value)
	}
	if l.full() {
		next = l.entries[rowsMax-1].key
	}
	return values, next
}
