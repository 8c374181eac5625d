package tail

import (
	"context"
	"slices"
	"sync"
	"time"

	"github.com/sluice-iot/sluice/shard/device/feed"
)

const (
	// cacheRowsMax bounds the cache of a node to about 150 MB.
	cacheRowsMax = 2 << 20
	// A chunk costs a pass over a compacted file, so it is as large as the number of concurrent replays allows.
	chunkRowsMin = 32 << 10
	chunkRowsMax = 512 << 10
	// cacheIdle is how long an unused chunk stays.
	cacheIdle = 30 * time.Second
)

// Cache keeps the chunks that consumers are reading from the store, and lets one be loaded at a time, so that replays use at
// most one core of a node.
type Cache struct {
	loading chan struct{}

	mu      sync.Mutex
	entries []*cacheEntry // least recently used first
}

// source identifies a feed. Its order depends on feed.State.Since.
type source struct {
	reader *Reader
	since  uint64
}

type cacheEntry struct {
	source source
	chunk  *chunk
	expiry *time.Timer
}

// NewCache returns an empty cache.
func NewCache() *Cache { return &Cache{loading: make(chan struct{}, 1)} }

// load returns a chunk that covers a position, calling read if it has none.
func (c *Cache) load(ctx context.Context, s source, at feed.Position, read func(rowsMax int) (*chunk, error)) (found *chunk, err error) {
	if found = c.find(s, at); found != nil {
		return found, nil
	}
	err = c.exclusively(ctx, func() error {
		if found = c.find(s, at); found == nil {
			if found, err = read(c.share(s, at)); err == nil {
				c.add(s, found)
			}
		}
		return err
	})
	return found, err
}

func (c *Cache) exclusively(ctx context.Context, do func() error) error {
	select {
	case c.loading <- struct{}{}:
		defer func() { <-c.loading }()
		return do()
	case <-ctx.Done():
		return ctx.Err()
	}
}

func (c *Cache) find(s source, at feed.Position) *chunk {
	c.mu.Lock()
	defer c.mu.Unlock()
	for i, e := range c.entries {
		if e.source == s && e.chunk.covers(at) {
			c.entries = append(slices.Delete(c.entries, i, i+1), e)
			e.expiry.Reset(cacheIdle)
			return e.chunk
		}
	}
	return nil
}

// share drops the chunk that the reader at a position has finished, and returns the size of its next one.
func (c *Cache) share(s source, at feed.Position) int {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.drop(func(e *cacheEntry) bool { return e.source == s && !e.chunk.to.Before(at) && !at.Before(e.chunk.to) })
	return min(max(cacheRowsMax/(2*len(c.entries)+1), chunkRowsMin), chunkRowsMax)
}

func (c *Cache) add(s source, loaded *chunk) {
	c.mu.Lock()
	defer c.mu.Unlock()
	added, rows := &cacheEntry{source: s, chunk: loaded}, 0
	added.expiry = time.AfterFunc(cacheIdle, func() {
		c.mu.Lock()
		defer c.mu.Unlock()
		c.drop(func(e *cacheEntry) bool { return e == added })
	})
	c.entries = append(c.entries, added)
	for _, e := range c.entries {
		rows += len(e.chunk.rows)
	}
	c.drop(func(e *cacheEntry) bool {
		over := rows > cacheRowsMax
		rows -= len(e.chunk.rows)
		return over
	})
}

// drop removes entries, in the order of their use. The lock is held.
func (c *Cache) drop(match func(*cacheEntry) bool) {
	c.entries = slices.DeleteFunc(c.entries, func(e *cacheEntry) bool {
		if !match(e) {
			return false
		}
		e.expiry.Stop()
		return true
	})
}
