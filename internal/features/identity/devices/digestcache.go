package devices

import (
	"crypto/sha256"
	"fmt"
	"math/rand/v2"
	"sync"

	"github.com/sluice-iot/sluice/shard/device/credentials"
)

// cachedDigestsMax covers a million devices, with about 100 bytes each.
const cachedDigestsMax = 1 << 20

// cacheKey is a fast hash of a password. It would make guessing cheap, so it must never be written to disk.
type cacheKey [16]byte

func cacheKeyOf(cluster, device, password string) cacheKey {
	sum := sha256.Sum256(fmt.Appendf(nil, "sluice password cache\x00%s\x00%s\x00%s", cluster, device, password))
	return cacheKey(sum[:])
}

type cachedDigest struct {
	key    cacheKey
	digest credentials.Digest
	local  bool // computed by this process
}

// cachedDigestBytes is the size of a key and its digest between nodes.
const cachedDigestBytes = len(cacheKey{}) + len(credentials.Digest{})

// digestCache remembers the latest results of Argon2id. It holds no verdicts: the device's shard compares the digest at
// every login, so a revocation needs no invalidation.
type digestCache struct {
	id       uint64 // distinguishes the positions of this process from those of earlier ones
	capacity uint64

	mu    sync.Mutex
	ring  []cachedDigest
	added uint64
	index map[cacheKey]uint32 // into ring
}

// cachePosition is how far a peer has read a cache.
type cachePosition struct{ Cache, Next uint64 }

func newDigestCache(capacity uint64) *digestCache {
	return &digestCache{id: rand.Uint64(), capacity: capacity, index: map[cacheKey]uint32{}}
}

func (c *digestCache) get(key cacheKey) (credentials.Shown, bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	at, ok := c.index[key]
	if !ok {
		return credentials.Shown{}, false
	}
	return credentials.Shown{Method: credentials.Password, Digest: c.ring[at].digest}, true
}

func (c *digestCache) put(d cachedDigest) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if _, ok := c.index[d.key]; ok {
		return
	}
	at := c.added % c.capacity
	if c.added < c.capacity {
		c.ring = append(c.ring, d)
	} else {
		delete(c.index, c.ring[at].key)
		c.ring[at] = d
	}
	c.index[d.key] = uint32(at)
	c.added++
}

// pageDigestsMax keeps a page near 200 KB.
const pageDigestsMax = 4096

// page encodes the entries from a position on: all of them, or only the local ones.
func (c *digestCache) page(from cachePosition, all bool) (page []byte, next cachePosition, more bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	first := c.added - uint64(len(c.ring))
	if from.Cache == c.id {
		first = min(max(first, from.Next), c.added)
	}
	end := min(first+pageDigestsMax, c.added)
	for n := first; n < end; n++ {
		if d := &c.ring[n%c.capacity]; all || d.local {
			page = append(page, d.key[:]...)
			page = append(page, d.digest[:]...)
		}
	}
	return page, cachePosition{c.id, end}, end < c.added
}

// putPage adds the entries of a peer.
func (c *digestCache) putPage(page []byte) {
	for ; len(page) >= cachedDigestBytes; page = page[cachedDigestBytes:] {
		c.put(cachedDigest{key: cacheKey(page), digest: credentials.Digest(page[len(cacheKey{}):])})
	}
}
