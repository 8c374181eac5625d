package sensor

import (
	"crypto/sha256"
	"sync"

	"github.com/sluice-iot/sluice/internal/lib/wire"
)

// DigestQuery asks a shard for the Digest of its declarations and meanings.
func DigestQuery() []byte { return nil }

// Digest identifies the settings by which a shard interprets readings.
func Digest(texts map[string]string, meanings earlierMeanings) []byte {
	sum := sha256.Sum256(wire.AppendString(appendDocuments(nil, texts), meanings.Text()))
	return sum[:]
}

func (s *State) digest(lock sync.Locker) []byte {
	var meanings earlierMeanings
	lock.Lock()
	texts := s.texts
	if s.Meanings != nil {
		meanings = *s.Meanings
	}
	lock.Unlock()
	return Digest(texts, meanings)
}
