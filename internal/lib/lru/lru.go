// Package lru is a cache that is bounded by the total weight of its values. The common libraries bound only their number.
package lru

import (
	"container/list"
	"sync"
)

// Cache evicts the least recently used values. It is safe for concurrent use.
type Cache[K comparable, V any] struct {
	limit int64

	mu      sync.Mutex
	weight  int64
	entries map[K]*list.Element
	order   list.List // of entry[K, V], most recent first
}

type entry[K comparable, V any] struct {
	key    K
	value  V
	weight int64
}

// New returns an empty cache.
func New[K comparable, V any](limit int64) *Cache[K, V] {
	return &Cache[K, V]{limit: limit, entries: map[K]*list.Element{}}
}

// Get returns a value and marks it as used.
func (c *Cache[K, V]) Get(key K) (value V, ok bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	e, ok := c.entries[key]
	if !ok {
		return value, false
	}
	c.order.MoveToFront(e)
	return e.Value.(entry[K, V]).value, true
}

// Put adds a value and returns the replaced and evicted ones. A value that exceeds the limit evicts only itself.
func (c *Cache[K, V]) Put(key K, value V, weight int64) (evicted []V) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if e, ok := c.entries[key]; ok {
		evicted = append(evicted, c.remove(e))
	}
	if weight > c.limit {
		return append(evicted, value)
	}
	c.entries[key] = c.order.PushFront(entry[K, V]{key, value, weight})
	c.weight += weight
	for c.weight > c.limit {
		evicted = append(evicted, c.remove(c.order.Back()))
	}
	return evicted
}

// Delete removes a value and reports whether it was present.
func (c *Cache[K, V]) Delete(key K) bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	e, ok := c.entries[key]
	if ok {
		c.remove(e)
	}
	return ok
}

// DeleteFunc removes and returns the matching values. match must not use the cache.
func (c *Cache[K, V]) DeleteFunc(match func(V) bool) (removed []V) {
	c.mu.Lock()
	defer c.mu.Unlock()
	for _, e := range c.entries {
		if match(e.Value.(entry[K, V]).value) {
			removed = append(removed, c.remove(e))
		}
	}
	return removed
}

// Weight returns the total weight.
func (c *Cache[K, V]) Weight() int64 {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.weight
}

func (c *Cache[K, V]) remove(e *list.Element) V {
	old := c.order.Remove(e).(entry[K, V])
	delete(c.entries, old.key)
	c.weight -= old.weight
	return old.value
}
